package decide

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// consume is the attempt of a single request without an idempotency key.
func (s *Decider) consume(ctx context.Context, now *crdt.Instant, q *ratelimit.Request, d *ratelimit.Decision) error {
	var out bucket.Outcome
	err := s.decideFinally(ctx, now, func() (commit.Wait, bool, error) {
		err := s.replica.Buckets.Consume(*now, q, &out)
		return out.Wait, out.Again, err
	}, func() error { return s.undo(q, &out) })
	*d = out.Decision
	return err
}

// decideFinally repeats a decision until it is final and may be answered. try decides once; again reports that it could not decide
// before the wait, as when a reserve mark or the rights of other nodes are missing. now advances with each wait.
//
// If the changes of a decision do not reach the disk, the caller gets an error, so undo reverses them. If only the caller has
// disconnected, they stand, as if the response had been lost.
func (s *Decider) decideFinally(
	ctx context.Context, now *crdt.Instant, try func() (wait commit.Wait, again bool, err error), undo func() error,
) error {
	for {
		wait, again, err := try()
		if err != nil || wait.None() && !again {
			return err
		}
		if s.node.Edge != nil { // It has neither a disk nor peers. The policy has changed this very moment.
			return errors.Join(errForFullNode, undo())
		}
		err = s.node.Wait(ctx, wait)
		*now = s.node.Now()
		if errors.Is(err, errkind.Unavailable) {
			return errors.Join(err, undo())
		}
		if err != nil || !again {
			return err
		}
	}
}

// undo refunds a request if it was allowed.
func (s *Decider) undo(q *ratelimit.Request, out *bucket.Outcome) (err error) {
	if !out.Again && out.Decision.Allowed {
		_, _, err = s.replica.Buckets.Refund(s.node.Now(), q, nil)
	}
	return err
}

// attemptBatch decides a batch, and returns api.Call.Binding.
func (s *Decider) attemptBatch(ctx context.Context, now *crdt.Instant, c *api.Call) (binding int, err error) {
	outs := outcomes.Get().(*[]bucket.Outcome)
	defer func() {
		if cap(*outs) <= keepOutcomes {
			outcomes.Put(outs)
		}
	}()
	*outs = slices.Grow((*outs)[:0], len(c.Batch))[:len(c.Batch)]
	if c.Once != nil {
		binding, err = s.batchOnce(ctx, c.Once, c.Batch, c.Atomic, *outs, c.Decisions)
	} else {
		binding, err = s.consumeBatch(ctx, now, c.Batch, c.Atomic, *outs, c.Decisions)
	}
	if err == nil && !c.Atomic {
		binding = lastGrantable(c.Decisions)
	}
	return binding, err
}

// lastGrantable is the index of the denied decision with the longest wait, -1 if all were allowed.
func lastGrantable(out []ratelimit.Decision) int {
	last := -1
	for i := range out {
		if !out[i].Allowed && (last < 0 || out[i].RetryAfter > out[last].RetryAfter) {
			last = i
		}
	}
	return last
}

// outcomes are the answers of the replica to one batch, pooled.
var outcomes = sync.Pool{New: func() any { return new([]bucket.Outcome) }}

// keepOutcomes bounds the memory that a pooled batch retains.
const keepOutcomes = 4096

// consumeBatch decides a batch. After an error, it has taken nothing, unless the caller has given up.
func (s *Decider) consumeBatch(
	ctx context.Context, now *crdt.Instant, qs []ratelimit.Request, atomic bool, outs []bucket.Outcome, out []ratelimit.Decision,
) (binding int, err error) {
	clear(outs) // They are pooled, and undo must not find the decisions of another batch.
	undo := func() (err error) {
		for i := range qs {
			err = cmp.Or(s.undo(&qs[i], &outs[i]), err)
		}
		clear(outs)
		return err
	}
	var b bucket.BatchOutcome
	err = s.decideFinally(ctx, now, func() (_ commit.Wait, _ bool, err error) {
		b, err = s.replica.Buckets.ConsumeBatch(*now, qs, atomic, nil, outs)
		if atomic && (b.Again || err != nil) {
			clear(outs) // Nothing was taken.
		}
		return b.Wait, b.Again && atomic, err
	}, undo)
	// The other decisions are final, although these requests of the batch had to wait.
	for i := 0; i < len(qs) && err == nil; i++ {
		if !outs[i].Again {
			continue
		}
		var d ratelimit.Decision
		if err = s.consume(ctx, now, &qs[i], &d); err != nil {
			err = &bucket.BatchError{Index: i, Err: err}
		} else {
			outs[i] = bucket.Outcome{Decision: d}
		}
	}
	if err == nil {
		decisionsOf(outs, out)
		return b.Binding, nil
	}
	if ctx.Err() == nil {
		if failed := undo(); failed != nil {
			err = errors.Join(err, failed)
		}
	}
	return -1, err
}

func decisionsOf(outcomes []bucket.Outcome, out []ratelimit.Decision) {
	for i := range outcomes {
		out[i] = outcomes[i].Decision
	}
}

// micro returns whole tokens in µtok.
func micro(tokens int64) int64 { return tokens * ratelimit.Token }
