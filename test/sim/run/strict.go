package main

import (
	"fmt"
	"io"
	"maps"
	"slices"

	"github.com/openclaw/clawd/test/sim/strict"
)

// One of every strictEvery seeds also runs as a schedule of strict limits.
const strictEvery = 16

// runStrict runs the strict schedule of a seed.
func (e *exploration) runStrict(seed uint64) {
	seen := strict.Seen{}
	err := strict.Run(seed, seen, nil)
	e.mu.Lock()
	defer e.mu.Unlock()
	e.strictRuns++
	for event, n := range seen {
		e.strictSeen[event] += n
	}
	if err != nil {
		e.violations++
		fmt.Fprintf(e.out, "seed %d: %v\nreplay it with: make sim SEED=%d SIMARGS=-strict\n", seed, err, seed)
	}
}

func (e *exploration) reportStrict() {
	fmt.Fprintf(e.out, "seen in %d schedules of strict limits:\n", e.strictRuns)
	for _, event := range slices.Sorted(maps.Keys(e.strictSeen)) {
		fmt.Fprintf(e.out, "%12d  %s\n", e.strictSeen[event], event)
	}
}

func replayStrict(seed uint64, out io.Writer) int {
	if err := strict.Run(seed, strict.Seen{}, out); err != nil {
		fmt.Fprintf(out, "seed %d: %v\n", seed, err)
		return 1
	}
	fmt.Fprintf(out, "seed %d exceeds no limit\n", seed)
	return 0
}
