package node

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/task"
)

// A pass over all cells looks for rows that have been idle for a day, so it begins slowly. If it has not ended after slowPass,
// it continues at the fast pace.
const (
	cellsPerSlowRound = 10_000
	cellsPerFastRound = 100_000
	slowPass          = 20 * time.Minute
	cellsPerStep      = 500 // without a pause
)

// cellsPerRound returns how many cells a round reads, by the age of its pass. The age is negative until the pass begins.
func cellsPerRound(age time.Duration) int {
	switch {
	case age < 0:
		return 0
	case age < slowPass:
		return cellsPerSlowRound
	}
	return cellsPerFastRound
}

// collectLoop deletes idle rows, the rows of ended runs, and old registers. It pauses after each pass over all cells.
func (n *Node) collectLoop(ctx context.Context) error {
	t := &n.options.tuning
	passBegins := n.now().Mono
	round := func() {
		began := n.now().Mono
		hurry := began + t.collectInterval.Nanoseconds()*3/4
		left := cellsPerRound(time.Duration(began - passBegins)) // With 0, CollectCells still finds the runs that are due.
		cells := n.inSteps(ctx, hurry, func(now crdt.Instant) (bool, error) {
			stats, err := n.replica.Peers.CollectCells(now, min(left, cellsPerStep))
			left -= stats.Looked
			if stats.Dropped > stats.Looked/4 && now.Mono < hurry {
				left = max(left, cellsPerStep) // A walk that finds much garbage continues.
			}
			if stats.Finished {
				passBegins = now.Mono + t.collectRest.Nanoseconds()
			}
			return left > 0 && !stats.Finished, err
		})
		registers := n.inSteps(ctx, hurry, func(now crdt.Instant) (bool, error) {
			n.followJumps()
			return n.replica.Registers.Collect(now, n.replica.Peers)
		})
		if err := errors.Join(cells, registers); err != nil {
			n.log.Warn("cannot collect garbage; will retry", "error", err)
		}
	}
	// The first round finds the space that the last process has freed but not given back.
	task.Sleep(ctx, t.collectInterval/4)
	round()
	return task.Every(ctx, t.collectInterval, round)
}

// inSteps repeats a step of background work while it reports more. Pauses limit the work to a tenth of
// a processor, so that requests do not wait for one. After hurry (mono ns) it takes half of a processor,
// so that a round ends in about its interval.
func (n *Node) inSteps(ctx context.Context, hurry int64, step func(crdt.Instant) (more bool, err error)) error {
	for ctx.Err() == nil {
		began := n.now()
		if more, err := step(began); !more || err != nil {
			return err
		}
		ended := n.now().Mono
		took := ended - began.Mono
		task.Sleep(ctx, time.Duration(max(took, min(9*took, hurry-ended))))
	}
	return nil
}
