package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"time"

	"github.com/openclaw/clawd/internal/task"
	"github.com/openclaw/clawd/test/process"
)

// cost is what a server spends on one operation.
type cost struct {
	micros float64 // of CPU time
	bytes  float64 // that the server reads, from files and from most sockets
}

func (c cost) String() string { return fmt.Sprintf("%.1f; %.1f", c.micros, c.bytes/1000) }

// spentBy returns what a process has spent so far, once it is idle.
func spentBy(ctx context.Context, p *process.Process) (c cost, err error) {
	if err := settle(ctx, []*process.Process{p}); err != nil {
		return c, err
	}
	cpu, errCPU := cpuClock(p.PID())
	c.micros = float64(cpu.Microseconds())
	counts, errRead := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.PID()))
	_, err = fmt.Sscanf(string(counts), "rchar: %f", &c.bytes)
	return c, errors.Join(errCPU, errRead, err)
}

// costOf returns the cost of each of n operations, with the background work that they cause.
func costOf(ctx context.Context, p *process.Process, n int, work func() error) (cost, error) {
	before, err := spentBy(ctx, p)
	if err != nil {
		return cost{}, err
	}
	if err := work(); err != nil {
		return cost{}, err
	}
	after, err := spentBy(ctx, p)
	return cost{(after.micros - before.micros) / float64(n), (after.bytes - before.bytes) / float64(n)}, err
}

// idleCost returns the cost of a second without requests, over two rounds of collection.
func idleCost(ctx context.Context, p *process.Process) (cost, error) {
	const seconds = 20
	return costOf(ctx, p, seconds, func() error {
		task.Sleep(ctx, seconds*time.Second)
		return ctx.Err()
	})
}
