package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/process"
)

// cost is what a server spends on one operation.
type cost struct {
	micros float64 // of CPU time
	bytes  float64 // that the server reads, from files and from most sockets
}

func (c cost) String() string { return fmt.Sprintf("%.1f; %.1f", c.micros, c.bytes/1000) }

// spentBy returns what a process has spent so far.
func spentBy(p *process.Process) (c cost, err error) {
	cpu, errCPU := cpuClock(p.PID())
	c.micros = float64(cpu.Microseconds())
	counts, errRead := os.ReadFile(fmt.Sprintf("/proc/%d/io", p.PID()))
	_, err = fmt.Sscanf(string(counts), "rchar: %f", &c.bytes)
	return c, errors.Join(errCPU, errRead, err)
}

// costDuring returns what a process spends on each of n operations.
func costDuring(p *process.Process, n int, work func() error) (cost, error) {
	before, errBefore := spentBy(p)
	err := work()
	after, errAfter := spentBy(p)
	return cost{(after.micros - before.micros) / float64(n), (after.bytes - before.bytes) / float64(n)}, errors.Join(errBefore, err, errAfter)
}

// costOf is costDuring with the background work that the operations cause.
func costOf(ctx context.Context, p *process.Process, n int, work func() error) (cost, error) {
	server := []*process.Process{p}
	if err := settle(ctx, server); err != nil {
		return cost{}, err
	}
	return costDuring(p, n, func() error { return errors.Join(work(), settle(ctx, server)) })
}

func medianCost(rounds []cost) cost {
	slices.SortFunc(rounds, func(a, b cost) int { return cmp.Compare(a.micros, b.micros) })
	return rounds[len(rounds)/2]
}

// idleCost returns the cost of a second without requests, over two rounds of collection.
func idleCost(ctx context.Context, p *process.Process) (cost, error) {
	const seconds = 20
	return costOf(ctx, p, seconds, func() error {
		task.Sleep(ctx, seconds*time.Second)
		return ctx.Err()
	})
}
