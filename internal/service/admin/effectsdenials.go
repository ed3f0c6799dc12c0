package admin

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/directory"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// Nodes keep no history of calls, so a preview cannot replay them under a new limit. It counts an agent
// as denied only if the counters prove that the limit would not have allowed what the agent has used:
//
//   - A budget is spent already.
//   - More is missing from the agent's present bucket than a new rate holds when it is full.
//   - The agent has consumed more than a new rate could have given it since the nodes started.
//   - A limit gets a longer period, and would not last a day in which each hour is like the last one.
//
// It counts an agent as allowed only if the limit is a raise, or holds all that the agent has used.
//
// For example, an agent has taken 600 tokens on a node that started ten minutes ago. A limit of 10 a
// minute could have given it 110, so that limit would deny it. A limit of 100 a minute could have given
// it 1,100, but the agent may have taken all 600 within one minute, so the preview cannot tell.

// verdict is what a limit would do with an agent. The worst of several verdicts is the greatest.
type verdict int

const (
	wouldAllow verdict = iota
	cannotTell
	wouldDeny
)

// denialJudge finds the verdicts of one comparison.
type denialJudge struct {
	*comparison
	runs map[crdt.Origin]crdt.Run
	// spentByBill has the new budgets that their bills will use up, by their owners and keys.
	spentByBill map[[2]string]bool
}

func (c *comparison) newDenialJudge() *denialJudge {
	j := &denialJudge{comparison: c, runs: c.replica.Peers.Runs(), spentByBill: make(map[[2]string]bool)}
	for _, b := range c.newBudgets {
		j.spentByBill[[2]string{b.owner, b.rule.Key}] = c.countUsage && int64(b.billed) >= b.rule.Size
	}
	return j
}

func (j *denialJudge) verdictOn(agent *directory.Active, pair *limitPair) (worst verdict, err error) {
	for _, rule := range pair.newRules {
		v, err := j.verdictOfRule(agent, pair, rule)
		if err != nil {
			return worst, err
		}
		worst = max(worst, v)
	}
	return worst, nil
}

func (j *denialJudge) verdictOfRule(agent *directory.Active, pair *limitPair, rule *ratelimit.Rule) (verdict, error) {
	switch {
	case !rule.Enforced():
		return wouldAllow, nil
	case rule.Closed():
		return wouldDeny, nil
	case rule.Budget != nil && rule.Scope != ratelimit.ScopeSession:
		_, left, err := j.measure(agent.Agent, rule)
		if err != nil || left <= 0 || j.spentByBill[[2]string{translate.Owner(agent.Agent, rule), rule.Key}] {
			return wouldDeny, err
		}
		return j.verdictOfPeriod(agent, pair, rule)
	case slices.ContainsFunc(pair.was.Plan.Rules, func(earlier *ratelimit.Rule) bool { return pair.isRaise(earlier, rule) }):
		return wouldAllow, nil
	case !isRate(rule) || rule.Scope != ratelimit.ScopeAgent || pair.is.Adaptive:
		return cannotTell, nil
	}
	ofRate, err := j.verdictOfRate(agent, pair, rule)
	if err != nil {
		return ofRate, err
	}
	ofPeriod, err := j.verdictOfPeriod(agent, pair, rule)
	return max(ofRate, ofPeriod), err
}

// verdictOfPeriod judges a limit that replaces a rate with a shorter period. Such a limit may hold all
// that the agent has used so far, and still be empty soon.
func (j *denialJudge) verdictOfPeriod(agent *directory.Active, pair *limitPair, rule *ratelimit.Rule) (v verdict, err error) {
	if rule.Scope != ratelimit.ScopeAgent || rule.Prepaid() {
		return wouldAllow, nil
	}
	period := j.periodOf(pair.is, rule)
	for _, earlier := range rulesOnlyIn(pair.was, pair.is) {
		if !isRate(earlier) || !countsTheSameCalls(earlier, rule) || period <= limitOf(pair.was, earlier).TimeToFill() {
			continue
		}
		missing, err := j.missingFrom(agent.Agent, earlier)
		if err != nil {
			return v, err
		}
		hourly := max(float64(missing), j.hourlyUse(agent.Rows[earlier.Key]))
		size := float64(rule.Size)
		isUsedUp := period >= time.Hour && hourly >= size
		switch day := 24 * time.Hour; {
		case isUsedUp, hourly*day.Hours() > size+size*day.Hours()/period.Hours():
			return wouldDeny, nil
		case hourly*period.Hours() > size:
			v = cannotTell
		}
	}
	return v, nil
}

// periodOf returns the time in which a rate or a budget gives its whole size.
func (c *comparison) periodOf(applied *ratelimit.Compiled, rule *ratelimit.Rule) time.Duration {
	if rule.Budget == nil {
		return limitOf(applied, rule).TimeToFill()
	}
	running := rule.Budget.PeriodAt(c.node.Now().Wall)
	return time.Duration(running.End-running.Start) * time.Millisecond
}

