package scenes

import (
	"fmt"
	"math"
)

// The loads on a service behind a middleware.
const (
	serviceSurge    = "surge"
	lastingOverload = "lasting overload"
	serviceBrownOut = "brown-out"
	flood           = "flood"
	coldStart       = "cold start"

	calm             = "calm"
	slowerDependency = "slower dependency"
	growth           = "growth"

	slowerAfterSurge     = "slower dependency after a surge"
	muchSlowerDependency = "much slower dependency"
	mildOverload         = "mild overload"
	deniedFlood          = "lasting overload beside denied requests"
)

// serviceGroup has loads that share a goal.
type serviceGroup struct {
	name       string
	loads      []string
	overloaded bool
}

var (
	overloadedServices = serviceGroup{"overloaded", []string{serviceSurge, lastingOverload, serviceBrownOut, flood, coldStart}, true}
	healthyServices    = serviceGroup{"healthy", []string{calm, slowerDependency, growth}, false}
	// These two have loads that mislead a learner.
	hardOverloads = serviceGroup{"hard overloaded", []string{mildOverload, deniedFlood}, true}
	hardHealthy   = serviceGroup{"hard healthy", []string{slowerAfterSurge, muchSlowerDependency}, false}
)

// The ways in which a service works on its requests.
const (
	inOrder    = "workers with one queue"
	timeShared = "shared processors"
	unbounded  = "no bottleneck"
)

// The distributions of the work of a request.
const (
	oneRoute    = "one route"
	twoRoutes   = "a cheap and a dear route"
	withExports = "rare exports"
)

// serviceScene is a service whose requests take turns in a pool. It never cancels a request.
type serviceScene struct {
	seed       uint64
	load       string
	overloaded bool

	workers       int
	server, times string
	work, spread  float64 // of a request: the mean in seconds, and the log's deviation
	export        float64 // seconds
	// An answer is timely within the deadline. The pool lets a request wait for a quarter of it.
	deadline float64
	length   float64

	usual, peak float64 // the load, as a part of the capacity
	slowdown    float64 // of a dependency
	ramp        float64 // the part of the scene in which a growing load triples
	unseen      float64 // seconds of overload before a cold start

	requests []serviceRequest
}

type serviceRequest struct {
	at, work float64
	customer int
	// An export has a connection of its own. A denied request ends when it has got its turn, because
	// its customer has exceeded a limit. Neither of them occupies a worker.
	isExport, isDenied bool
	counts             bool
}

const (
	// The customers below quietCustomers share the ordinary load, and one more floods.
	quietCustomers = 10
	// During a flood, these are the loads of the quiet customers and of the flooding one.
	quietLoad, floodLoad = 0.3, 4.0
	// Beside a lasting overload, a customer sends deniedLoad, which its own limit denies.
	deniedLoad = 8.0
)

func (g *serviceGroup) loadOf(seed uint64) string { return g.loads[seed%uint64(len(g.loads))] }

func (g *serviceGroup) draw(seed uint64) *serviceScene {
	d := newDice(seed, 4)
	uniform := func(low, high float64) float64 { return low + (high-low)*d.Float64() }
	s := &serviceScene{
		seed: seed, load: g.loadOf(seed), overloaded: g.overloaded,
		workers: int(math.Round(d.between(2, 200))), server: oneOf(d, inOrder, timeShared), times: oneOf(d, oneRoute, twoRoutes, withExports),
		work: d.between(0.005, 2), spread: oneOf(d, 0.25, 0.5, 0.8),
		usual: uniform(0.3, 0.7), peak: uniform(1.5, 3), slowdown: uniform(2, 4), ramp: oneOf(d, 1e-9, 0.3),
	}
	if !g.overloaded && s.load != slowerAfterSurge && d.chance(1.0/3) {
		s.server = unbounded
	}
	if s.load == muchSlowerDependency {
		s.slowdown *= 2.5
	}
	if s.load == mildOverload {
		s.peak = uniform(1.1, 1.4)
	}
	s.export = s.work * uniform(50, 250)
	s.deadline = s.work * oneOf(d, 5.0, 10, 25)
	if s.times == twoRoutes {
		s.deadline = max(s.deadline, 15*s.work)
	}
	if s.load == coldStart {
		s.unseen = s.work * uniform(0, 5)
	}
	s.length = max(300*s.work, min(120, 6000*s.work/float64(s.workers)))
	s.drawRequests(d)
	return s
}

