package scenes

import (
	"math"
	"net/http"
	"slices"
)

// The incidents of an ordinary API.
const (
	noIncident      = "no incident"
	outage          = "outage"
	someFail        = "some calls fail"
	slower          = "slower dependency"
	surge           = "surge"
	brownOut        = "brown-out"
	overloadedStart = "overloaded start"
	spentQuota      = "quota"
	hang            = "hang"
	mostFail        = "most calls fail"
)

var incidents = []string{noIncident, outage, someFail, slower, surge, brownOut, overloadedStart, spentQuota, hang, mostFail}

// The traits of an API and its callers.
const (
	plain          = "plain"
	laggingReports = "lagging reports"
	parallelCalls  = "parallel calls"
	rareLongCalls  = "rare long calls"
	smallService   = "small service"
)

var traits = []string{plain, laggingReports, parallelCalls, rareLongCalls, smallService}

// apiScene is an ordinary HTTP service with workers and one queue. It has one incident, and recovers.
type apiScene struct {
	seed   uint64
	agents int

	capacity        float64 // calls a second
	seconds, spread float64 // of a call: the mean, and the log's deviation
	load            float64 // the usual part of the capacity
	stated, allowed float64 // the configured capacity and queue delay
	timeout         float64 // of the callers, which the service does not notice
	sheds           float64 // the service answers 503 instead of queueing for longer

	incident    string
	from, until float64
	severity    float64 // 0 to 1

	lag float64 // from the end of a report's second to the node's tick
	// Callers send so many calls at once, as a web page does. If that is more than one, a pool also
	// has a quiet customer, whose pages stay within its guarantee.
	together              int
	longPart, longSeconds float64 // of the calls that are downloads, which occupy no worker
}

func drawAPI(seed uint64) *apiScene {
	d := newDice(seed, 0)
	a := &apiScene{
		seed: seed, together: 1, incident: incidents[seed%uint64(len(incidents))],
		capacity: d.between(20, 400), seconds: d.between(0.02, 1), spread: oneOf(d, 0.2, 0.6, 1),
		load: d.between(0.5, 0.8), allowed: oneOf(d, 0.2, 0.5), sheds: oneOf(d, math.Inf(1), math.Inf(1), 0.1, 1),
		from: d.between(60, 90), severity: d.Float64(),
	}
	a.capacity = math.Ceil(a.capacity*a.seconds) / a.seconds
	a.stated = a.capacity * d.between(1.3, 3)
	a.timeout = max(oneOf(d, 2.0, 5, 30), 10*a.seconds)
	a.until = a.from + d.between(40, 120)
	switch a.incident {
	case outage, hang:
		a.until = a.from + d.between(3, 60)
	case overloadedStart:
		a.from = 0
	}
	a.agents = oneOf(d, 1, 1, 4, 16, mostAgents)
	return a
}

// traitOf combines each trait with each incident, in any 50 successive seeds.
func traitOf(seed uint64) string { return traits[seed/uint64(len(incidents))%uint64(len(traits))] }

// with returns the scene with a trait.
func (a *apiScene) with(trait string) *apiScene {
	d := newDice(a.seed, 2)
	b := *a
	switch trait {
	case laggingReports:
		b.lag = d.Float64()
	case parallelCalls:
		b.together = oneOf(d, 3, 5, 8)
	case rareLongCalls:
		b.longPart = d.between(0.001, 0.01)
		b.longSeconds = d.between(5, 30)
	case smallService:
		b.seconds = d.between(0.08, 0.5)
		b.capacity = oneOf(d, 2.0, 3, 4) / b.seconds
		b.stated = a.stated * b.capacity / a.capacity
		b.timeout = oneOf(d, 2.0, 3, 5)
	}
	return &b
}

// has reports whether one of some incidents is under way.
func (a *apiScene) has(now float64, names ...string) bool {
	return now >= a.from && now < a.until && slices.Contains(names, a.incident)
}

// left is the part of the capacity that one of some incidents leaves.
func (a *apiScene) left(now float64, names ...string) float64 {
	if a.has(now, names...) {
		return 0.25 + 0.25*a.severity
	}
	return 1
}

// demand is in calls a second.
func (a *apiScene) demand(now float64) float64 {
	switch {
	case a.has(now, surge, overloadedStart):
		return (1.3 + a.severity) * a.capacity
	case a.has(now, spentQuota):
		return 2 * a.load * a.capacity
	}
	return a.load * a.capacity
}

// failing is the part of the calls that fails under any load.
func (a *apiScene) failing(now float64) float64 {
	switch {
	case a.has(now, outage):
		return 1
	case a.has(now, mostFail):
		return 0.5 + 0.3*a.severity
	case a.has(now, someFail):
		return 0.1 + 0.3*a.severity
	}
	return 0
}

// apiServer is the service in one play.
type apiServer struct {
	*apiScene
	free    []float64 // when each worker is free, in ascending order
	quotaAt float64   // when the quota's bucket of one second is full again
}

type apiCall struct {
	node       int
	work, luck float64
	isQuiet    bool
}

// serve returns the status of a call, which is 0 after a timeout.
func (s *apiServer) serve(now float64, c apiCall) (status int, latency float64) {
	const refusal = 0.003
	begins := max(s.free[0], now)
	switch {
	case s.has(now, hang):
		return 0, s.timeout
	case s.has(now, spentQuota) && s.quotaAt > now+1:
		return http.StatusTooManyRequests, refusal
	case begins-now > s.sheds || c.luck < s.failing(now):
		return http.StatusServiceUnavailable, refusal
	}
	s.quotaAt = max(s.quotaAt, now) + 1/(s.capacity*s.left(now, spentQuota))
	ends := begins + c.work/s.left(begins, brownOut)
	at, _ := slices.BinarySearch(s.free[1:], ends)
	copy(s.free, s.free[1:at+1])
	s.free[at] = ends
	latency = ends - now
	if s.has(now, slower) {
		latency += 0.3 + 0.7*s.severity
	}
	if latency > s.timeout {
		return 0, s.timeout
	}
	return http.StatusOK, latency
}
