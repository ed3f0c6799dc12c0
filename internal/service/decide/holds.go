package decide

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/packed"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// attemptHold is the attempt of a hold. A stop comes first, because the replica would check it only
// after a missing price or a busy pool has refused the call.
func (s *Decider) attemptHold(ctx context.Context, q *hold.Request, once *api.Once) (out api.HoldDecision, err error) {
	if s.node.FlushFails() {
		return out, errHoldsInMemory
	}
	if stop := s.stopOf(q.Tenant, q.Agent); stop != nil {
		return s.denyStopped(q, stop), nil
	}
	if isModelCall(q) {
		return s.openPooledHold(ctx, q, once)
	}
	return s.openPlainHold(ctx, q, once)
}

// denyStopped returns the denial of a stopped agent's hold. Of a model call, only the input is known.
func (s *Decider) denyStopped(q *hold.Request, stop *control.Stop) api.HoldDecision {
	switch {
	case q.Call != nil:
		q.Tokens, q.ModelName = micro(max(q.Call.InputTokens, 1)), q.Call.Model
	case q.Model != "":
		q.Tokens, q.ModelName = max(q.Input, ratelimit.Token), q.Model
	}
	out := api.HoldDecision{Decision: stop.Deny(&q.Request), Tokens: q.Tokens / ratelimit.Token}
	if wantsMessage(q) {
		s.explainDenial(q, &out, q.AmountOf)
	}
	return out
}

// isModelCall reports whether the node sets the amounts of a hold.
func isModelCall(q *hold.Request) bool { return q.Call != nil || q.Model != "" }

// wantsMessage reports whether the denial of a hold has a cause and a message for people.
func wantsMessage(q *hold.Request) bool { return isModelCall(q) || q.Marks != 0 }

// openPlainHold opens a hold whose caller states the amounts.
func (s *Decider) openPlainHold(ctx context.Context, q *hold.Request, once *api.Once) (api.HoldDecision, error) {
	if q.Tokens == 0 && q.Money == 0 {
		q.Tokens = ratelimit.Token
	}
	var out api.HoldDecision
	if err := s.decideHold(ctx, q, once, &out); err != nil {
		return out, err
	}
	if !out.Allowed && wantsMessage(q) {
		s.explainDenial(q, &out, q.AmountOf)
	}
	return out, nil
}

// decideHold asks the limits for the amounts of a request, and adds their decision to out.
func (s *Decider) decideHold(ctx context.Context, q *hold.Request, once *api.Once, out *api.HoldDecision) error {
	out.Tokens = q.Tokens / ratelimit.Token
	got, err := s.openHold(ctx, q, once, s.answerHeld(q, once, out))
	if err != nil {
		return err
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
