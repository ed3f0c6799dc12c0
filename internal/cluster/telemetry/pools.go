package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/internal/core/refill"
)

// poolCollector exports pools and adaptive rates as of the scrape. Pools are labels,
// since operators create them and at most maxPoolSeries are exported. Agents are not:
// GET /v1/pools/{name}?top=50 lists them.
type poolCollector struct {
	state  *State
	gauges []poolNumber
	counts []poolNumber

	throttled, fallbacks, agents, expired, jumps *prometheus.Desc
}

// poolNumber is a metric of each pool.
type poolNumber struct {
	desc  *prometheus.Desc
	value func(*refill.PoolView) float64
}

// maxPoolSeries limits the pools that are exported.
const maxPoolSeries = 200

var poolLabels = []string{"tenant", "pool"}

func poolSeries(name, help string, value func(*refill.PoolView) float64) poolNumber {
	return poolNumber{prometheus.NewDesc("clawd_refill_pool_"+name, help, poolLabels, nil), value}
}

func newPoolCollector(s *State) *poolCollector {
	return &poolCollector{
		state: s,
		gauges: []poolNumber{
			poolSeries("forecast_tokens", "Forecast for the current second.", func(v *refill.PoolView) float64 { return v.Forecast.Mean }),
			poolSeries("bound_tokens", "95 % bound of the forecast for the current second.", func(v *refill.PoolView) float64 {
				return v.Forecast.Bound
			}),
			poolSeries("window_forecast_tokens", "Forecast for the current 30 s, in tokens per second.", func(v *refill.PoolView) float64 {
				return v.Forecast.Window
			}),
			poolSeries("window_bound_tokens", "95 % bound of the forecast for the current 30 s in tokens per second, for autoscalers.",
				func(v *refill.PoolView) float64 { return v.WindowBound }),
			poolSeries("coverage_ratio", "Fraction of seconds within the 95 % bound.", func(v *refill.PoolView) float64 {
				return v.Trust.Coverage()
			}),
			poolSeries("skill_ratio", "Skill of the forecast: 0 equals a slow average, 1 is perfect.", func(v *refill.PoolView) float64 {
				return v.Trust.Skill()
			}),
			poolSeries("confidence_ratio", "Confidence in the forecast.", func(v *refill.PoolView) float64 { return v.Trust.Confidence() }),
			poolSeries("fallback", "1 while forecasts are not in use.", func(v *refill.PoolView) float64 { return oneIf(!v.Plan.Trusted) }),
			poolSeries("capacity_estimate_tokens", "Capacity estimate of this node, in tokens per second.", func(v *refill.PoolView) float64 {
				return v.Estimate
			}),
			poolSeries("capacity_agreed_tokens", "Capacity estimate in use: the minimum of all nodes.", func(v *refill.PoolView) float64 {
				return v.Agreed
			}),
			poolSeries("part_tokens", "Share of this node, in tokens per second.", func(v *refill.PoolView) float64 { return v.Part }),
			poolSeries("level_tokens", "Tokens in this node's bucket of the pool.", func(v *refill.PoolView) float64 { return v.Level }),
			poolSeries("refill_tokens", "Sum of the planned rates of the active agents.", func(v *refill.PoolView) float64 { return v.Plan.Refill }),
			poolSeries("guarantee_ratio", "Fraction of the guarantees that the capacity covers.", func(v *refill.PoolView) float64 {
				return v.Scale
			}),
			poolSeries("queue_delay_seconds", "Last reported queue delay of the downstream.", func(v *refill.PoolView) float64 { return v.Delay }),
			poolSeries("agents", "Active agents.", func(v *refill.PoolView) float64 { return float64(v.Plan.Agents) }),
		},
		counts: []poolNumber{
			poolSeries("offered_tokens_total", "Demand in tokens; retries of denied requests count once.", func(v *refill.PoolView) float64 {
				return v.Totals.Offered
			}),
			poolSeries("admitted_tokens_total", "Tokens admitted.", func(v *refill.PoolView) float64 { return v.Totals.Admitted }),
			poolSeries("borrowed_tokens_total", "Tokens admitted beyond guarantees.", func(v *refill.PoolView) float64 { return v.Totals.Borrowed }),
			poolSeries("capacity_cuts_total", "Reductions of the capacity estimate.", func(v *refill.PoolView) float64 { return float64(v.Cuts) }),
			poolSeries("capacity_cuts_undone_total", "Reductions that were undone because they had no effect.", func(v *refill.PoolView) float64 {
				return float64(v.Undone)
			}),
			poolSeries("received_tokens_total", "Tokens that other nodes transferred on demand.", func(v *refill.PoolView) float64 {
				return v.Transfers.Received
			}),
			poolSeries("questions_total", "Questions to other nodes for tokens.", func(v *refill.PoolView) float64 {
				return float64(v.Transfers.Answered + v.Transfers.Failed)
			}),
			poolSeries("questions_failed_total", "Questions for tokens without an answer in time.", func(v *refill.PoolView) float64 {
				return float64(v.Transfers.Failed)
			}),
			poolSeries("feedback_refused_total", "Rejected reports with impossible values.", func(v *refill.PoolView) float64 {
				return float64(v.Refused)
			}),
		},
		throttled: prometheus.NewDesc("clawd_refill_pool_throttled_total",
			"Denied requests: unavoidable (pool empty), avoidable (tokens kept for guarantees), ceiling (limit of the agent).",
			append([]string{"kind"}, poolLabels...), nil),
		fallbacks: prometheus.NewDesc("clawd_refill_pool_fallbacks_total", "Number of fallbacks.", append([]string{"reason"}, poolLabels...),
			nil),
		agents: prometheus.NewDesc("clawd_refill_adaptive_agents", "Active agents with an adaptive rate and no pool, by source of the rate.",
			[]string{"rate"}, nil),
		expired: prometheus.NewDesc("clawd_refill_decisions_expired_total", "Rates of another node that expired without an update.", nil, nil),
		jumps:   prometheus.NewDesc("clawd_refill_late_plans_total", "Plans delayed by a paused process or a changed clock.", nil, nil),
	}
}

