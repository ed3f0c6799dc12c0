package decide

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/errkind"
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

// SettleHold implements api.Holds.
func (s *Decider) SettleHold(ctx context.Context, id string, settlement *hold.Settlement, prompt bool) (wire.SettleResponse, error) {
	settlement.Agent = s.Spelling(settlement.Tenant, settlement.Agent)
	if err := s.keepPlace(ctx, id, settlement); err != nil {
		return wire.SettleResponse{}, err
	}
	var out replica.SettleOutcome
	err := s.withHold(ctx, settlement.Tenant, id, patienceFor(settlement, prompt), func(id hold.ID) (wait commit.Wait, err error) {
		settlement.ID = id
		out, wait, err = s.applySettlement(settlement)
		s.RequestFlush(wait.Flush)
		return wait, err
	})
	mayDetach := settlement.Agent != "" && !prompt && settlement.ID != hold.ID{}
	detached := mayDetach && (replica.LacksHold(err) || errors.Is(err, errHoldOnItsWay))
	if detached {
		out, err = s.settleDetached(ctx, settlement)
	}
	if err != nil {
		return wire.SettleResponse{}, err
	}
	if !settlement.Final {
		if err := s.mayContinue(settlement.Tenant, out.Hold.Agent); err != nil {
			return wire.SettleResponse{}, err
		}
	} else {
		s.freePlace(ctx, settlement.Tenant, id)
	}
	answer := s.concludeSettlement(settlement, &out)
	answer.Detached = detached
	return answer, nil
}

// SettleWithoutWaiting implements api.SharedHolds.
func (s *Decider) SettleWithoutWaiting(id string, settlement *hold.Settlement) (answer wire.SettleResponse, flush uint64, err error) {
	settlement.Agent = s.Spelling(settlement.Tenant, settlement.Agent)
	if settlement.ID, err = s.holdID(id); err != nil {
		return answer, 0, err
	}
	if _, hasPlace := s.replica.Holds.PlaceOf(s.node.Now(), settlement.Tenant, settlement.ID); hasPlace {
		return answer, 0, api.ErrPostponed // The node that keeps its place must free it; see freePlace.
	}
	out, wait, err := s.applySettlement(settlement)
	if err != nil {
		return answer, 0, translate.Error(err)
	}
	return s.concludeSettlement(settlement, &out), wait.Flush, nil
}

// applySettlement prices a settlement, and counts it in the limits, the bill and the pool of its hold.
func (s *Decider) applySettlement(settlement *hold.Settlement) (replica.SettleOutcome, commit.Wait, error) {
	if err := s.priceSettlement(settlement); err != nil {
		return replica.SettleOutcome{}, commit.Wait{}, err
	}
	draw := s.poolDrawOf(settlement.Tenant, settlement.ID)
	out, wait, err := s.replica.Holds.Settle(s.node.Now(), settlement)
	s.settleDraw(draw, &out.Hold, settlement)
	return out, wait, err
}

// concludeSettlement tells waiting calls, estimates and warnings of a settlement that has counted, and returns its response.
func (s *Decider) concludeSettlement(settlement *hold.Settlement, out *replica.SettleOutcome) wire.SettleResponse {
	s.node.Lines.Wake(waiting.Line{Tenant: settlement.Tenant, Agent: out.Hold.Agent})
	s.learnSize(settlement, out)
	s.warnAfter(settlement, out.Hold.Agent)
	answer := wire.SettleResponse{Hold: holdOf(&out.Hold), Repeated: out.Again}
	if settlement.Usage != nil {
		res := translate.UsageResult(out.EventID, &out.Usage)
		answer.Usage = &res
	}
	return answer
}

// patienceFor returns how long a settlement waits for its hold.
func patienceFor(settlement *hold.Settlement, prompt bool) time.Duration {
	switch {
	case prompt:
		return 0
	case settlement.Agent != "":
		return holdTimeout / 2 // It can do without the hold.
	}
	return holdTimeout
}

// settleDetached counts a settlement that has no open hold. priceSettlement has priced its usage.
func (s *Decider) settleDetached(ctx context.Context, settlement *hold.Settlement) (replica.SettleOutcome, error) {
	out, wait, err := s.replica.Calls.SettleDetached(s.node.Now(), settlement)
	if err != nil {
		return out, translate.Error(err)
	}
	return out, s.node.Wait(ctx, wait)
}

// CancelHold implements api.Holds.
func (s *Decider) CancelHold(ctx context.Context, tenant, id string) (out wire.Hold, err error) {
	err = s.withHold(ctx, tenant, id, holdTimeout, func(id hold.ID) (commit.Wait, error) {
		draw := s.poolDrawOf(tenant, id)
		v, wait, err := s.replica.Holds.Cancel(s.node.Now(), tenant, id)
		s.settleDraw(draw, &v, &hold.Settlement{})
		out = holdOf(&v)
		return wait, err
	})
	if err == nil {
		s.freePlace(ctx, tenant, id)
		s.node.Lines.Wake(waiting.Line{Tenant: tenant, Agent: out.Agent})
	}
	return out, err
}

