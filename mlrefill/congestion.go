package mlrefill

import "math"

// congestion is a sequence of windows in which requests fail or wait too long.
//
// Lowering Ĝ must help: the queue must drain at the rate of completions, and errors must
// decrease. When two cuts in a row do not help, the request rate is not the cause and
// throttling cannot cure it: the downstream has become slower at the same capacity, or fails
// for reasons of its own. Its latency and errors then become the new baseline.
type congestion struct {
	active       bool
	rate         float64 // Ĝ before it
	overloaded   bool    // at its start, admissions exceeded completions by more than chance
	windows      int
	seconds      float64
	completed    float64
	maxCompleted float64 // highest completion rate after the first cut
	cut          cut     // the last one
	uselessCuts  int     // in a row
}

// cut records the state when Ĝ was lowered.
type cut struct {
	failing           bool // because of errors, not of the queue
	delay, errorShare float64
	completed         float64 // a second
	queued            float64 // requests still in the queue of that time, estimated
	age               float64 // seconds since the cut
}

// window is a Report as rates and fractions.
type window struct {
	seconds, completed         float64
	admitted                   float64 // admission rate at the time the requests completed now were admitted
	delay, latency, errorShare float64
	allowed                    float64 // a longer delay is congestion
}

const (
	maxUselessCuts = 2    // in a row
	errorsHelped   = 0.7  // of the errors at the cut: fewer than that are an improvement
	delayError     = 0.25 // of the delay at the cut: tolerance of the expected delay
	fallenCapacity = 0.9  // of the admission rate: fewer completions mean that the capacity fell
	outageShare    = 0.5  // fraction of errors that never becomes the baseline
	exceedsFactor  = 1.05 // completions above this multiple of a presumed capacity disprove it
	hiccupMemory   = 60   // seconds without congestion after which a hiccup is forgotten
	sameRate       = 0.03 // relative difference up to which two queues show the same capacity
	noiseCount     = 3    // this many congestions in a row, each under a lower load, count as noise
	lowerLoad      = 0.97 // a load is lower if it is below this fraction of the earlier one
	noiseHalfLife  = 60   // seconds
	hiccupWindow   = 3    // seconds after an undone cut in which more completions prove a hiccup
	hiccupPart     = 0.5  // this fraction of the delay of a proven hiccup counts as noise
	brownOutPart   = 0.8  // of the peak throughput: a congested service that completes less has lost capacity
	queueWindows   = 4    // a queue outlasts so many windows, whereas a long call delays only one
)

// deviation returns the standard deviation of a rate of random events over the window.
func (w *window) deviation(rate float64) float64 { return math.Sqrt(rate / w.seconds) }

// observable reports whether the requests completing now were admitted after the cut.
func (k *cut) observable(w *window) bool { return k.age-w.seconds >= w.latency }

// helped reports whether errors or queue delay decreased as expected after the cut.
func (k *cut) helped(w *window) bool {
	if k.failing {
		return w.errorShare < errorsHelped*k.errorShare
	}
	return k.completed > 0 && w.delay <= k.queued/k.completed+w.allowed+delayError*k.delay
}

// capacityFell reports whether the downstream completes less than at the cut, although as much
// was admitted.
func (k *cut) capacityFell(w *window) bool {
	return !k.failing && w.completed < fallenCapacity*min(w.admitted, k.completed)
}

// onCongestion lowers Ĝ to part of the completion rate, unless the delay is noise or earlier
// cuts did not help.
func (c *Capacity) onCongestion(w *window, failing bool, part, hold float64) {
	g := &c.congestion
	k := &g.cut
	k.age += w.seconds
	k.queued = max(k.queued+(w.admitted-k.completed)*w.seconds, 0)
	switch {
	case !g.active && c.declining.observe(w, c.rate):
		c.noise += w.delay
		c.rate = max(c.rate, min(c.declining.rate, c.limit))
		c.undoneCuts++
		w.delay = 0
		return
	case !g.active:
		*g = congestion{active: true, rate: c.rate, overloaded: w.admitted > w.completed+2*w.deviation(w.completed)}
		c.cuts++
		c.lowerEstimate(w, failing, part)
	case !k.observable(w):
	case k.capacityFell(w):
		c.lowerEstimate(w, failing, part)
	case !k.helped(w):
		if g.uselessCuts++; g.uselessCuts >= maxUselessCuts && w.errorShare < outageShare {
			c.acceptAsBaseline(w)
			return
		}
		c.lowerEstimate(w, failing, part)
	}
	g.windows++
	g.seconds += w.seconds
	g.completed += w.completed * w.seconds
	if k.age > 0 {
		g.maxCompleted = max(g.maxCompleted, w.completed)
	}
	c.holdoff = max(c.holdoff, hold)
	c.calm = 0
	c.growth = 0
}

// lowerEstimate sets Ĝ slightly below the completion rate. While a queue persists, the
// completion rate is the capacity, and the difference drains the queue.
func (c *Capacity) lowerEstimate(w *window, failing bool, part float64) {
	floor := minPart * c.limit
	c.ceiling = max(shortQueueCut*w.completed, floor)
	c.rate = max(min(c.rate, part*w.completed), floor)
	c.congestion.cut = cut{failing: failing, delay: w.delay, errorShare: w.errorShare, completed: w.completed, queued: w.delay * w.completed}
}

