package main

import (
	"context"
	"errors"
	"fmt"
	"os/exec"
	"strconv"
	"sync"
)

// versions compares the cost of each kind of call with that of another binary, such as the commit before a change. Both get their
// load at the same time and on the same core, because the speed of a virtual core changes by a tenth from one second to the next.
func versions(ctx context.Context, b *bench) (section, error) {
	times := 4 * b.options.rounds
	s := section{Setup: fmt.Sprintf("%s beside %s: a node of each for each kind of call, loaded together on one core for %s, %d times. "+
		"Ratios are the median with the interval it is in with a probability of 95 %%.", b.clawd, b.before, betweenLoad, times)}
	s.head("call", "CPU µs/request before", "now", "now ÷ before")
	batch := &target{name: "batch", label: "a batch of 1,000 calls", load: wrkLoad{prefix: fullAgents, script: batchScript}}
	denied := &target{name: "denied", label: "denied", load: wrkLoad{prefix: emptyAgents, denied: true, agents: b.agents}}
	flood := &target{name: "flood", label: "denied, for a million agents", load: wrkLoad{prefix: emptyAgents, denied: true, agents: million, script: "uniform"}}
	const limit = `{"tokens":1,"policy":{"capacity":9000000000,"refill_rate":1000,"interval_seconds":1}}`
	inline := &target{name: "inline", label: "a limit in the request, and no policy", load: wrkLoad{prefix: "inline", body: limit}}
	both := &target{name: "both", label: "a limit in the request, and a policy", load: wrkLoad{prefix: fullAgents, body: limit}}
	for _, kind := range append(callsByKind(), inline, both, batch, denied, flood) {
		before, now := *kind, *kind
		if err := b.ownNodeOf(ctx, b.before, &before); err != nil {
			return section{}, err
		}
		if err := b.ownNode(ctx, &now); err != nil {
			return section{}, err
		}
		cpu, err := b.sideBySide(ctx, [2]*target{&before, &now}, times)
		if err != nil {
			return section{}, err
		}
		ratio := within(3, ratios(cpu[1], cpu[0]))
		s.row(kind.label, fmt.Sprintf("%.2f", median(cpu[0])), fmt.Sprintf("%.2f", median(cpu[1])), ratio)
		b.say("%s: %s", kind.label, ratio)
		if err := b.stopAll(); err != nil {
			return section{}, err
		}
	}
	return s, nil
}

// sideBySide loads two targets at the same time on the first core, and returns the CPU time per request of each load.
func (b *bench) sideBySide(ctx context.Context, targets [2]*target, times int) (cpu [2][]float64, err error) {
	for _, t := range targets {
		pin := exec.CommandContext(ctx, "taskset", "--all-tasks", "--cpu-list", "--pid", "0", strconv.Itoa(t.procs[0].PID()))
		if out, err := pin.CombinedOutput(); err != nil {
			return cpu, fmt.Errorf("taskset: %w: %s", err, out)
		}
	}
	for round := range times + 1 {
		warming := round == 0
		var errs [2]error
		var group sync.WaitGroup
		for i, t := range targets {
			t.load.duration = betweenLoad
			group.Go(func() {
				var s sample
				s, errs[i] = b.load(ctx, t, warming)
				if !warming {
					cpu[i] = append(cpu[i], s.cpuPerRequest())
				}
			})
		}
		group.Wait()
		if err := errors.Join(errs[:]...); err != nil {
			return cpu, err
		}
	}
	return cpu, nil
}

// ownNodeOf is ownNode of another binary.
func (b *bench) ownNodeOf(ctx context.Context, binary string, t *target) error {
	defer b.useBinary(binary)()
	return b.ownNode(ctx, t)
}

// useBinary makes new nodes run another binary, until the returned function is called.
func (b *bench) useBinary(binary string) (restore func()) {
	ours := b.clawd
	b.clawd = binary
	return func() { b.clawd = ours }
}
