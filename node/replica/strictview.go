package replica

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// surveyLife is how long the answers of other nodes describe their rights.
const surveyLife = int64(time.Second)

// SurveyRights asks the other nodes which rights they have to the strict limits of an agent, and takes none.
// After the waits, Explain shows the answers.
func (rk *rightsKeeper) SurveyRights(now Instant, q *Request) (waits []uint64, err error) {
	c, _ := rk.buckets.policies.Load().Table(q.Tenant).Lookup(q.Agent)
	if !slices.ContainsFunc(c.Plan.Rules, func(rule *ratelimit.Rule) bool { return rule.Strict }) {
		return nil, nil
	}
	rk.merge.Lock()
	defer rk.merge.Unlock()
	l, debits, err := rk.buckets.lockLimits(nil, now, q, admitted|allLimits)
	if err != nil {
		return nil, err
	}
	defer l.unlock()
	for i := range debits {
		c, s, err := rk.buckets.rightsOf(&debits[i], now, q)
		if err != nil {
			return waits, err
		}
		if s != nil && rk.buckets.strict.gathers.available() {
			waits = append(waits, rk.buckets.strict.gathers.start(s.newGather(c, forSurvey, 0)))
		}
	}
	return waits, nil
}

// foresee turns a checked debit into what a call would get after it has asked the other nodes. It returns the
// rights of all nodes if they have just answered.
func (lim *limiter) foresee(d *debit, now Instant, q *Request) (holders []ratelimit.Holder) {
	_, s, err := lim.rightsOf(d, now, q)
	if s == nil || err != nil { // the check has reported the error
		return nil
	}
	reachable, age := s.left(now.Mono)+s.leftElsewhere(), now.Mono-s.asked
	if s.asked != 0 && age < surveyLife {
		holders = s.holders(uint64(lim.opts.Node), now)
	}
	switch {
	case s.kind != refilling:
		if holders == nil {
			reachable = d.left
		}
	case holders != nil:
		d.left = reachable
	case s.bucket.Capacity() == 0: // nothing here tells what the others have
		reachable = d.size
	default:
		reachable = max(reachable, d.left)
	}
	if d.rights != nil && d.gather != nil && d.amount <= reachable {
		d.verdict, d.wait, d.rights, d.left = fits, 0, nil, max(d.left, d.amount)
	}
	return holders
}

// leftElsewhere is what the other nodes had left when they last answered.
func (s *strictCell) leftElsewhere() (left int64) {
	for _, h := range s.elsewhere {
		left += max(h.Left, 0)
	}
	return left
}

// holders lists this node, and then the others.
func (s *strictCell) holders(self uint64, now Instant) []ratelimit.Holder {
	list := append([]ratelimit.Holder{{Node: self, Left: max(s.left(now.Mono), 0)}}, s.elsewhere...)
	for _, id := range s.shares.Others() {
		if !slices.ContainsFunc(list, func(h ratelimit.Holder) bool { return h.Node == id }) {
			list = append(list, ratelimit.Holder{Node: id})
		}
	}
	return list
}

// RightsStats are the figures of strict limits.
type RightsStats struct {
	Part    float64 // of each refilling limit that this node has
	Awaited int     // members for which a new division waits
	// Denials although the limit may not be exhausted: nodes with a part do not answer, or this node may not use any.
	DeniedElsewhere, DeniedNoRights uint64
}

// RightsStats returns the present figures.
func (rk *rightsKeeper) RightsStats() RightsStats {
	rk.merge.Lock()
	defer rk.merge.Unlock()
	s := RightsStats{
		Part:            rk.shares.Load().Fraction(),
		DeniedElsewhere: rk.buckets.strict.deniedElsewhere.Load(), DeniedNoRights: rk.buckets.strict.deniedNoRights.Load(),
	}
	if rk.buckets.policies.Load().Strict {
		s.Awaited = len(rk.rosters.Missing())
	}
	return s
}
