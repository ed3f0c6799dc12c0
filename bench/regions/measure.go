package main

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// patience is how long a caller waits for a decision.
const patience = 2 * time.Second

// tally is what the callers of one limiter have seen.
type tally struct {
	mu             sync.Mutex
	calls, allowed int
	answers        [regions][]time.Duration
}

func (t *tally) call(ctx context.Context, l limiter, region int, agent string) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	began := time.Now()
	allowed, err := l.decide(ctx, region, agent)
	took := time.Since(began)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.calls++
	if err == nil {
		t.answers[region] = append(t.answers[region], took)
	}
	if allowed {
		t.allowed++
	}
}

// paced makes calls at a steady rate, whether or not the earlier ones have ended.
func paced(ctx context.Context, perSecond int, duration time.Duration, call func(i int)) {
	var calls sync.WaitGroup
	began := time.Now()
	for i := range perSecond * int(duration.Seconds()) {
		task.Sleep(ctx, time.Until(began.Add(time.Duration(i)*time.Second/time.Duration(perSecond))))
		calls.Go(func() { call(i) })
	}
	calls.Wait()
}

// offer sends the same calls to all limiters. The regions and the limiters take turns.
func offer(ctx context.Context, limiters []limiter, agent string, perSecond int, duration time.Duration, from ...int) []tally {
	n := len(limiters)
	tallies := make([]tally, n)
	paced(ctx, perSecond*n, duration, func(i int) { tallies[i%n].call(ctx, limiters[i%n], from[i/n%len(from)], agent) })
	return tallies
}

func (w *world) compare(ctx context.Context, phase time.Duration) (string, error) {
	limiters, err := w.limiters(ctx)
	if err != nil {
		return "", err
	}
	steady := offer(ctx, limiters, "steady", rate*8/10, phase, ap)
	flood := offer(ctx, limiters, "flood", 3*rate, phase, us, eu, ap)
	if err := w.connect(1); err != nil {
		return "", err
	}
	outage := offer(ctx, limiters, "flood", 3*rate, phase, us, eu, ap)

	var table strings.Builder
	table.WriteString("| | Steady: median | Steady: p99 | Steady: allowed | Flood: allowed ÷ limit " +
		"| Outage: answered in `ap` | Outage: allowed ÷ limit |\n|---|--:|--:|--:|--:|--:|--:|\n")
	refill := rate * phase.Seconds()
	for i, l := range limiters {
		took := slices.Sorted(slices.Values(steady[i].answers[ap]))
		if len(took) == 0 {
			return "", fmt.Errorf("%s has answered no call", l.name)
		}
		fmt.Fprintf(&table, "| %s | %.1f ms | %.0f ms | %.0f %% | %.2f | %.0f %% | %.2f |\n", l.name,
			took[len(took)/2].Seconds()*1000, took[len(took)*99/100].Seconds()*1000, percent(steady[i].allowed, steady[i].calls),
			float64(flood[i].allowed)/(capacity+refill),
			percent(len(outage[i].answers[ap]), outage[i].calls/regions), float64(outage[i].allowed)/refill)
	}
	return table.String(), ctx.Err()
}

func percent(part, whole int) float64 { return 100 * float64(part) / float64(whole) }

// measureTraffic counts the bytes between the nodes, while each decision is for another agent.
func (w *world) measureTraffic(ctx context.Context, duration time.Duration) (string, error) {
	const month = 30 * 24 * time.Hour
	var table strings.Builder
	table.WriteString("| Decisions a second, in all regions together | Traffic between the regions in 30 days |\n|--:|--:|\n")
	for _, perSecond := range []int{0, 100, 1000} {
		before, began := w.wire.Traffic().Bytes, time.Now()
		var failed atomic.Int64
		paced(ctx, perSecond, duration, func(i int) {
			agent := fmt.Sprintf("user-%08x", uint32(i%20_000)*2654435761)
			if _, err := w.nodes[i%regions].Client.Agents.Consume(ctx, agent, 1); err != nil {
				failed.Add(1)
			}
		})
		if failed.Load() > 0 {
			return "", fmt.Errorf("%d decisions have failed", failed.Load())
		}
		task.Sleep(ctx, duration-time.Since(began))
		carried := float64(w.wire.Traffic().Bytes - before)
		fmt.Fprintf(&table, "| %d | %.0f GB |\n", perSecond, carried*month.Seconds()/duration.Seconds()/1e9)
	}
	return table.String(), nil
}