// rejectionCut is the part of the estimate that remains after a window with a rejection.
const rejectionCut = 0.8

// Reject lowers Ĝ because the downstream has said that it gets too much. Unlike latency and other
// errors, that is never noise, so the cut is not undone.
func (c *Capacity) Reject() {
	c.rejecting = true
	c.ceiling = c.rate
	c.rate = max(rejectionCut*c.rate, minPart*c.limit)
	c.holdoff = max(c.holdoff, longQueueHoldoff)
	c.calm = 0
	c.growth = 0
	c.cuts++
}

// acceptAsBaseline makes the latency and errors of a window the new baseline and undoes the
// cuts.
func (c *Capacity) acceptAsBaseline(w *window) {
	c.latency.reset(w.latency)
	c.probe.baseline = w.latency
	c.errors.reset(w.errorShare)
	c.rate = min(max(c.congestion.rate, c.rate, c.slowness.busiest.completed), c.limit)
	c.slowness = slowness{}
	c.holdoff = 0
	c.ceiling = 0
	c.growth = 0
	c.congestion = congestion{}
	c.undoneCuts++
	w.delay = 0
}

// onRelief ends a congestion. The first one is taken for a hiccup, and Ĝ returns to its old
// value. If congestion returns before the downstream has completed more than at the cut, it was
// a real queue, and Ĝ becomes the completion rate.
func (c *Capacity) onRelief(w *window) {
	proof := exceedsFactor * c.hiccupRate
	if c.hiccupQueued { // One lucky second must not outweigh the signs of a queue.
		proof += 3 * w.deviation(c.hiccupRate)
	}
	if w.completed > proof {
		c.learnHiccup()
		c.hiccupRate = 0
	}
	g := &c.congestion
	if !g.active {
		return
	}
	if c.hiccupRate == 0 && !(math.Abs(g.cut.completed-c.queuedRate) <= sameRate*c.queuedRate) {
		c.rate = min(g.rate, c.limit)
		c.holdoff = 0
		c.ceiling = 0
		c.hiccupRate = g.cut.completed
		c.hiccupDelay = g.cut.delay
		// A service in a brown-out may recover at any time, so any sign of that counts.
		isBrownOut := g.completed/g.seconds < brownOutPart*c.throughput.peak
		c.hiccupQueued = g.overloaded && g.windows >= queueWindows && !isBrownOut
	} else {
		g.seconds += w.seconds
		g.completed += w.completed * w.seconds
		c.queuedRate = g.completed / g.seconds
		c.rate = max(c.rate, min(max(c.queuedRate, g.maxCompleted, w.completed), g.rate, c.limit))
	}
	*g = congestion{}
}

// learnHiccup raises the expected noise when a cut was undone and the downstream then completed
// more than at the cut: the delay was no queue, and similar delays will occur again. A real
// queue never has this effect, because its downstream already completes as much as it can.
func (c *Capacity) learnHiccup() {
	if c.hiccupRate > 0 && c.calm <= hiccupWindow {
		c.noise += hiccupPart * c.hiccupDelay
	}
}

// decliningLoad counts successive congestions that each begin under lower load than the one
// before. Delays that come and go while the load decreases are noise and no queue, provided
// that the downstream completed more than the present load in the meantime. Without this
// condition, cuts themselves would look like noise: each lowers the load, down to the real
// capacity.
type decliningLoad struct {
	admitted float64 // a second, when the last congestion began
	rate     float64 // Ĝ when the first began
	best     float64 // highest completion rate since
	count    int
}

// observe records the start of a congestion and reports whether it is noise.
func (d *decliningLoad) observe(w *window, rate float64) (noise bool) {
	if w.admitted >= lowerLoad*d.admitted {
		*d = decliningLoad{rate: rate}
	}
	d.admitted = w.admitted
	d.count++
	if d.count <= noiseCount || max(w.admitted, w.completed) >= lowerLoad*d.best {
		return false
	}
	d.count = 0
	return true
}

// throughput follows the completions a second.
type throughput struct {
	mean float64 // of the last seconds
	peak float64 // of mean, in the last minutes
}

func (t *throughput) observe(w *window) {
	const meanHalfLife, peakHalfLife = 5, 600 // seconds
	t.mean += (w.completed - t.mean) * (1 - math.Exp2(-w.seconds/meanHalfLife))
	t.peak = max(t.peak*math.Exp2(-w.seconds/peakHalfLife), t.mean)
}

// admissions holds the admission rates of the last steps.
type admissions struct {
	steps [32]struct{ rate, seconds float64 }
	next  int
}

func (a *admissions) add(rate, seconds float64) {
	a.steps[a.next%len(a.steps)] = struct{ rate, seconds float64 }{rate, seconds}
	a.next++
}

// meanRate returns the mean admission rate over a window of the given length that ended ago
// seconds before now. If that window is no longer covered, it returns fallback.
func (a *admissions) meanRate(ago, seconds, fallback float64) float64 {
	sum, covered := 0.0, 0.0
	for i := range min(a.next, len(a.steps)) {
		s := a.steps[(a.next-1-i)%len(a.steps)]
		from := max(ago, 0) // offset from the end of this step
		part := clamp(s.seconds-from, 0, seconds-covered)
		sum += part * s.rate
		covered += part
		ago -= s.seconds
		if covered >= seconds {
			break
		}
	}
	if covered == 0 {
		return fallback
	}
	return sum / covered
}
