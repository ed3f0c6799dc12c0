package main

import (
	"bufio"
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/test/process"
)

const million = 1_000_000

// agents gives a node a million agents, or as many as -many says, and measures its memory, its speed, a restart, the
// first call of an agent that is only on disk, and the start of an empty node that joins.
func agents(ctx context.Context, b *bench) (section, error) {
	s := section{}
	n, uniform, err := b.fewAndMany(ctx, "uniform")
	if err != nil {
		return s, err
	}
	idle, err := residentBytes(n.proc.PID())
	if err != nil {
		return s, err
	}
	_, zipf, err := b.fewAndMany(ctx, "zipf")
	if err != nil {
		return s, err
	}
	targets := slices.Concat(uniform, zipf)
	r, err := b.rounds(ctx, targets, max(3, b.options.rounds-2))
	if err != nil {
		return s, err
	}
	rss, err := residentBytes(n.proc.PID())
	if err != nil {
		return s, err
	}
	b.say("resident %.0f MB", rss/1e6)
	again, err := n.restart(ctx)
	if err != nil {
		return s, err
	}
	b.say("restarted in %s", again.Round(time.Millisecond))
	cold, warm, err := n.firstCalls(ctx, b.many)
	if err != nil {
		return s, err
	}
	joined, err := n.joinedBy(ctx)
	if err != nil {
		return s, err
	}
	b.say("a fresh node joined in %s", joined.Round(time.Millisecond))

	s.Setup = fmt.Sprintf("Each distribution has one node with %d agents, and one with %d. wrk draws the agent of each call at random. %s.", b.agents, b.many, r)
	s.head("agents", "requests/s", "CPU µs/request", "requests/s ÷ few", "CPU ÷ few", "p99")
	for _, t := range targets {
		few := t.load.script + " few"
		s.row(t.label, fmt.Sprintf("%.0f", r.median(t.name, sample.perSecond)), fmt.Sprintf("%.2f", r.median(t.name, sample.cpuPerRequest)),
			spread(r.ratios(t.name, few, sample.perSecond)), spread(r.ratios(t.name, few, sample.cpuPerRequest)), micros(r.median(t.name, sample.p99)))
	}
	s.note("After SIGKILL, the node with many agents is ready again in %s. An empty node that joins has all agents and is ready after %s.",
		latency(again), latency(joined))
	s.note("A call over HTTP takes %s for an agent that is only on disk, %s for one in memory (medians of %d).", latency(cold), latency(warm), sampledAgents)
	if b.many != million {
		return s, nil
	}
	s.Goals = []goal.Goal{
		goal.AtMost("1,000,000 ÷ 10,000 agents with a Zipf distribution: CPU", median(r.ratios("zipf many", "zipf few", sample.cpuPerRequest)), 1.2, "%.2f").AsAim(),
		goal.AtMost("… p99", median(r.ratios("zipf many", "zipf few", sample.p99)), 1.2, "%.2f").AsAim(),
		goal.AtMost("resident memory with 1,000,000 agents after one call each, MB", idle/1e6, 350, "%.0f").AsAim(),
		goal.AtMost("resident memory with 1,000,000 agents, MB", rss/1e6, 450, "%.0f"),
	}
	return s, nil
}

// fewAndMany starts the two nodes of a distribution, and returns the one with many agents. Distributions share no node, because each load
// drains the write buffer that the load before it has filled.
func (b *bench) fewAndMany(ctx context.Context, distribution string) (*node, []*target, error) {
	few, err := b.startNodes(ctx, 1)
	if err != nil {
		return nil, nil, err
	}
	many, err := b.startNodes(ctx, 1)
	if err != nil {
		return nil, nil, err
	}
	n := many[0]
	began := time.Now()
	if err := n.meet(ctx, fullAgents, b.many); err != nil {
		return nil, nil, err
	}
	b.say("%d agents consumed once within %s", b.many, time.Since(began).Round(time.Millisecond))
	targets := []*target{b.random(distribution, "few", few[0], b.agents), b.random(distribution, "many", n, b.many)}
	return n, targets, settle(ctx, []*process.Process{n.proc})
}

// random picks agents at random, by the script of a distribution. The node counts the totals, because listing a million agents
// would take longer than the load.
func (b *bench) random(distribution, name string, n *node, count int) *target {
	t := b.target(distribution+" "+name, fmt.Sprintf("%d, %s", count, distribution), n)
	t.load.script, t.load.agents = distribution, count
	t.answered = n.admitted
	return t
}

// residentBytes is the memory of a process that is in RAM.
func residentBytes(pid int) (float64, error) {
	status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
	if err != nil {
		return 0, err
	}
	return parseResident(status)
}

func parseResident(status []byte) (float64, error) {
	lines := bufio.NewScanner(bytes.NewReader(status))
	for lines.Scan() {
		if value, found := strings.CutPrefix(lines.Text(), "VmRSS:"); found {
			kb, err := strconv.ParseFloat(strings.TrimSuffix(strings.TrimSpace(value), " kB"), 64)
			return kb * 1024, err
		}
	}
	return 0, errors.New("a process without VmRSS")
}

// restart kills n and returns the time until it is ready again.
func (n *node) restart(ctx context.Context) (time.Duration, error) {
	if err := n.proc.Kill(); err != nil {
		return 0, err
	}
	began := time.Now()
	if err := n.start(ctx); err != nil {
		return 0, err
	}
	took := time.Since(began)
	return took, n.knows(ctx, n.b.many)
}

// sampledAgents is how many agents firstCalls calls.
const sampledAgents = 2000

// firstCalls compares, after a restart, the first call of an agent, which reads the disk, with its second.
func (n *node) firstCalls(ctx context.Context, count int) (cold, warm time.Duration, err error) {
	var took [2][]float64
	for round := range took {
		for i := range sampledAgents {
			agent := fmt.Sprintf("%s-%05d", fullAgents, uint64(i)*7919*104729%uint64(count))
			began := time.Now()
			if _, err := n.Agents.Consume(ctx, agent, 1); err != nil {
				return 0, 0, err
			}
			took[round] = append(took[round], float64(time.Since(began)))
		}
	}
	return time.Duration(median(took[0])), time.Duration(median(took[1])), nil
}

// joinedBy starts an empty node next to n and returns the time until it is ready with all data of n.
func (n *node) joinedBy(ctx context.Context) (time.Duration, error) {
	began := time.Now()
	fresh, err := n.b.newNode("fresh", n.gossip, n.b.dir("data"))
	if err != nil {
		return 0, err
	}
	if err := fresh.start(ctx); err != nil {
		return 0, err
	}
	took := time.Since(began)
	return took, fresh.knows(ctx, n.b.many)
}

// knows checks a sample of count agents, each of which has consumed something.
func (n *node) knows(ctx context.Context, count int) error {
	for i := 0; i < count; i += count / 50 {
		consumed, err := n.consumedBy(ctx, fmt.Sprintf("%s-%05d", fullAgents, i))
		if err != nil {
			return err
		}
		if consumed == 0 {
			return fmt.Errorf("agent %d is unknown to %s, which is ready", i, n.url)
		}
	}
	return nil
}

// consumedBy returns the consumption of an agent according to n.
func (n *node) consumedBy(ctx context.Context, agent string) (uint64, error) {
	text, err := get(ctx, n.url+"/v1/agents/"+agent)
	if err != nil {
		return 0, err
	}
	var a struct {
		Consumed uint64 `json:"consumed"`
	}
	err = json.Unmarshal(text, &a)
	return a.Consumed, err
}