// hourlyUse returns what some rows have consumed in an average hour of their runs. A run counts as at least one hour.
func (j *denialJudge) hourlyUse(rows []directory.Row) (sum float64) {
	for _, slot := range rows {
		if run, isKnown := j.runs[slot.Origin]; isKnown {
			length := time.Duration(slot.Row.TS-run.Started.WallMS()) * time.Millisecond
			sum += float64(usedIn(slot)) / max(length.Hours(), 1)
		}
	}
	return sum
}

func usedIn(slot directory.Row) int64 {
	return int64(min(slot.Row.Consumed-min(slot.Row.Refunded, slot.Row.Consumed), crdt.MaxCounter))
}

// verdictOfRows judges a rate by what some rows have consumed.
func (j *denialJudge) verdictOfRows(rows []directory.Row, limit *ratelimit.Limit) verdict {
	if j.exceeds(rows, limit) {
		return wouldDeny
	}
	left := limit.Capacity
	for _, slot := range rows {
		if left -= usedIn(slot); left < 0 {
			return cannotTell
		}
	}
	return wouldAllow
}

// countsTheSame reports whether two limits count the same amounts of the same calls.
func countsTheSame(a, b *ratelimit.Rule) bool {
	return countsTheSameCalls(a, b) && translate.Period(a) == translate.Period(b)
}

// countsTheSameCalls is countsTheSame for limits that may differ in their calendar.
func countsTheSameCalls(a, b *ratelimit.Rule) bool {
	isSameOwner := a.Scope == b.Scope && (a.Scope != ratelimit.ScopeGroup || a.Group == b.Group)
	return isSameOwner && a.Unit == b.Unit && slices.Equal(a.Models, b.Models) && (a.Factors == nil) == (b.Factors == nil)
}

// isRaise reports whether a new limit allows all that an earlier one has allowed.
func (p *limitPair) isRaise(earlier, rule *ratelimit.Rule) bool {
	if !countsTheSame(earlier, rule) || !earlier.Enforced() || rule.Size < earlier.Size {
		return false
	}
	if !isRate(earlier) || !isRate(rule) {
		return true
	}
	was, is := limitOf(p.was, earlier), limitOf(p.is, rule)
	// Within one period, a sliding window allows its size, and the other algorithms up to twice as much.
	allowsTheBursts := windowsOf(was) == windowsOf(is) || windowsOf(was).slide
	return allowsTheBursts && is.TimeFor(earlier.Size) <= was.TimeFor(earlier.Size)
}

// verdictOfRate compares a rate of one agent with the buckets that have counted the same so far.
func (j *denialJudge) verdictOfRate(agent *directory.Active, pair *limitPair, rule *ratelimit.Rule) (verdict, error) {
	v := cannotTell
	limit := limitOf(pair.is, rule)
	countsAllTokens := rule.Unit == ratelimit.Tokens && len(rule.Models) == 0 && rule.Factors == nil
	if countsAllTokens {
		v = j.verdictOfRows(agent.Rows[""], limit)
	}
	for _, earlier := range pair.was.Plan.Rules {
		if v == wouldDeny || !isRate(earlier) || !countsTheSame(earlier, rule) {
			continue
		}
		missing, err := j.missingFrom(agent.Agent, earlier)
		if err != nil {
			return v, err
		}
		if missing > rule.Size {
			return wouldDeny, nil
		}
		v = j.verdictOfRows(agent.Rows[earlier.Key], limit)
	}
	return v, nil
}

// missingFrom returns what an agent has taken from a present rate, and what has not refilled yet.
func (j *denialJudge) missingFrom(agent string, rate *ratelimit.Rule) (int64, error) {
	view, err := j.replica.Buckets.Explain(j.node.Now(), &ratelimit.Request{Tenant: j.Tenant, Agent: agent})
	if err != nil {
		return 0, err
	}
	if view.Plan == nil {
		own := view.Own()
		return own.Limit.Capacity - own.Level, nil
	}
	for i := range view.Decision.Limits {
		if state := &view.Decision.Limits[i]; state.Rule.Label == rate.Label {
			return state.Capacity - state.Left, nil
		}
	}
	return 0, nil
}

// exceeds reports whether some rows have more than a limit could have given since their runs started.
// Each row is also judged alone, so that a long idle run does not hide a short busy one.
func (j *denialJudge) exceeds(rows []directory.Row, limit *ratelimit.Limit) bool {
	isTooMuch := func(amount, began, ended int64) bool {
		return amount > limit.Capacity && limit.TimeFor(amount-limit.Capacity) > time.Duration(ended-began)*time.Millisecond
	}
	sum, first, last := int64(0), int64(math.MaxInt64), int64(0)
	for _, slot := range rows {
		run, isKnown := j.runs[slot.Origin]
		if !isKnown || slot.Row.Refunded >= slot.Row.Consumed {
			continue
		}
		amount := usedIn(slot)
		if isTooMuch(amount, run.Started.WallMS(), slot.Row.TS) {
			return true
		}
		sum = min(sum, crdt.MaxCounter-amount) + amount
		first = min(first, run.Started.WallMS())
		last = max(last, slot.Row.TS)
	}
	return isTooMuch(sum, first, last)
}
