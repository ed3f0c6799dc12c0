package service

import (
	"context"
	"errors"
	"slices"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/node/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// Consume implements api.Limiter.
func (s *Service) Consume(ctx context.Context, q *ratelimit.Request, once *api.Once) (ratelimit.Decision, error) {
	if err := s.loaded(); err != nil {
		return ratelimit.Decision{}, err
	}
	var d ratelimit.Decision
	var err error
	if once != nil {
		d, err = s.consumeOnce(ctx, once, q)
	} else {
		d, err = s.consume(ctx, q)
	}
	if err != nil {
		return ratelimit.Decision{}, apiError(err)
	}
	s.count(q, &d)
	return d, nil
}

func (s *Service) consume(ctx context.Context, q *ratelimit.Request) (ratelimit.Decision, error) {
	var out replica.Outcome
	now := s.Now()
	err := s.decide(ctx, &now, q, &out)
	return out.Decision, err
}

// decide decides one request, and advances now if it waits. It repeats the decision if a bucket of a `reserve` policy first
// needs a higher mark on disk.
func (s *Service) decide(ctx context.Context, now *replica.Instant, q *ratelimit.Request, out *replica.Outcome) error {
	for {
		if err := s.replica.Consume(*now, q, out); err != nil || out.Wait == 0 {
			return err
		}
		err := s.Wait(ctx, out.Wait)
		*now = s.Now()
		if err != nil && !out.Again {
			s.undo(q, out.Decision, err)
		}
		if err != nil || !out.Again {
			return err
		}
	}
}

// undo refunds a request of a `sync` policy that did not reach the disk, since its caller gets an error. If only the caller
// disconnected, the consumption stands, as if the response had been lost.
func (s *Service) undo(q *ratelimit.Request, d ratelimit.Decision, cause error) {
	if d.Allowed && errors.Is(cause, api.ErrUnavailable) {
		_, _, _ = s.replica.Refund(s.Now(), q)
	}
}

// ConsumeBatch implements api.Limiter.
func (s *Service) ConsumeBatch(ctx context.Context, qs []ratelimit.Request, atomic bool, once *api.Once, out []ratelimit.Decision) (binding int, err error) {
	if err := s.loaded(); err != nil {
		return -1, err
	}
	outs := outcomes.Get().(*[]replica.Outcome)
	defer func() {
		if cap(*outs) <= keepOutcomes {
			outcomes.Put(outs)
		}
	}()
	*outs = slices.Grow((*outs)[:0], len(qs))[:len(qs)]
	if once != nil {
		var bad int
		binding, bad, err = s.batchOnce(ctx, once, qs, atomic, *outs, out)
		err = batchError(bad, err)
	} else {
		binding, err = s.consumeBatch(ctx, qs, atomic, *outs, out)
	}
	if err != nil {
		return -1, err
	}
	s.countBatch(qs, out)
	if !atomic {
		binding = lastGrantable(out)
	}
	return binding, nil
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
var outcomes = sync.Pool{New: func() any { return new([]replica.Outcome) }}

// keepOutcomes bounds the memory that a pooled batch retains.
const keepOutcomes = 4096

func (s *Service) consumeBatch(ctx context.Context, qs []ratelimit.Request, atomic bool, outs []replica.Outcome, out []ratelimit.Decision) (int, error) {
	for {
		b, bad, err := s.replica.ConsumeBatch(s.Now(), qs, atomic, outs)
		if err != nil {
			return -1, batchError(bad, err)
		}
		if err := s.Wait(ctx, b.Wait); err != nil {
			if !b.Again || !atomic {
				s.undoBatch(qs, outs, atomic, err)
			}
			return -1, err
		}
		if !b.Again {
			decisionsOf(outs, out)
			return b.Binding, nil
		}
		if !atomic {
			return b.Binding, s.decideAgain(ctx, qs, outs, out)
		}
	}
}

func (s *Service) undoBatch(qs []ratelimit.Request, outcomes []replica.Outcome, atomic bool, cause error) {
	for i := range qs {
		if atomic || !outcomes[i].Again && outcomes[i].Wait > 0 {
			s.undo(&qs[i], outcomes[i].Decision, cause)
		}
	}
}

// decideAgain decides the requests of a batch that had to wait for their marks. The decisions about the others are final.
func (s *Service) decideAgain(ctx context.Context, qs []ratelimit.Request, outcomes []replica.Outcome, out []ratelimit.Decision) error {
	for i := range qs {
		if !outcomes[i].Again {
			out[i] = outcomes[i].Decision
			continue
		}
		d, err := s.consume(ctx, &qs[i])
		if err != nil {
			return batchError(i, err)
		}
		out[i] = d
	}
	return nil
}

func decisionsOf(outcomes []replica.Outcome, out []ratelimit.Decision) {
	for i := range outcomes {
		out[i] = outcomes[i].Decision
	}
}

// micro returns whole tokens in µtok.
func micro(tokens int64) int64 { return tokens * ratelimit.Token }

// batchError is apiError for the i-th check of a batch.
func batchError(i int, err error) error { return inCheck(i, apiError(err)) }

// inCheck moves an error that names a field into the i-th check.
func inCheck(i int, err error) error {
	var field *api.FieldError
	if errors.As(err, &field) && i >= 0 {
		return api.InvalidCheck(i, field.Field, "%s", field.Reason)
	}
	return err
}
