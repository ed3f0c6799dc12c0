package decide

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// End implements api.Decider. Every settlement and every cancellation takes these steps.
func (s *Decider) End(ctx context.Context, e *api.Ending) (err error) {
	st := e.Settlement
	st.Agent = s.Spelling(st.Tenant, st.Agent)
	if st.ID, err = parseID(e.ID); err != nil {
		return err
	}
	if e.Blocking == api.NoBlock && s.hasStrictSlot(st) {
		return api.ErrWouldBlock
	}
	if err := s.keepSlot(ctx, e); err != nil {
		return translate.Error(err)
	}
	out, wait, err := s.applyEnding(ctx, e)
	if err != nil {
		return translate.Error(err)
	}
	err = s.confirm(ctx, e, wait)
	s.conclude(e, &out)
	if err != nil || st.Final || e.Cancels {
		return err
	}
	if stop := s.stopOf(st.Tenant, out.Hold.Agent); stop != nil {
		return &stoppedError{stop}
	}
	return nil
}

// applyEnding counts an ending in the limits, the bill and the pool of its hold. If a settlement
// names its agent, it can do without the hold.
func (s *Decider) applyEnding(ctx context.Context, e *api.Ending) (out replica.SettleOutcome, wait commit.Wait, err error) {
	st := e.Settlement
	mayDetach := st.Agent != "" && !e.Cancels
	patience := holdTimeout
	if mayDetach {
		patience /= 2
	}
	detaches := func(err error) bool { return mayDetach && (replica.LacksHold(err) || errors.Is(err, errHoldOnItsWay)) }
	before, err := s.loadHold(ctx, st.Tenant, st.ID, e.Blocking, patience)
	if err != nil && !detaches(err) {
		return out, wait, err
	}
	if !e.Cancels {
		if err := s.node.Pricer.PriceSettlement(st, &before); err != nil {
			return out, wait, err
		}
	}
	if err == nil { // If the nodes have cancelled the hold as a duplicate, the other one may still be on its way.
		err = s.withHold(ctx, st.Tenant, st.ID, e.Blocking, patience, func() (err error) {
			out, wait, err = s.applyToHold(e)
			return err
		})
		s.settleDraw(&before, &out.Hold, st)
	}
	if detaches(err) {
		out, wait, err = s.replica.Calls.SettleDetached(s.node.Now(), st)
		e.Answer.Detached = err == nil
	}
	return out, wait, err
}

func (s *Decider) applyToHold(e *api.Ending) (out replica.SettleOutcome, wait commit.Wait, err error) {
	st := e.Settlement
	if e.Cancels {
		out.Hold, wait, err = s.replica.Holds.Cancel(s.node.Now(), st.Tenant, st.ID)
		return out, wait, err
	}
	return s.replica.Holds.Settle(s.node.Now(), st)
}

// confirm waits until an ending is on the disk, and until the peers know that a strict slot is free.
// A caller that cannot wait gets the flush instead.
func (s *Decider) confirm(ctx context.Context, e *api.Ending, wait commit.Wait) error {
	if e.Blocking == api.NoBlock {
		e.Flush = wait.Flush
		return nil
	}
	freesSlot := (e.Settlement.Final || e.Cancels) && s.hasStrictSlot(e.Settlement)
	if freesSlot { // The agent's next call may be waiting for that slot.
		s.replica.Node.RequestFlush()
	} else {
		s.RequestFlush(wait.Flush)
	}
	if err := s.node.Wait(ctx, wait); err != nil {
		return err
	}
	if freesSlot {
		s.freeSlot(ctx, e)
	}
	return nil
}

// conclude passes an ending that has counted to the waiting calls, the estimates, the warnings
// and the history of traffic, and fills in its answer.
func (s *Decider) conclude(e *api.Ending, out *replica.SettleOutcome) {
	st := e.Settlement
	s.node.Lines.Wake(waiting.Line{Tenant: st.Tenant, Agent: out.Hold.Agent})
	if !e.Cancels {
		s.learnSize(st, out)
		s.warnAfter(st, out.Hold.Agent)
	}
	hasCountedAtExpiry := out.Hold.Late && !out.Hold.Cancels
	if st.Final && !e.Cancels && !out.Again && !hasCountedAtExpiry {
		s.countEndedHold(st.Tenant, &out.Hold)
	}
	e.Answer.Hold = holdOf(&out.Hold)
	e.Answer.Repeated = out.Again
	if st.Usage != nil {
		e.Answer.Usage = new(translate.UsageResult(out.EventID, &out.Usage))
	}
}

func (s *Decider) learnSize(st *hold.Settlement, out *replica.SettleOutcome) {
	hasLearned, isCovered := s.node.Pricer.Learn(st, out)
	if hasLearned {
		s.node.Telemetry.HoldEstimates.Inc()
	}
	if isCovered {
		s.node.Telemetry.HoldEstimatesCovered.Inc()
	}
}

// stoppedError is the answer to an interim report of a hold whose agent is stopped. What the report says was used counts.
type stoppedError struct {
	stop *control.Stop
}

func (e *stoppedError) Error() string {
	return fmt.Sprintf("the agent is stopped: %s; the reported usage counts, end the call and settle the hold", e.stop.Reason)
}

// Unwrap returns the kind of a denial.
func (e *stoppedError) Unwrap() error { return api.ErrQuota }

// RetryAfter returns when to ask again.
func (e *stoppedError) RetryAfter() time.Duration {
	return e.stop.Deny(&ratelimit.Request{}).RetryAfter
}

// RequestFlush implements api.Holds.
func (s *Decider) RequestFlush(flush uint64) {
	if flush > 0 {
		s.replica.Node.RequestSharedFlush()
	}
}

// AwaitFlush implements api.Holds.
func (s *Decider) AwaitFlush(ctx context.Context, flush uint64) error {
	return s.node.Wait(ctx, commit.Wait{Flush: flush})
}
