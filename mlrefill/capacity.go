package mlrefill

import "math"

// Capacity estimates the capacity Ĝ of a downstream in requests a second. When requests fail or
// queue longer than allowed, it lowers Ĝ to the rate at which the downstream completed
// requests. Otherwise it raises Ĝ: quickly up to the last rate that worked, slowly beyond it.
//
// It uses neither demand nor forecasts.
type Capacity struct {
	limit        float64  // configured capacity, or the hard maximum when the capacity is unknown
	stated       bool     // limit is the configured capacity
	rate         float64  // Ĝ
	latency      baseline // mean latency, seconds
	errors       baseline // fraction of failed requests
	probe        latencyProbe
	congestion   congestion
	admissions   admissions
	throughput   throughput
	hiccupRate   float64 // completions a second at the last cut that was undone as a hiccup; 0 = none
	hiccupDelay  float64 // queue delay at that cut
	hiccupQueued bool    // the congestion of that cut looked like a real queue
	queuedRate   float64 // completions a second during the last real queue; 0 = exceeded since
	declining    decliningLoad
	slowness     slowness
	noise        float64 // latency variation independent of load, seconds
	undoneCuts   int     // cuts that did not help and were undone
	holdoff      float64 // seconds until Ĝ may rise again
	ceiling      float64 // rate that was too high the last time; 0 = none
	calm         float64 // seconds without congestion since the last cut
	cuts         int
	saturated    bool    // the limiter refused requests for lack of capacity in the last window
	growth       float64 // growth factor minus 1 of the last second, while the limiter is saturated
	standing     standingQueue
	rejecting    bool // the downstream has recently rejected requests, so no queue warns of too high a rate
}

// Report summarizes what callers saw of a downstream in a window.
type Report struct {
	Seconds   float64 // length of the window
	Requests  float64 // completed, including errors
	Errors    float64
	Latency   float64 // mean of the completed requests, seconds
	MaxDelay  float64 // allowed queue delay, seconds
	Saturated bool    // the limiter refused requests for lack of capacity
}

// Parameters of the estimate.
const (
	longQueueCut     = 0.85  // of the completion rate, for a long queue or failures
	shortQueueCut    = 0.97  // of the completion rate, for a queue slightly over the allowed delay
	longQueueFactor  = 3     // times the allowed delay is a long queue
	longQueueHoldoff = 3     // seconds
	idleGrowth       = 1.03  // a second, without saturation
	idleGrowthPart   = 0.005 // of the limit a second, added to that
	growthFactor     = 2     // of growth, each saturated second without a queue
	minGrowth        = 0.02
	maxGrowth        = 0.25
	backOffFactor    = 0.95
	emptyQueue       = 0.04   // of the allowed delay: growth may accelerate below it
	shortQueue       = 0.4    // of the allowed delay: Ĝ may rise below it
	ceilingGrowth    = 1.0005 // a second, without saturation
	ceilingLifetime  = 600    // seconds without congestion after which the ceiling is dropped
	extraErrors      = 0.05   // fraction of errors above the baseline that is a failure
	errorTolerance   = 1.25   // times the baseline, in addition
	delaySlack       = 0.02   // seconds above the allowed delay that are no congestion
	minPart          = 0.02   // of the limit: lower bound of Ĝ
	estimateMargin   = 0.9    // of the allowed delay: what may queue while Ĝ is below the limit
)

// NewCapacity returns the estimate for a downstream with a stated capacity. Ĝ never exceeds it;
// see SetStated.
func NewCapacity(stated float64) *Capacity {
	return &Capacity{limit: stated, stated: true, rate: stated}
}

// NewUnknownCapacity returns the estimate for a downstream without a stated capacity. Ĝ begins
// at start and never exceeds hardMax.
func NewUnknownCapacity(start, hardMax float64) *Capacity {
	return &Capacity{limit: hardMax, rate: min(start, hardMax)}
}

// Rate returns Ĝ, or the lower rate of a latency probe while one is running.
func (c *Capacity) Rate() float64 {
	if c.probe.active {
		return min(c.rate, c.probe.rate)
	}
	return c.rate
}

// Limit returns the upper bound of Ĝ.
func (c *Capacity) Limit() float64 { return c.limit }

// Cuts counts how often congestion lowered Ĝ.
func (c *Capacity) Cuts() int { return c.cuts }

// Undone counts the cuts that were undone because they did not help.
func (c *Capacity) Undone() int { return c.undoneCuts }

// Congested reports whether Ĝ was lowered so recently that it may not rise yet.
func (c *Capacity) Congested() bool { return c.holdoff > 0 }

// QueueDelay returns the queueing part of a latency: the difference from the baseline, which is
// the lowest mean latency of the last minutes.
func (c *Capacity) QueueDelay(latency float64) float64 { return max(latency-c.latency.min(), 0) }

// ExcessDelay returns how much of a queue delay must drain before more requests are admitted.
// While Ĝ is an estimate below the limit, the allowed delay is reduced by a margin: a slightly
// high estimate would otherwise fill the queue to the allowed delay and keep it there.
func (c *Capacity) ExcessDelay(delay, allowed float64) float64 {
	if c.rate < c.limit {
		allowed *= estimateMargin
	}
	return max(delay-allowed, 0)
}

