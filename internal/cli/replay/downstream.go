package replay

import (
	"math"

	"github.com/openclaw/clawd/internal/core/refill"
)

// downstream is a FIFO queue that is processed at the capacity. The queue length is a real
// number: each request adds one.
type downstream struct {
	steps   []capacityStep // capacity over time
	now     int64
	backlog float64

	pending    []answer // admitted requests in the order of completion
	head       int
	outcomes   []refill.Outcome // since the last report, by node
	ticks      int
	overloaded int
	delays     latencies
	errors     int64
	limit      float64 // queueing time in seconds above which the downstream counts as overloaded
	disturbance
}

// capacityStep is a capacity that applies from a time on.
type capacityStep struct {
	at   int64
	rate float64
}

type answer struct {
	at      int64
	latency float64
	failed  bool
	node    int32
}

func newDownstream(o *Options) *downstream {
	d := &downstream{steps: capacitySteps(o), limit: o.MaxDelay.Seconds() + Tick.Seconds(), disturbance: newDisturbance(o)}
	d.outcomes = make([]refill.Outcome, o.Nodes)
	return d
}

// capacitySteps converts brown-outs to a step function. Of overlapping ones, the lowest
// capacity applies.
func capacitySteps(o *Options) []capacityStep {
	at := map[int64]bool{0: true}
	for _, b := range o.Brownouts {
		at[int64(b.From*second)], at[int64(b.To*second)] = true, true
	}
	var steps []capacityStep
	for _, t := range sortedKeys(at) {
		factor := 1.0
		for _, b := range o.Brownouts {
			if int64(b.From*second) <= t && t < int64(b.To*second) {
				factor = min(factor, b.Factor)
			}
		}
		steps = append(steps, capacityStep{t, o.Capacity * factor})
	}
	return steps
}

// rate returns the capacity at a time, and until when it applies.
func (d *downstream) rate(t int64) (rate float64, until int64) {
	until = math.MaxInt64
	for i, s := range d.steps {
		if s.at > t {
			until = s.at
			break
		}
		rate = d.steps[i].rate
	}
	return rate, until
}

// advance processes the queue until t.
func (d *downstream) advance(t int64) {
	for d.now < t {
		rate, until := d.rate(d.now)
		end := min(until, t)
		d.backlog = max(d.backlog-rate*float64(end-d.now)/second, 0)
		d.now = end
	}
}

// wait returns the queueing time of a request that arrives now, in seconds.
func (d *downstream) wait() float64 {
	left := d.backlog
	at := d.now
	waited := 0.0
	for left > 0 {
		rate, until := d.rate(at)
		if until == math.MaxInt64 || left <= rate*float64(until-at)/second {
			return waited + left/rate
		}
		left -= rate * float64(until-at) / second
		waited += float64(until-at) / second
		at = until
	}
	return waited
}

// serve accepts a request at t, which a node has held back for some nanoseconds.
func (d *downstream) serve(node int, t, held int64) {
	d.advance(t)
	wait := d.wait()
	if wait > Patience.Seconds() {
		d.errors++
		d.count(answer{latency: ServiceTime.Seconds(), failed: true, node: int32(node)})
		return
	}
	latency := wait + ServiceTime.Seconds() + d.extraLatency(t)
	d.backlog++
	if n := len(d.pending); n > d.head { // responses keep the order of the requests
		latency = max(latency, float64(d.pending[n-1].at-t)/second)
	}
	d.delays.add(latency + float64(held)/second)
	d.pending = append(d.pending, answer{t + int64(latency*second), latency, d.failed(), int32(node)})
}

// tick checks for overload.
func (d *downstream) tick(t int64) {
	d.advance(t)
	rate, _ := d.rate(t)
	d.ticks++
	if d.backlog > rate*d.limit+1e-6 {
		d.overloaded++
	}
}

func (d *downstream) count(a answer) {
	o := &d.outcomes[a.node]
	o.Requests++
	o.LatencySum += a.latency
	if a.failed {
		o.Errors++
	}
}

// report returns what the callers of each node have seen since the last report.
func (d *downstream) report(t int64) []refill.Outcome {
	for d.head < len(d.pending) && d.pending[d.head].at <= t {
		d.count(d.pending[d.head])
		d.head++
	}
	if d.head > 1<<16 {
		d.pending = append(d.pending[:0], d.pending[d.head:]...)
		d.head = 0
	}
	outcomes := d.outcomes
	d.outcomes = make([]refill.Outcome, len(outcomes))
	return outcomes
}

// latencies is a histogram of milliseconds.
type latencies struct {
	n    int64
	sum  float64 // seconds
	bins [4096]int64
}

func (l *latencies) add(seconds float64) {
	l.n++
	l.sum += seconds
	l.bins[min(int(seconds*1000), len(l.bins)-1)]++
}

// mean returns milliseconds.
func (l *latencies) mean() float64 { return ratio(1000*l.sum, float64(l.n)) }

// quantile returns milliseconds, rounded up.
func (l *latencies) quantile(q float64) float64 {
	need := int64(math.Ceil(q * float64(l.n)))
	for i, n := range l.bins {
		if need -= n; need <= 0 && l.n > 0 {
			return float64(i + 1)
		}
	}
	return 0
}
