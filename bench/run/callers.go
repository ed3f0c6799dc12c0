package main

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/test/process"
)

// callerLoad is a line that a program of bench/clients reads. The program makes the calls for 100
// agents, and prints a callerCost.
type callerLoad struct {
	Call   string `json:"call"` // consume, reserve, redis, or in Python redis-moving
	Prefix string `json:"prefix"`
	AtOnce int    `json:"at_once"`
	Calls  int    `json:"calls"`
}

// callerCost is the cost of one call, in µs.
type callerCost struct {
	CPU     float64 `json:"cpu"`
	Latency float64 `json:"latency"` // the median
	server  float64
}

const threeLimits = "plan"

var callerScenes = []struct {
	label     string
	load      callerLoad
	encrypted bool
	goals     map[string]float64 // by language
}{
	{"one at a time", callerLoad{"consume", fullAgents, 1, 3000}, false, map[string]float64{"Python": 1.5, "Node.js": 2.5}},
	{"50 at once", callerLoad{"consume", fullAgents, 50, 6000}, false, map[string]float64{"Python": 1, "Node.js": 1, "Go": 1.5}},
	{"one at a time, TLS", callerLoad{"consume", fullAgents, 1, 3000}, true, nil},
	{"one at a time, three limits", callerLoad{"consume", threeLimits, 1, 3000}, false, nil},
	{"50 at once, three limits", callerLoad{"consume", threeLimits, 50, 6000}, false, nil},
	{"reservation and settlement", callerLoad{"reserve", threeLimits, 1, 1000}, false, nil},
	{"reservation and settlement, 50 at once", callerLoad{"reserve", threeLimits, 50, 3000}, false, nil},
}

// callerServers are a node and a Redis, both with TLS or both without.
type callerServers struct {
	node     *keyedNode
	redis    *process.Process
	redisURL string
}

// callerCosts measures what a decision costs the process that asks for it.
func callerCosts(ctx context.Context, b *bench) (s section, err error) {
	tools, err := installClients(ctx)
	if err != nil {
		return s, err
	}
	goCaller := filepath.Join(b.work, "caller")
	releasedGoCaller := goCaller + "-released"
	for source, program := range map[string]string{".": goCaller, tools.previous: releasedGoCaller} {
		build := exec.CommandContext(ctx, "go", "build", "-C", filepath.Join(source, "bench/baseline"), "-o", program, "./caller")
		if out, err := build.CombinedOutput(); err != nil {
			return s, fmt.Errorf("build the caller: %w\n%s", err, out)
		}
	}
	servers := map[bool]callerServers{}
	for _, encrypted := range []bool{false, true} {
		if servers[encrypted], err = b.startForCallers(ctx, encrypted); err != nil {
			return s, err
		}
	}
	s.Setup = fmt.Sprintf("Each client uses its default settings and an API key. It calls one node, for 100 agents in turn. "+
		"The baseline is one limit on Redis: "+
		"`limits` with hiredis, rate-limiter-flexible with ioredis, or redis_rate. "+
		"Python uses asyncio for 50 calls at once. The figures are µs for one call, and the medians of %d alternating rounds.", b.options.rounds)
	s.head("calls", "CPU of the caller", "of the baseline", "ratio", "CPU of the node", "of the baseline's server", "latency", "latency of the baseline")
	for _, language := range []struct {
		name     string
		argv     []string
		released string // the program that runs the client of the last release
	}{
		{"Python", []string{tools.python, "bench/clients/caller.py"}, tools.python},
		{"Node.js", []string{tools.node, "bench/clients/caller.mts", tools.packages}, tools.node},
		{"Go", []string{goCaller}, releasedGoCaller},
	} {
		var growths []float64
		for _, scene := range callerScenes {
			ours := callerSide{argv: language.argv, source: ".", load: scene.load, callerServers: servers[scene.encrypted]}
			theirs := ours
			theirs.load.Call = "redis"
			released := ours
			released.source = tools.previous
			released.argv = append([]string{language.released}, language.argv[1:]...)
			label := language.name + ", " + scene.label
			if err := b.alternate(ctx, &ours, &released, &theirs); err != nil {
				return s, fmt.Errorf("%s: %w", label, err)
			}
			ratio := ratios(ours.cpu, theirs.cpu)
			growth := ratios(ours.cpu, released.cpu)
			s.row(label, wholeMedian(ours.cpu), wholeMedian(theirs.cpu), spread(ratio),
				wholeMedian(ours.server), wholeMedian(theirs.server), wholeMedian(ours.latency), wholeMedian(theirs.latency))
			growths = append(growths, growth...)
			if most, has := scene.goals[language.name]; has {
				s.Goals = append(s.Goals, goal.AtMost(label+": CPU of the caller ÷ baseline", median(ratio), most, "%.2f"))
			}
		}
		s.Goals = append(s.Goals, goal.AtMost(language.name+", all calls: CPU of the caller ÷ the last release", median(growths), 1.05, "%.2f"))
	}
	return s, nil
}

