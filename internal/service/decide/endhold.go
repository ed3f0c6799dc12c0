package decide

import (
	"context"
	"slices"

	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// EndHold implements api.Holds.
func (s *Decider) EndHold(id string, settlement *hold.Settlement) (flush uint64, err error) {
	if settlement.ID, err = s.holdID(id); err != nil {
		return 0, err
	}
	var out replica.SettleOutcome
	var wait commit.Wait
	draw := s.poolDrawOf(settlement.Tenant, settlement.ID)
	// Only Settle compares the agent, on which the caller's permission rests.
	isUnused := settlement.Used == 0 && settlement.Usage == nil && !settlement.MoneyGiven
	if isUnused && settlement.Agent == "" {
		out.Hold, wait, err = s.replica.Holds.Cancel(s.node.Now(), settlement.Tenant, settlement.ID)
	} else if err = s.priceSettlement(settlement); err == nil {
		if out, wait, err = s.replica.Holds.Settle(s.node.Now(), settlement); err == nil {
			s.learnSize(settlement, &out)
			s.warnAfter(settlement, out.Hold.Agent)
		}
	}
	if err != nil {
		return 0, translate.Error(err)
	}
	s.settleDraw(draw, &out.Hold, settlement)
	s.node.Lines.Wake(waiting.Line{Tenant: settlement.Tenant, Agent: out.Hold.Agent})
	return wait.Flush, nil
}

// warnAfter reports the limits that a final settlement has taken to a fraction of their warn_at. Open holds do not count for that.
func (s *Decider) warnAfter(settlement *hold.Settlement, agent string) {
	policy, _ := s.replica.Buckets.Policies().Table(settlement.Tenant).Lookup(agent)
	if !settlement.Final || !slices.ContainsFunc(policy.Plan.Rules, func(r *ratelimit.Rule) bool { return len(r.WarnAt) > 0 }) {
		return
	}
	q := ratelimit.Request{Tenant: settlement.Tenant, Agent: agent}
	if settlement.Usage != nil {
		q.Session = settlement.Usage.Session
	}
	if d, err := s.replica.Buckets.Standing(s.node.Now(), &q); err == nil { // after an error, the next call warns
		s.Warn(&q, &d, false)
	}
}

// RequestFlush implements api.Holds.
func (s *Decider) RequestFlush(flush uint64) {
	if flush > 0 {
		s.replica.Node.RequestFlush()
	}
}

// AwaitFlush implements api.Holds.
func (s *Decider) AwaitFlush(ctx context.Context, flush uint64) error {
	return s.node.Wait(ctx, commit.Wait{Flush: flush})
}
