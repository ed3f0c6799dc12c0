package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/ratelimit"
)

// levels exports what is left in the buckets of the agents that usedTokens names.
type levels struct {
	state   *State
	busiest func() []RankedAgent
	label   func(RankedAgent) string
	desc    *prometheus.Desc
}

func newLevels(s *State, named int) *levels {
	busiest := func() []RankedAgent { return s.Recorder.TopAgents.Best(named) }
	return &levels{state: s, busiest: busiest, label: func(a RankedAgent) string { return a.label() }, desc: prometheus.NewDesc(
		"clawd_limiter_level",
		"What is left of the tightest limit of this node's busiest agents, in the unit of that limit.",
		[]string{"agent_id", "unit"}, nil)}
}

// TenantLevels exports the levels of one tenant's busiest agents.
func (s *State) TenantLevels(tenant string, named int) prometheus.Collector {
	c := newLevels(s, named)
	c.busiest = func() []RankedAgent { return s.Recorder.TopAgents.BestOf(tenant, named) }
	c.label = func(a RankedAgent) string { return nameLabel(a.Name) }
	return c
}

// Describe implements prometheus.Collector.
func (c *levels) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

// Collect implements prometheus.Collector.
func (c *levels) Collect(ch chan<- prometheus.Metric) {
	now := c.state.Now()
	for _, a := range c.busiest() {
		view, err := c.state.Replica.Buckets.Explain(now, &ratelimit.Request{Tenant: a.Tenant, Agent: a.Name})
		if err != nil {
			continue // The level is unknown, and the other metrics report the failing store.
		}
		level, _ := view.Standing()
		unit := view.Level().Unit.String()
		ch <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, float64(level)/ratelimit.Token, c.label(a), unit)
	}
}
