package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/ratelimit"
)

// levels exports what is left in the buckets of the agents that usedTokens names.
type levels struct {
	state *State
	named int
	desc  *prometheus.Desc
}

func newLevels(s *State, named int) *levels {
	return &levels{state: s, named: named, desc: prometheus.NewDesc(
		"clawd_limiter_level",
		"What is left of the tightest limit of this node's busiest agents, in the unit of that limit.",
		[]string{"agent_id", "unit"}, nil)}
}

// Describe implements prometheus.Collector.
func (c *levels) Describe(ch chan<- *prometheus.Desc) { ch <- c.desc }

// Collect implements prometheus.Collector.
func (c *levels) Collect(ch chan<- prometheus.Metric) {
	now := c.state.Now()
	for _, a := range c.state.Recorder.TopAgents.Best(c.named) {
		view, err := c.state.Replica.Buckets.Explain(now, &ratelimit.Request{Tenant: a.Tenant, Agent: a.Name})
		if err != nil {
			continue // The level is unknown, and the other metrics report the failing store.
		}
		level, _ := view.Standing()
		unit := view.Level().Unit.String()
		ch <- prometheus.MustNewConstMetric(c.desc, prometheus.GaugeValue, float64(level)/ratelimit.Token, a.label(), unit)
	}
}
