package service

import (
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// causeOrder has the causes of denials by limits, from the one that passes soonest.
var causeOrder = []wire.Cause{wire.CauseHolds, wire.CauseRights, wire.CauseRate, wire.CauseBudget, wire.CauseTooLarge}

// topUpPause is the RetryAfter of a model call that needs a top-up. Clients repeat a call with a short one, and hide its message.
const topUpPause = time.Hour

// explainDenial adds the cause and a message to the denial of a hold. needs returns the least that the call can take of a limit.
func (s *Service) explainDenial(q *hold.Request, d *api.HoldDecision, needs func(*ratelimit.Rule) int64) {
	d.Call, d.Cause = nil, wire.CauseRate
	var worst *ratelimit.LimitState
	for i := range d.Limits {
		l := &d.Limits[i]
		if l.WouldAllow || l.Rule.Shadow {
			continue
		}
		cause := causeOf(l, needs(l.Rule))
		later := slices.Index(causeOrder, cause) > slices.Index(causeOrder, d.Cause)
		if worst == nil || later || cause == d.Cause && l.RetryAfter > worst.RetryAfter {
			worst, d.Cause = l, cause
		}
	}
	switch {
	case d.Reason != "":
		d.Cause, d.Detail = wire.CauseStopped, q.Agent+" is stopped: "+d.Reason
	case d.Open > 0:
		d.Detail = fmt.Sprintf("%s has %d open calls, and may not have more", q.Agent, d.Open)
	case worst == nil:
		d.Detail = fmt.Sprintf("%s has used up its budget: limit %s has %s of %s left, and the call needs %s; try again in %s",
			q.Agent, d.Policy, s.amountText(q.Tenant, d.Unit, d.Remaining), s.amountText(q.Tenant, d.Unit, d.Capacity),
			s.amountText(q.Tenant, d.Unit, d.Decision.Tokens), waitText(d.RetryAfter))
	default:
		if d.RetryAfter = worst.RetryAfter; d.Cause != wire.CauseRate && d.Cause.Passing() && d.RetryAfter > time.Minute {
			d.RetryAfter = time.Second // and not the end of the period
		}
		if d.Cause == wire.CauseBudget && worst.Rule.Prepaid() {
			d.RetryAfter = topUpPause
		}
		d.Detail = s.denialText(q, d.Cause, worst, needs(worst.Rule))
	}
}

func causeOf(l *ratelimit.LimitState, need int64) wire.Cause {
	budget := l.Rule.Budget != nil
	switch {
	case l.Rule.Closed():
		return wire.CauseTooLarge
	case l.Held > 0 && (need <= l.Left+l.Held || budget && l.LacksRights):
		return wire.CauseHolds
	case budget && (l.LacksRights || l.Rule.Strict && need <= l.Left):
		return wire.CauseRights
	case budget && l.RetryAfter >= l.Reset:
		return wire.CauseBudget
	}
	return wire.CauseRate
}

// periodNames end the denial of a budget with "daily limit resets" and the like. By these words, OpenClaw recognises a denial that
// it must show to its user. It takes any other 402 for an empty account at the provider, and sleeps after any other 429.
var periodNames = map[ratelimit.CalendarUnit]string{
	ratelimit.Hourly: "hourly", ratelimit.Daily: "daily", ratelimit.Weekly: "weekly", ratelimit.Monthly: "monthly",
}

func (s *Service) denialText(q *hold.Request, cause wire.Cause, l *ratelimit.LimitState, need int64) string {
	r := l.Rule
	text := func(n int64) string { return s.amountText(q.Tenant, r.Unit, n) }
	state := fmt.Sprintf("limit %s has %s of %s left", r.Label, text(l.Remaining), text(l.Capacity))
	if need > 0 {
		state += ", and the call may use " + text(need)
	}
	payer := q.Agent
	if p, _, _ := s.replica.Buckets.Policies().Policy(q.Tenant, r.Policy); p.Team && r.Scope == ratelimit.ScopeGroup {
		payer = fmt.Sprintf("the team %s of %s", p.Name, q.Agent)
	}
	switch {
	case cause == wire.CauseTooLarge:
		return fmt.Sprintf("%s may not make calls: limit %s is 0", q.Agent, r.Label)
	case cause == wire.CauseHolds:
		return fmt.Sprintf("%s has to wait for open calls, which hold %s: %s", q.Agent, text(l.Held), state)
	case cause == wire.CauseRights:
		return fmt.Sprintf("the call needs %s of limit %s, which another node holds and has not handed over: try again, or see clawd explain %s",
			text(need), r.Label, q.Agent)
	case cause == wire.CauseBudget && r.Prepaid():
		return fmt.Sprintf("%s has used up its prepaid balance: %s; it needs a top-up", payer, state)
	case cause == wire.CauseBudget:
		again := time.UnixMilli(r.Budget.Period(l.Reading.At).End).In(r.Budget.Zone()).Format("2006-01-02 15:04 MST")
		return fmt.Sprintf("%s has used up its budget: %s; the budget starts again at %s, when its %s limit resets",
			payer, state, again, periodNames[r.Budget.Every()])
	case r.Unit == ratelimit.Concurrency:
		return fmt.Sprintf("%s has to wait for open calls: limit %s allows %d at once", q.Agent, r.Label, l.Capacity/ratelimit.Token)
	}
	return fmt.Sprintf("%s has used up its budget: %s; try again in %s", payer, state, waitText(l.RetryAfter))
}

func waitText(d time.Duration) string {
	return (min(d, ratelimit.Never-time.Second) + time.Second - 1).Truncate(time.Second).String()
}

// amountText formats an amount of a limit with its unit.
func (s *Service) amountText(tenant string, u ratelimit.Unit, n int64) string {
	return u.Text(n, s.replica.Billing.Currency(tenant))
}