// ObserveAdmitted records the requests admitted to the downstream in the last seconds.
func (c *Capacity) ObserveAdmitted(requests, seconds float64) {
	if isValid(requests) && seconds > 0 && seconds <= 60 {
		c.admissions.add(requests/seconds, seconds)
		c.probe.expire(seconds)
	}
}

// Report updates the estimate from a window and returns the queue delay in it. It ignores
// invalid reports.
func (c *Capacity) Report(r Report) (delay float64) {
	if !isValid(r.Requests) || !isValid(r.Errors) || !isValid(r.Latency) || !isValid(r.MaxDelay) || !(r.Seconds > 0) || r.Seconds > 60 {
		return 0
	}
	w := window{
		seconds: r.Seconds, completed: max(r.Requests-r.Errors, 0) / r.Seconds,
		allowed: r.MaxDelay + delaySlack,
	}
	c.throughput.observe(&w)
	c.declining.best = max(c.declining.best, w.completed)
	if w.completed > exceedsFactor*c.queuedRate {
		c.queuedRate = 0
	}
	c.noise *= math.Exp2(-r.Seconds / noiseHalfLife)
	if r.Requests > 0 {
		w.admitted = c.admissions.meanRate(r.Latency, r.Seconds, w.completed)
		w.latency, w.errorShare = r.Latency, min(r.Errors/r.Requests, 1)
		c.latency.observe(w.latency, r.Seconds)
		c.errors.observe(w.errorShare, r.Seconds)
		w.delay = max(c.QueueDelay(w.latency)-c.noise, 0)
	}
	if r.Requests == 0 && c.congestion.active { // without completions the congestion continues
		return 0
	}
	failing := w.errorShare > c.errors.min()*errorTolerance+extraErrors
	isSlow := r.Requests > 0 && c.slowness.observe(&w)
	switch {
	case isSlow && r.Saturated && !failing && c.rate < c.limit:
		c.acceptAsBaseline(&w)
	case failing || w.delay > longQueueFactor*w.allowed:
		c.onCongestion(&w, failing, longQueueCut, longQueueHoldoff)
	case w.delay > w.allowed:
		c.onCongestion(&w, false, shortQueueCut, 1)
	default:
		c.onRelief(&w)
		c.raiseEstimate(r.Seconds, w.completed, r.Saturated, w.delay/(r.MaxDelay+1e-9))
	}
	c.updateBaseline(&w, r.Saturated)
	return w.delay
}

// raiseEstimate raises Ĝ after a window without congestion; queue is the queue delay as a
// fraction of the allowed one. While the limiter is saturated and almost nothing queues, the
// true capacity is higher, so Ĝ grows faster and faster. Without saturation there is no
// evidence of more capacity, so Ĝ stops at the ceiling until that has expired.
func (c *Capacity) raiseEstimate(seconds, completed float64, saturated bool, queue float64) {
	defer func() { c.saturated = saturated }()
	if c.calm += seconds; c.calm > ceilingLifetime {
		c.ceiling = 0
	}
	if c.calm > hiccupMemory {
		c.hiccupRate = 0
		c.rejecting = false
	}
	if c.holdoff > 0 || c.probe.active {
		c.holdoff -= seconds
		return
	}
	if queue <= shortQueue {
		c.standing = standingQueue{}
	}
	switch {
	case queue > shortQueue:
		if saturated && (c.growth > 0 || c.rate < c.limit) { // the estimate is slightly too high
			c.rate = min(c.rate, max(c.standing.observe(completed, seconds), c.rate*backOffFactor, minPart*c.limit))
		}
		c.growth = 0
	case saturated && !c.saturated: // a single window may be a burst
	case saturated:
		c.growth *= growthFactor
		if queue > emptyQueue || c.rejecting {
			c.growth = 0
		}
		c.growth = clamp(c.growth, minGrowth, maxGrowth)
		c.rate = min(c.rate*math.Pow(1+c.growth, seconds), c.limit)
		c.ceiling = max(c.ceiling, min(c.rate, c.ceiling*2))
	default:
		c.growth = 0
		next := c.rate*math.Pow(idleGrowth, seconds) + idleGrowthPart*c.limit*seconds
		if c.ceiling > 0 {
			c.ceiling *= math.Pow(ceilingGrowth, seconds)
			next = max(min(next, c.ceiling), c.rate)
		}
		c.rate = min(next, c.limit)
	}
}

// standingQueue averages the completion rate while a queue persists and the limiter is
// saturated: that rate is the capacity.
type standingQueue struct{ seconds, completed float64 }

func (s *standingQueue) observe(completed, seconds float64) float64 {
	s.seconds += seconds
	s.completed += completed * seconds
	return s.completed / s.seconds
}

// SetStated changes the stated capacity, for example when an operator changes the pool.
func (c *Capacity) SetStated(stated float64) {
	if !isValid(stated) || stated == 0 {
		return
	}
	if c.rate >= c.limit || c.rate > stated {
		c.rate = stated
	}
	c.limit = stated
}
