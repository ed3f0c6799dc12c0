package refill

// The model of a pool forecasts its demand. A fallback is a time in which that model is not
// trusted. This file finds the reason, and counts the fallbacks for the status and the metrics of
// the pool.

// Reason is why the model of a pool is not used.
type Reason int

// The reasons for a fallback; Trusted means that there is none.
const (
	Trusted     Reason = iota
	LowTrust           // low skill or coverage, or invalid input
	WarmingUp          // too few observations so far
	ClockJump          // the process was suspended or its clock jumped
	NoFeedback         // the pool has no stated capacity and nobody reports outcomes
	reasonCount = iota
)

func (r Reason) String() string {
	return [...]string{"", "low_confidence", "warming_up", "clock_jump", "no_feedback"}[r]
}

// Reasons lists all reasons for a fallback.
func Reasons() []Reason { return []Reason{LowTrust, WarmingUp, ClockJump, NoFeedback} }

// noteFallbackLocked records whether the model of the pool is used, and why not.
func (p *Pool) noteFallbackLocked(now int64, plan *PoolPlan) {
	why := Trusted
	trust := p.demand.Trust()
	switch {
	case p.c.hasJumped(now):
		why = ClockJump
	case p.spec.CapacityPerSecond == 0 && (p.feedback.lastReport == 0 || now-p.feedback.lastReport > feedbackTimeout):
		why = NoFeedback
	case trust.Fallback():
		why = LowTrust
	case trust.Confidence() == 0:
		why = WarmingUp
	}
	plan.Why, plan.Trusted = why, why == Trusted
	if why != Trusted && why != p.lastPlan.Why {
		p.totals.Fallbacks[why]++
	}
}
