package main

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/bench/load"
	"github.com/openclaw/clawd/internal/cli/replay"
)

// fullRate is a run in which the generator sends the surge to clawd itself, without -scale. A gateway and a downstream service would
// not fit on the machine at these rates, so the run measures only clawd.
type fullRate struct {
	Kind      string  `json:"kind"`
	Throttled float64 `json:"throttled"`
	// CPU and PeakCPU are shares of two cores: over the whole run, and in its busiest second.
	CPU     float64 `json:"cpu"`
	PeakCPU float64 `json:"peak_cpu"`
}

const (
	fullRateHeading     = "| limiter | throttled | CPU of clawd, of two cores | in the busiest second |\n| --- | --: | --: | --: |\n"
	fullRateConnections = 64
	mediumCores         = 2 // of a t3.medium
)

func (r fullRate) row() string {
	return fmt.Sprintf("| %s | %.2f %% | %.1f %% | %.1f %% |", r.Kind, 100*r.Throttled, 100*r.CPU, 100*r.PeakCPU)
}

// atFullRate measures one kind of limiter, with the first of the capacities.
func (s *settings) atFullRate(ctx context.Context, bin, kind string) (r fullRate, err error) {
	l, err := s.surge(calm)
	if err != nil {
		return r, err
	}
	n, err := s.startNode(ctx, bin, l, kind, s.capacities[0])
	if err != nil {
		return r, err
	}
	defer func() { err = errors.Join(err, n.remove()) }()
	var offered, denied uint64
	var cpu, wall time.Duration
	for _, requests := range requestsBySecond(l) {
		before, errBefore := clocks(n.Node)
		sent, errSent := load.Run(ctx, load.Options{
			Addr: n.HTTP, Rate: float64(len(requests)), Duration: time.Second, Connections: fullRateConnections,
			Request: func(i uint64) []byte { return requests[i%uint64(len(requests))] },
		})
		after, errAfter := clocks(n.Node)
		if err := errors.Join(errBefore, errSent, errAfter); err != nil {
			return r, err
		}
		if sent.Lost > 0 || sent.Answered == 0 {
			return r, fmt.Errorf("of %d requests in one second, %d were allowed and %d got no answer", sent.Due, sent.Answered, sent.Lost)
		}
		offered += sent.Due
		denied += sent.Refused
		cpu += after.clawd - before.clawd
		wall += after.at.Sub(before.at)
		r.PeakCPU = max(r.PeakCPU, shareOfCores(after.clawd-before.clawd, after.at.Sub(before.at)))
	}
	r.Kind = kind
	r.Throttled = float64(denied) / float64(offered)
	r.CPU = shareOfCores(cpu, wall)
	return r, nil
}

func shareOfCores(cpu, wall time.Duration) float64 {
	return cpu.Seconds() / wall.Seconds() / mediumCores
}

// requestsBySecond returns the consume calls of each second, in the order of the schedule.
func requestsBySecond(l *replay.Load) [][][]byte {
	calls := make([][]byte, len(l.Agents))
	for i, a := range l.Agents {
		calls[i] = load.Consume(a.Name)
	}
	seconds := make([][][]byte, len(l.Seconds))
	for _, d := range scheduleOf(l) {
		seconds[d.at/time.Second] = append(seconds[d.at/time.Second], calls[d.agent])
	}
	return seconds
}
