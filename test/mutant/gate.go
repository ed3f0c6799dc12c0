package mutant

import (
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"sync"
)

// Outcome is the result for one planted bug.
type Outcome struct {
	Mutant *Mutant
	Report Report
	Err    error
}

// Caught reports whether an invariant that the bug violates has caught it.
func (o *Outcome) Caught() bool { return o.Err == nil && o.Report.Caught != nil }

// HuntAll searches concurrently for the bugs whose names pick accepts, and reports each when it is done.
func (b *Binaries) HuntAll(ctx context.Context, workers int, pick func(*Mutant) bool, tell func(*Outcome)) []Outcome {
	all := All()
	outcomes := make([]Outcome, len(all))
	var wg sync.WaitGroup
	var telling sync.Mutex
	turn := make(chan struct{}, workers)
	for i := range all {
		m := &all[i]
		if !pick(m) {
			continue
		}
		turn <- struct{}{}
		wg.Go(func() {
			defer func() { <-turn }()
			o := Outcome{Mutant: m}
			o.Report, o.Err = b.Hunt(ctx, i+1, m)
			outcomes[i] = o
			telling.Lock()
			defer telling.Unlock()
			tell(&o)
		})
	}
	wg.Wait()
	var picked []Outcome
	for _, o := range outcomes {
		if o.Mutant != nil {
			picked = append(picked, o)
		}
	}
	return picked
}

// leastControls is enough schedules for the tests that also check which events they have seen.
const leastControls = 200

// Control runs the schedules that caught bugs again without a bug. They must pass, or the catches prove nothing.
func (b *Binaries) Control(ctx context.Context, outcomes []Outcome) error {
	type start struct {
		test string // "" is the simulator
		seed uint64
	}
	most := make(map[start]int)
	for i := range outcomes {
		if o := &outcomes[i]; o.Caught() {
			s := start{o.Mutant.Test, b.firstSeed(o.Mutant)}
			most[s] = max(most[s], o.Report.Ran, min(o.Mutant.Budget(), leastControls))
		}
	}
	var errs []error
	for s, seeds := range most {
		control := *b
		control.From = s.seed
		r, err := control.Hunt(ctx, 0, &Mutant{Test: s.test, Seeds: seeds})
		if err != nil {
			errs = append(errs, err)
		}
		for _, c := range r.Stray {
			errs = append(errs, fmt.Errorf("without a bug, seed %d of %s breaks %s: %s", c.Seed, arena(s.test), c.Invariant, c.Detail))
		}
	}
	return errors.Join(errs...)
}

func arena(test string) string {
	if test == "" {
		return "sim"
	}
	pkg, name := splitTest(test)
	return path.Base(pkg) + ": " + strings.TrimPrefix(name, "Test")
}
