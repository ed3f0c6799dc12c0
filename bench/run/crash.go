package main

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/bench/load"
)

// interval is clawd's default --flush-interval.
const interval = 100 * time.Millisecond

// crash loads a node, kills it, and compares the granted calls with its totals after a restart.
func crash(ctx context.Context, b *bench) (section, error) {
	const times, rate, run = 3, 20_000, 2 * time.Second
	nodes, err := b.startNodes(ctx, 1)
	if err != nil {
		return section{}, err
	}
	n := nodes[0]
	s := section{Setup: fmt.Sprintf("One node with the durability `async` gets %d requests a second for %d agents. After %s, we kill the process with SIGKILL, and"+
		" start it again on its data.", rate, b.agents, run)}
	s.head("kill", "granted before", "known after", "forgotten", "granted in the last 100 ms", "age of the oldest forgotten call")
	worst := time.Duration(0)
	invented := false
	for i := range times {
		before, err := n.consumed(ctx)
		if err != nil {
			return section{}, err
		}
		h := history{}
		killed := make(chan error, 1)
		time.AfterFunc(run, func() { killed <- n.proc.Kill() })
		res, err := load.Run(ctx, load.Options{
			Addr: strings.TrimPrefix(n.url, "http://"), Rate: rate, Duration: 2 * run, Connections: b.connections,
			Request: load.Agents(fullAgents, b.agents), Progress: h.note,
		})
		if err != nil {
			return section{}, err
		}
		if err := <-killed; err != nil {
			return section{}, err
		}
		if err := n.start(ctx); err != nil {
			return section{}, err
		}
		after, err := n.consumed(ctx)
		if err != nil {
			return section{}, err
		}
		known := after.total - before.total
		forgotten := int64(res.Answered) - int64(known)
		// The node may also count calls whose responses the kill cut off.
		invented = invented || forgotten < -int64(b.connections)
		age := h.age(uint64(max(0, int64(res.Answered)-forgotten)), res.Answered)
		worst = max(worst, age)
		s.row(fmt.Sprint(i+1), fmt.Sprint(res.Answered), fmt.Sprint(known), fmt.Sprint(forgotten), fmt.Sprint(h.since(interval, res.Answered)), latency(age))
		b.say("kill %d: %d granted, %d forgotten, those of the last %s", i+1, res.Answered, forgotten, latency(age))
	}
	s.note("A flush begins every 100 ms. A kill forgets what the node has granted since the last completed flush began.")
	s.Goals = []goal.Goal{
		// One interval is being written, while the next one gathers.
		goal.AtMost("flush intervals that a kill -9 under load forgets", worst.Seconds()/interval.Seconds(), 2, "%.1f"),
		goal.Bound("nothing is counted that nobody asked for", "nothing", map[bool]string{false: "nothing", true: "something"}[invented], !invented),
	}
	return s, nil
}

// history is the number of responses over time.
type history struct {
	at []time.Time
	n  []uint64
}

func (h *history) note(answered uint64) {
	h.at, h.n = append(h.at, time.Now()), append(h.n, answered)
}

// age returns how long before the last response the count was n.
func (h *history) age(n, last uint64) time.Duration {
	if n >= last {
		return 0
	}
	end := h.end(last)
	for i := len(h.n) - 1; i >= 0; i-- {
		if h.n[i] <= n {
			return end.Sub(h.at[i])
		}
	}
	return end.Sub(h.at[0])
}

// end returns the time of the last response.
func (h *history) end(last uint64) time.Time {
	for i, n := range h.n {
		if n >= last {
			return h.at[i]
		}
	}
	return h.at[len(h.at)-1]
}

// since returns the number of responses within d of the last.
func (h *history) since(d time.Duration, last uint64) uint64 {
	end := h.end(last)
	for i := len(h.n) - 1; i >= 0; i-- {
		if end.Sub(h.at[i]) >= d {
			return last - h.n[i]
		}
	}
	return last
}
