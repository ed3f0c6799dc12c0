package decide

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/packed"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// OpenHold implements api.Holds.
func (s *Decider) OpenHold(ctx context.Context, q *hold.Request, once *api.Once) (api.HoldDecision, error) {
	q.Agent = s.Spelling(q.Tenant, q.Agent)
	if s.node.FlushFails() {
		return api.HoldDecision{}, errHoldsInMemory
	}
	open := s.openPlainHold
	if q.Call != nil || q.Model != "" {
		open = s.openPooledHold
	}
	out, err := open(ctx, q, once)
	if err != nil {
		s.countError(ctx, &q.Request, err)
		return out, err
	}
	s.countTold(&q.Request, &out.Decision, out.Detail)
	return out, nil
}

// openPlainHold opens a hold whose caller states the amounts.
func (s *Decider) openPlainHold(ctx context.Context, q *hold.Request, once *api.Once) (api.HoldDecision, error) {
	if q.Tokens == 0 && q.Money == 0 {
		q.Tokens = ratelimit.Token
	}
	var out api.HoldDecision
	if err := s.decideHold(ctx, q, once, &out); err != nil {
		return out, err
	}
	if !out.Allowed && q.Marks != 0 {
		s.explainDenial(q, &out, q.AmountOf)
	}
	return out, nil
}

// decideHold asks the limits for the amounts of a request, and adds their decision to out.
func (s *Decider) decideHold(ctx context.Context, q *hold.Request, once *api.Once, out *api.HoldDecision) error {
	out.Tokens = q.Tokens / ratelimit.Token
	got, err := s.openHold(ctx, q, once, s.answerHeld(q, once, out))
	if err != nil {
		return translate.Error(err)
	}
	if got.Decision.Cause == ratelimit.CauseMaxHolds {
		out.Open = s.replica.Holds.Count(s.node.Now(), q.Tenant, q.Agent)
	}
	grant(out, &got)
	out.ByPool = got.Decision.Cause == ratelimit.CausePool
	return nil
}

func grant(d *api.HoldDecision, got *replica.HoldOutcome) {
	d.Decision = got.Decision
	d.Lease = got.Lease
	d.ID, d.ExpiresAt, d.OnExpiry = got.Hold.ID.String(), wire.Time(got.Hold.Expires), wire.Expiry(got.Hold.Cancels)
}

// answerHeld returns the function that renders the answer to remember for a call with an idempotency key.
func (s *Decider) answerHeld(q *hold.Request, once *api.Once, d *api.HoldDecision) func(*replica.HoldOutcome) []byte {
	if once == nil {
		return nil
	}
	packs := packsAnswer(q, once)
	kept := *d // not d itself, which would then be allocated for calls without a key, too
	return func(got *replica.HoldOutcome) []byte {
		grant(&kept, got)
		if packs {
			return packed.Encode(once.Held(&kept))
		}
		return once.Held(&kept)
	}
}

// errHoldsInMemory rejects new holds while changes do not reach the disk: a lost hold would be a lost bill. Consumption
// continues, and open holds can be settled.
var errHoldsInMemory = fmt.Errorf("%w: cannot store new holds: the disk accepts no writes", api.ErrUnavailable)

// openHold decides about a hold, and waits until it is durable. With a key, it remembers the answer that render returns.
func (s *Decider) openHold(
	ctx context.Context, q *hold.Request, once *api.Once, render func(*replica.HoldOutcome) []byte,
) (out replica.HoldOutcome, err error) {
	now := s.node.Now()
	err = s.decideFinally(ctx, &now, func() (_ commit.Wait, _ bool, err error) {
		if once == nil {
			out, err = s.replica.Holds.Open(now, q)
		} else {
			out, once.Kept, err = s.replica.Calls.OpenHold(now, q, translate.Once(once), render)
		}
		return out.Wait, out.Again, err
	}, func() (err error) {
		if once != nil {
			return s.withdraw(once)
		}
		if !out.Again && out.Decision.Allowed {
			_, _, err = s.replica.Holds.Cancel(now, q.Tenant, out.Hold.ID)
		}
		return err
	})
	return out, err
}

// WithdrawHold implements api.HoldWithdrawer.
func (s *Decider) WithdrawHold(once *api.Once) error {
	return s.replica.Calls.Withdraw(s.node.Now(), translate.Once(once))
}