// Describe implements prometheus.Collector.
func (c *poolCollector) Describe(ch chan<- *prometheus.Desc) {
	for _, list := range [][]poolNumber{c.gauges, c.counts} {
		for _, x := range list {
			ch <- x.desc
		}
	}
	for _, d := range []*prometheus.Desc{c.throttled, c.fallbacks, c.agents, c.expired, c.jumps} {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *poolCollector) Collect(ch chan<- prometheus.Metric) {
	now := c.state.Now().Mono
	pools := c.state.Refill.Pools()
	for _, p := range pools[:min(len(pools), maxPoolSeries)] {
		v := p.View(now)
		labels := []string{nameLabel(p.Tenant()), nameLabel(p.Name())}
		for _, x := range c.gauges {
			ch <- prometheus.MustNewConstMetric(x.desc, prometheus.GaugeValue, x.value(&v), labels...)
		}
		for _, x := range c.counts {
			ch <- prometheus.MustNewConstMetric(x.desc, prometheus.CounterValue, x.value(&v), labels...)
		}
		for kind, n := range map[string]uint64{
			"unavoidable": v.Totals.Unavoidable, "avoidable": v.Totals.Avoidable, "ceiling": v.Totals.Ceiling,
		} {
			ch <- prometheus.MustNewConstMetric(c.throttled, prometheus.CounterValue, float64(n), append([]string{kind}, labels...)...)
		}
		for _, why := range refill.Reasons() {
			ch <- prometheus.MustNewConstMetric(c.fallbacks, prometheus.CounterValue, float64(v.Totals.Fallbacks[why]),
				append([]string{why.String()}, labels...)...)
		}
	}
	l := c.state.Refill.Loose()
	for rate, n := range map[string]int{
		"raised": l.Raised, "lowered": l.Lowered, "static": l.Agents - l.Raised - l.Lowered, "fallback": l.Fallback,
	} {
		ch <- prometheus.MustNewConstMetric(c.agents, prometheus.GaugeValue, float64(n), rate)
	}
	ch <- prometheus.MustNewConstMetric(c.expired, prometheus.CounterValue, float64(l.Expired))
	ch <- prometheus.MustNewConstMetric(c.jumps, prometheus.CounterValue, float64(c.state.Refill.Ticks().Jumps))
}