func wholeMedian(values []float64) string { return fmt.Sprintf("%.0f", median(values)) }

func (b *bench) startForCallers(ctx context.Context, encrypted bool) (s callerServers, err error) {
	if s.node, err = b.startKeyed(ctx, encrypted); err != nil {
		return s, err
	}
	var plan client.Policy
	err = json.Unmarshal([]byte(`{"name":"plan","match":"`+threeLimits+`-*","limits":[
		{"name":"rpm","unit":"requests","capacity":1000000,"refill_rate":1000000,"interval_seconds":60},
		{"name":"monthly","unit":"tokens","capacity":1000000000,"window":{"unit":"month"}},
		{"name":"parallel","unit":"concurrency","capacity":100}]}`), &plan)
	_, stored := s.node.Policies.Put(ctx, plan)
	addr, found := process.FreeAddr()
	if err := errors.Join(err, stored, found); err != nil {
		return s, err
	}
	host, port, _ := net.SplitHostPort(addr)
	listen := []string{"--port", port}
	s.redisURL = "redis://" + addr
	if encrypted {
		issued := pki.FilesOf(filepath.Dir(s.node.authority), "tls")
		listen = []string{"--port", "0", "--tls-port", port, "--tls-cert-file", issued.Cert, "--tls-key-file", issued.Key, "--tls-auth-clients", "no"}
		s.redisURL = "rediss://" + addr
	}
	if s.redis, err = b.start("redis-server", append([]string{"redis-server", "--bind", host, "--dir", b.work, "--save", ""}, listen...)...); err != nil {
		return s, err
	}
	return s, listens(ctx, s.redis, addr)
}

// callerSide is a process that makes one kind of call, with its figures of each round.
type callerSide struct {
	callerServers
	argv   []string
	source string // the repository that has its SDK
	load   callerLoad

	input                io.WriteCloser
	output               *bufio.Scanner
	cpu, server, latency []float64
}

// alternate lets the sides take turns. The first rounds only warm up their compilers and connections.
func (b *bench) alternate(ctx context.Context, sides ...*callerSide) error {
	const warmUp = 3
	for _, side := range sides {
		stop, err := side.start(ctx)
		if err != nil {
			return err
		}
		defer stop()
	}
	for round := range warmUp + b.options.rounds {
		for _, side := range sides {
			cost, err := side.measure(ctx)
			if err != nil {
				return err
			}
			if round >= warmUp {
				side.cpu = append(side.cpu, cost.CPU)
				side.server = append(side.server, cost.server)
				side.latency = append(side.latency, cost.Latency)
			}
		}
	}
	return nil
}

func (c *callerSide) start(ctx context.Context) (stop func(), err error) {
	cmd := exec.CommandContext(ctx, c.argv[0], c.argv[1:]...)
	cmd.Env = append(c.node.environment(c.source), "REDIS_URL="+c.redisURL, "BENCH_SOURCE="+c.source, "SSL_CERT_FILE="+c.node.authority)
	cmd.Stderr = os.Stderr
	output, err := cmd.StdoutPipe()
	if err != nil {
		return nil, err
	}
	if c.input, err = cmd.StdinPipe(); err != nil {
		return nil, err
	}
	c.output = bufio.NewScanner(output)
	return func() {
		_ = c.input.Close() // The program then ends.
		_ = cmd.Wait()
	}, cmd.Start()
}

const allowedCalls = `clawd_limiter_decisions_total{result="allowed"}`

// measure runs one round. The node must have decided each of its calls.
func (c *callerSide) measure(ctx context.Context) (cost callerCost, err error) {
	server := []*process.Process{c.node.proc}
	want := c.load.Calls
	if strings.HasPrefix(c.load.Call, "redis") {
		server[0] = c.redis
		want = 0
	}
	admitted, err := c.node.metric(ctx, allowedCalls)
	before, read := cpuOf(server)
	if err := errors.Join(err, read, json.NewEncoder(c.input).Encode(c.load)); err != nil {
		return cost, err
	}
	if !c.output.Scan() {
		return cost, fmt.Errorf("%s has ended", strings.Join(c.argv, " "))
	}
	after, read := cpuOf(server)
	cost.server = float64((after - before).Microseconds()) / float64(c.load.Calls)
	total, err := c.node.metric(ctx, allowedCalls)
	if err == nil && int(total-admitted) != want {
		err = fmt.Errorf("the node has admitted %.0f calls instead of %d", total-admitted, want)
	}
	return cost, errors.Join(err, read, json.Unmarshal(c.output.Bytes(), &cost))
}