// GetHold implements api.Holds.
func (s *Decider) GetHold(ctx context.Context, tenant, id string) (out wire.Hold, err error) {
	err = s.withHold(ctx, tenant, id, holdTimeout, func(id hold.ID) (commit.Wait, error) {
		v, err := s.replica.Holds.Get(s.node.Now(), tenant, id)
		out = holdOf(&v)
		return commit.Wait{}, err
	})
	return out, err
}

// ListHolds implements api.Holds.
func (s *Decider) ListHolds(_ context.Context, page api.Page, agent string) ([]wire.Hold, bool, error) {
	var after hold.ID
	if page.After != "" {
		var err error
		if after, err = hold.ParseID(page.After); err != nil {
			return nil, false, api.Invalid("after", "is %s", err)
		}
	}
	open, more := s.replica.Holds.List(s.node.Now(), page.Tenant, s.Spelling(page.Tenant, agent), after, page.Limit)
	list := make([]wire.Hold, len(open))
	for i := range open {
		list[i] = holdOf(&open[i])
	}
	return list, more, nil
}

// withHold calls do, which works on a hold, and waits for the disk if the answer needs it. With patience, it also waits for a
// hold that another node has just opened and that has not arrived here yet.
func (s *Decider) withHold(ctx context.Context, tenant, text string, patience time.Duration, do func(id hold.ID) (commit.Wait, error)) error {
	id, err := s.holdID(text)
	if err != nil {
		return err
	}
	wait, err := do(id)
	if err == nil {
		return s.node.Wait(ctx, wait)
	}
	if patience == 0 || !errors.Is(err, errkind.NotFound) || !s.replica.Holds.MayCome(s.node.Now(), id) {
		return translate.Error(err)
	}
	return s.awaitHold(ctx, tenant, id, patience, do)
}

// holdID parses the ID in a call about a hold, if the node can answer such calls.
func (s *Decider) holdID(text string) (id hold.ID, err error) {
	if id, err = hold.ParseID(text); err != nil {
		return id, fmt.Errorf("%w: hold %q", api.ErrNotFound, text)
	}
	return id, nil
}

// awaitHold repeats do whenever parts of holds arrive from peers.
func (s *Decider) awaitHold(ctx context.Context, tenant string, id hold.ID, patience time.Duration, do func(id hold.ID) (wait commit.Wait, err error)) error {
	if !s.holdsAwaited.Take(tenant, 1) {
		return errHoldOnItsWay
	}
	defer s.holdsAwaited.Give(tenant, 1)
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for {
		news := s.replica.Holds.News()
		wait, err := do(id)
		if err == nil {
			return s.node.Wait(ctx, wait)
		}
		if !errors.Is(err, errkind.NotFound) {
			return translate.Error(err)
		}
		select {
		case <-news:
		case <-timer.C:
			return errHoldOnItsWay
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// holdTimeout is how long a call waits for a hold from another node: a few flushes.
const holdTimeout = time.Second

var errHoldOnItsWay = fmt.Errorf("%w: this node does not know the hold yet; repeat the call, or send it to the node that opened the hold",
	api.ErrPostponed)

// maxHoldsAwaited bounds the calls that wait for a hold, since callers may send invented IDs. A tenant gets at most half.
const maxHoldsAwaited = 2048

func holdOf(v *hold.View) wire.Hold {
	h := wire.Hold{
		ID: v.ID.String(), Agent: v.Agent, State: v.State.String(), Tokens: v.Tokens / ratelimit.Token, Used: v.Used / ratelimit.Token,
		Charged: v.Charged / ratelimit.Token, Returned: v.Returned / ratelimit.Token, Overrun: v.Overrun / ratelimit.Token,
		ExpiresAt: wire.Time(v.Expires), OnExpiry: wire.Expiry(v.Cancels), Late: v.Late,
	}
	if m := &v.Money; m.Limited {
		h.Money = &wire.HoldMoney{Held: m.Held, Used: m.Used, Charged: m.Charged, Returned: m.Returned, Overrun: m.Overrun}
	}
	return h
}

// learnSize adds the output of a call to the history from which holds are estimated. Repeated and late settlements do not
// count, and neither do holds whose amount was given.
func (s *Decider) learnSize(settlement *hold.Settlement, out *replica.SettleOutcome) {
	h := &out.Hold
	if h.Model == "" || !settlement.Final || out.Again || h.Late || settlement.AsHeld {
		return
	}
	output := (h.Used - h.Input) / ratelimit.Token
	if settlement.Usage != nil {
		output = int64(settlement.Usage.OutputTokens)
	}
	forecast := (h.Tokens - h.Input) / ratelimit.Token
	s.sizes.learn(settlement.Tenant, h.Agent, h.Model, output, forecast)
	s.node.Telemetry.HoldEstimates.Inc()
	if output <= forecast {
		s.node.Telemetry.HoldEstimatesCovered.Inc()
	}
}
