// Package collector paces the deletion of what a replica no longer needs, so that requests do not wait for it.
//
// Call [Collector.Run] once. The deletions are durable with the next flush.
package collector

import (
	"context"
	"errors"
	"log/slog"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/task"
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

// Collector collects the garbage of one replica. All exported fields are required.
type Collector struct {
	Replica  *replica.Replica
	Interval time.Duration // of the rounds
	Rest     time.Duration // from the end of a pass over all cells to the next
	// FollowJumps tells the replica of all jumps of the clock so far.
	FollowJumps func()
	Now         func() crdt.Instant
	Log         *slog.Logger

	abandoned uint64 // register.Stats.Abandoned at the last warning
	warnAgain int64  // mono ns
}

// Run deletes idle rows, the rows of ended runs, and old registers. It pauses after each pass over all cells.
func (c *Collector) Run(ctx context.Context) error {
	passBegins := c.Now().Mono
	round := func() {
		began := c.Now().Mono
		hurry := began + c.Interval.Nanoseconds()*3/4
		left := cellsPerRound(time.Duration(began - passBegins)) // With 0, CollectCells still finds the runs that are due.
		cells := c.inSteps(ctx, hurry, func(now crdt.Instant) (bool, error) {
			stats, err := c.Replica.Peers.CollectCells(now, min(left, cellsPerStep))
			left -= stats.Looked
			if stats.Dropped > stats.Looked/4 && now.Mono < hurry {
				left = max(left, cellsPerStep) // A walk that finds much garbage continues.
			}
			if stats.Finished {
				passBegins = now.Mono + c.Rest.Nanoseconds()
			}
			return left > 0 && !stats.Finished, err
		})
		registers := c.inSteps(ctx, hurry, func(now crdt.Instant) (bool, error) {
			c.FollowJumps()
			return c.Replica.Registers.Collect(now, c.Replica.Peers)
		})
		if err := errors.Join(cells, registers); err != nil {
			c.Log.Warn("cannot collect garbage; will retry", "error", err)
		}
		c.warnOfAbandoned()
	}
	// The first round finds the space that the last process has freed but not given back.
	task.Sleep(ctx, c.Interval/4)
	round()
	return task.Every(ctx, c.Interval, round)
}

// warnOfAbandoned logs, at most once an hour, that claims have not waited for an absent member.
func (c *Collector) warnOfAbandoned() {
	abandoned := c.Replica.Registers.Stats().Abandoned
	now := c.Now().Mono
	if abandoned == c.abandoned || now < c.warnAgain {
		return
	}
	c.Log.Warn("the disk is nearly full, so the node deletes expired calls that an absent member lacks; "+
		"a call that was repeated on that member can stay billed twice", "records", abandoned-c.abandoned)
	c.abandoned = abandoned
	c.warnAgain = now + time.Hour.Nanoseconds()
}

// inSteps repeats a step of background work while it reports more. Pauses limit the work to a tenth of
// a processor, so that requests do not wait for one. After hurry (mono ns) it takes half of a processor,
// so that a round ends in about its interval.
func (c *Collector) inSteps(ctx context.Context, hurry int64, step func(crdt.Instant) (more bool, err error)) error {
	for ctx.Err() == nil {
		began := c.Now()
		if more, err := step(began); !more || err != nil {
			return err
		}
		ended := c.Now().Mono
		took := ended - began.Mono
		task.Sleep(ctx, time.Duration(max(took, min(9*took, hurry-ended))))
	}
	return nil
}
