package shadow

import (
	"cmp"
	"slices"
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"
)

const (
	// maxLimits have series of their own. Further limits are summed as "other".
	maxLimits = 200
	// maxAgents is the number of pairs of a limit and an agent that are remembered.
	maxAgents = 4096
	// evictionSample is the number of pairs among which the least denied one makes room.
	evictionSample = 8
)

var (
	limitSeries = prometheus.NewDesc("clawd_limiter_shadow_denials_total",
		"Calls that a shadow limit would have denied, by limit.", []string{"tenant", "limit"}, nil)
	agentSeries = prometheus.NewDesc("clawd_limiter_shadow_agent_denials_total",
		"Calls that a shadow limit would have denied, for the agents with the most such calls.", []string{"tenant", "limit", "agent_id"}, nil)
)

type key struct{ tenant, limit, agent string }

// keyOf makes the names valid labels first, because a series must not appear twice.
func keyOf(tenant, limit, agent string) key {
	return key{strings.ToValidUTF8(tenant, "?"), strings.ToValidUTF8(limit, "?"), strings.ToValidUTF8(agent, "?")}
}

type counts map[key]*uint64

// add copies the names of a new key, which may be part of a reused buffer.
func (c counts) add(k key) {
	if n := c[k]; n != nil {
		*n++
		return
	}
	c[key{strings.Clone(k.tenant), strings.Clone(k.limit), strings.Clone(k.agent)}] = new(uint64(1))
}

// evict relies on the random order of a map.
func (c counts) evict() {
	var least key
	seen := 0
	for k, n := range c {
		if seen == 0 || *n < *c[least] {
			least = k
		}
		seen++
		if seen == evictionSample {
			break
		}
	}
	delete(c, least)
}

// Denials has the counts. It is a prometheus.Collector.
type Denials struct {
	named int

	mu               sync.Mutex
	byLimit, byAgent counts
}

// NewDenials returns counts whose metrics name a number of agents.
func NewDenials(named int) *Denials {
	return &Denials{named: max(named, 0), byLimit: make(counts), byAgent: make(counts)}
}

// Add counts one call.
func (d *Denials) Add(tenant, limit, agent string) {
	k := keyOf(tenant, limit, agent)
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.byAgent[k] == nil && len(d.byAgent) >= maxAgents {
		d.byAgent.evict()
	}
	d.byAgent.add(k)
	k.agent = ""
	if d.byLimit[k] == nil && len(d.byLimit) >= maxLimits {
		k = key{tenant: "other", limit: "other"}
	}
	d.byLimit.add(k)
}

// Of returns the calls of an agent that are remembered. There may have been more.
func (d *Denials) Of(tenant, limit, agent string) uint64 {
	d.mu.Lock()
	defer d.mu.Unlock()
	return *cmp.Or(d.byAgent[keyOf(tenant, limit, agent)], new(uint64))
}

// Describe implements prometheus.Collector.
func (*Denials) Describe(ch chan<- *prometheus.Desc) {
	ch <- limitSeries
	ch <- agentSeries
}

// Collect implements prometheus.Collector.
func (d *Denials) Collect(ch chan<- prometheus.Metric) {
	for _, e := range d.ranked(d.byLimit) {
		ch <- prometheus.MustNewConstMetric(limitSeries, prometheus.CounterValue, float64(e.calls), e.tenant, e.limit)
	}
	agents := d.ranked(d.byAgent)
	for _, e := range agents[:min(len(agents), d.named)] {
		ch <- prometheus.MustNewConstMetric(agentSeries, prometheus.CounterValue, float64(e.calls), e.tenant, e.limit, e.agent)
	}
}

type entry struct {
	key
	calls uint64
}

// ranked returns counts in descending order. Ties keep their order, so that series do not flicker.
func (d *Denials) ranked(c counts) []entry {
	d.mu.Lock()
	list := make([]entry, 0, len(c))
	for k, n := range c {
		list = append(list, entry{k, *n})
	}
	d.mu.Unlock()
	slices.SortFunc(list, func(a, b entry) int {
		return cmp.Or(cmp.Compare(b.calls, a.calls), cmp.Compare(a.agent, b.agent), cmp.Compare(a.limit, b.limit), cmp.Compare(a.tenant, b.tenant))
	})
	return list
}