func (s *serviceScene) String() string {
	return fmt.Sprintf("seed %d: %s; %d %s; %s of %.3f s; deadline %.3f s", s.seed, s.load, s.workers, s.server, s.times, s.work, s.deadline)
}

func (s *serviceScene) maxWait() float64 { return s.deadline / 4 }

// stateAt returns the load as a part of the usual capacity, the factor of the work, and whether requests count.
func (s *serviceScene) stateAt(at float64) (load, slowness float64, counts bool) {
	progress := at / s.length
	slowFrom := func(from float64) float64 {
		if progress > from {
			return s.slowdown
		}
		return 1
	}
	switch s.load {
	case coldStart:
		return s.peak, 1, at >= s.unseen
	case calm:
		return s.usual, 1, true
	case slowerDependency, muchSlowerDependency:
		return s.usual / s.slowdown, slowFrom(1.0 / 3), true
	case growth:
		return s.usual / 3 * (1 + 2*min(max((progress-1.0/3)/s.ramp, 0), 1)), 1, true
	case slowerAfterSurge:
		if progress > 1.0/6 && progress < 1.0/3 {
			return s.peak, 1, false
		}
		return s.usual / s.slowdown, slowFrom(2.0 / 3), progress > 0.5
	}
	// The other overloads begin after a sixth of the scene. Surges and brown-outs come twice.
	phase := math.Mod(progress-1.0/6, 0.5)
	isBetweenIncidents := s.load == serviceSurge && phase > 1.0/6 || s.load == serviceBrownOut && phase > 0.25
	switch {
	case progress < 1.0/6 || isBetweenIncidents:
		return s.usual, 1, false
	case s.load == serviceBrownOut:
		return s.usual, s.peak / s.usual, true
	case s.load == flood:
		return quietLoad + floodLoad, 1, true
	case s.load == deniedFlood:
		return s.peak + deniedLoad, 1, true
	}
	return s.peak, 1, true
}

// drawRequests draws Poisson arrivals. The scene's clock begins with the unseen overload.
func (s *serviceScene) drawRequests(d dice) {
	for at := 0.0; at < s.length; {
		load, slowness, counts := s.stateAt(at)
		r := serviceRequest{at: at, work: slowness * s.work * d.factor(s.spread), customer: d.IntN(quietCustomers), counts: counts}
		if s.times == twoRoutes {
			r.work *= s.routeFactor(d, at)
		}
		if s.times == withExports && d.chance(0.005) {
			r.work = s.export
			r.isExport = true
		}
		r.isDenied = counts && s.load == deniedFlood && d.chance(deniedLoad/load)
		if r.isDenied || counts && s.load == flood && d.chance(floodLoad/load) {
			r.customer = quietCustomers
			r.counts = false
		}
		s.requests = append(s.requests, r)
		at += d.ExpFloat64() * s.work / (load * float64(s.workers))
	}
}

// routeFactor makes some requests ten times as dear as the others. Their part moves between a tenth and
// a fifth. An overloaded service gets at least its load, and a healthy one at most.
func (s *serviceScene) routeFactor(d dice, at float64) float64 {
	dear := 0.1 * float64(1+int(5*at/s.length)%2)
	mean := 2.8
	if s.overloaded {
		mean = 1.9
	}
	if d.chance(dear) {
		return 10 / mean
	}
	return 1 / mean
}
