package main

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/bench/goal"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	manyCustomers = 200_000
	fewCustomers  = 2_000

	planLimits = `"limits":[{"name":"rate","unit":"requests","capacity":1000000,"refill_rate":1000000,"interval_seconds":60},` +
		`{"name":"monthly","capacity":1000000000,"window":{"unit":"month"}},{"name":"parallel","unit":"concurrency","capacity":10}]`
)

// plans compares assigned customers with customers that have the same limits by a pattern.
func plans(ctx context.Context, b *bench) (section, error) {
	var nodes [3]*node
	for i, assigned := range [...]int{0, manyCustomers, fewCustomers} {
		var err error
		if nodes[i], err = b.startSeller(ctx, assigned); err != nil {
			return section{}, err
		}
	}
	times := 4 * b.options.rounds
	assigning, err := costOfAssigning(ctx, [2]*node{nodes[2], nodes[1]}, times)
	if err != nil {
		return section{}, err
	}
	var targets [2]*target
	for i, name := range [...]string{"pattern", "assigned"} {
		targets[i] = b.target(name, name, nodes[i])
		targets[i].load.prefix = "customer"
		targets[i].load.agents = manyCustomers
		targets[i].answered = nodes[i].admitted
	}
	deciding, err := b.sideBySide(ctx, targets, times)
	if err != nil {
		return section{}, err
	}
	s := section{Setup: fmt.Sprintf("%d customers with a plan of three limits, whose months begin on 28 different days; %d rounds.", manyCustomers, times)}
	s.head("CPU µs", "baseline", "all assigned", "ratio")
	compare := func(what string, cpu [2][]float64, most float64) {
		all := ratios(cpu[1], cpu[0])
		s.row(what, fmt.Sprintf("%.1f", median(cpu[0])), fmt.Sprintf("%.1f", median(cpu[1])), within(2, all))
		s.Goals = append(s.Goals, goal.AtMost("CPU of "+what, median(all), most, "%.2f"))
	}
	compare("a decision ÷ the same policy by pattern", deciding, 1.1)
	compare("one more assignment ÷ the same with 2,000", assigning, 2)
	byPattern, errPattern := nodes[0].metric(ctx, "process_resident_memory_bytes")
	assigned, err := nodes[1].metric(ctx, "process_resident_memory_bytes")
	s.note("The node takes %.0f MB of memory, and %.0f MB without assignments.", assigned/1e6, byPattern/1e6)
	return s, errors.Join(errPattern, err)
}

// startSeller starts a node on which all customers have called, and some are assigned.
func (b *bench) startSeller(ctx context.Context, assigned int) (*node, error) {
	nodes, err := b.startNodes(ctx, 1)
	if err != nil {
		return nil, err
	}
	n := nodes[0]
	for _, head := range []string{`"name":"free","match":"customer-*"`, `"name":"pro"`} {
		var p client.Policy
		if err := json.Unmarshal([]byte("{"+head+","+planLimits+"}"), &p); err != nil {
			return nil, err
		}
		if _, err := n.Policies.Put(ctx, p); err != nil {
			return nil, err
		}
	}
	list := make([]client.Assignment, assigned)
	for i := range list {
		list[i] = client.Assignment{Agent: customerName(i), Policy: "pro", MonthStart: 1 + i%28}
	}
	for part := range slices.Chunk(list, wire.MaxAssignments) {
		if _, err := n.Agents.AssignMany(ctx, part); err != nil {
			return nil, err
		}
	}
	checks := make([]wire.BatchCheck, cmp.Or(assigned, manyCustomers))
	for i := range checks {
		checks[i].Agent = customerName(i)
	}
	for part := range slices.Chunk(checks, 1000) {
		if _, err := n.Agents.ConsumeBatch(ctx, wire.BatchRequest{Checks: part}); err != nil {
			return nil, err
		}
	}
	return n, nil
}

func customerName(i int) string { return fmt.Sprintf("customer-%05d", i) }

// costOfAssigning returns the CPU time of one assignment on each node, in each round. It
// subtracts an idle period of the same length, because a node with more data also spends more on
// its periodic collection, whether or not anything is assigned.
func costOfAssigning(ctx context.Context, nodes [2]*node, rounds int) (micros [2][]float64, err error) {
	const times = 50
	for round := range rounds {
		for i, n := range nodes {
			began := time.Now()
			spent, err := costDuring(n.proc, times, func() (err error) {
				for j := 0; j < times && err == nil; j++ {
					_, err = n.Agents.Assign(ctx, client.Assignment{Agent: customerName(manyCustomers + round*times + j), Policy: "pro"})
				}
				return err
			})
			idle, errIdle := costDuring(n.proc, times, func() error {
				task.Sleep(ctx, time.Since(began))
				return ctx.Err()
			})
			if err := errors.Join(err, errIdle); err != nil {
				return micros, err
			}
			micros[i] = append(micros[i], spent.micros-idle.micros)
		}
	}
	return micros, nil
}
