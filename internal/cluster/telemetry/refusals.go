package telemetry

import (
	"strconv"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/denial"
	"github.com/openclaw/clawd/ratelimit"
)

// RecentRefusals is the time that Refusals.Recent covers.
const RecentRefusals = 5 * time.Minute

// Refusals is the one view of all calls that a node has refused, by cause. Limits count theirs in
// the Recorder, and keys and quotas in the guard. It is a prometheus.Collector.
type Refusals struct {
	Recorder *Recorder
	Guard    *access.Guard

	mu      sync.Mutex
	earlier []map[string]uint64 // the totals at the end of each recent round, the oldest first
}

var (
	refusedCalls = prometheus.NewDesc("clawd_refused_calls_total",
		"Calls that a limit, a key or a quota has refused, on all listeners, by cause.", []string{"cause"}, nil)
	servedAgents = prometheus.NewDesc("clawd_agents_served",
		"Regular agents that this node has served in the last two minutes.", nil, nil)
	lockedOutAgents = prometheus.NewDesc("clawd_agents_locked_out",
		"Regular agents that this node refuses since most of them were refused at once, by a hash of their names.", []string{"group"}, nil)
)

// totals returns the refused calls since the start of the process.
func (r *Refusals) totals() map[string]uint64 {
	byCause := make(map[string]uint64)
	for cause, counter := range r.Recorder.DeniedByCause {
		if counter != nil {
			byCause[denial.Rows[cause].Name] = uint64(valueOf(counter))
		}
	}
	for cause, name := range access.RefusalNames {
		byCause[name] = r.Guard.Refused(access.Refusal(cause))
	}
	// The guard's count replaces the Recorder's, because it also has the requests that reach no limit.
	var byQuotas uint64
	for _, t := range r.Guard.Tenants() {
		for _, quota := range access.QuotaNames() {
			byQuotas += t.Refused(quota)
		}
	}
	byCause[denial.Rows[ratelimit.CauseQuota].Name] = byQuotas
	return byCause
}

// EndRound ends a round of the lockout, and moves the time that Recent covers. Call it once in each LockoutRound.
func (r *Refusals) EndRound() {
	r.Recorder.Lockout.EndRound()
	totals := r.totals()
	r.mu.Lock()
	defer r.mu.Unlock()
	r.earlier = append(r.earlier, totals)
	r.earlier = r.earlier[max(len(r.earlier)-recentRefusalRounds, 0):]
}

const recentRefusalRounds = int(RecentRefusals/LockoutRound) + 1

// Recent returns the causes for which calls were refused within RecentRefusals, with their numbers.
func (r *Refusals) Recent() map[string]uint64 {
	recent := r.totals()
	r.mu.Lock()
	defer r.mu.Unlock()
	for cause := range recent {
		if len(r.earlier) == recentRefusalRounds {
			recent[cause] -= min(r.earlier[0][cause], recent[cause]) // A deleted tenant takes its counts with it.
		}
		if recent[cause] == 0 {
			delete(recent, cause)
		}
	}
	return recent
}

// Describe implements prometheus.Collector.
func (r *Refusals) Describe(ch chan<- *prometheus.Desc) {
	ch <- refusedCalls
	ch <- servedAgents
	ch <- lockedOutAgents
}

// Collect implements prometheus.Collector. A group without a locked-out agent has no series, except
// the first one, so that the metric always exists.
func (r *Refusals) Collect(ch chan<- prometheus.Metric) {
	for cause, count := range r.totals() {
		ch <- prometheus.MustNewConstMetric(refusedCalls, prometheus.CounterValue, float64(count), cause)
	}
	state := r.Recorder.Lockout.State()
	ch <- prometheus.MustNewConstMetric(servedAgents, prometheus.GaugeValue, float64(state.Served))
	for group, count := range state.ByGroup {
		if count > 0 || group == 0 {
			ch <- prometheus.MustNewConstMetric(lockedOutAgents, prometheus.GaugeValue, float64(count), strconv.Itoa(group))
		}
	}
}
