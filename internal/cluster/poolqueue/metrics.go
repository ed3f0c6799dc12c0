package poolqueue

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/waiting"
)

// Collector exports the queues that a function returns. Only the deciding node exports a queue.
type Collector func() map[Pool]wire.PoolQueue

type sample struct {
	name, help string
	kind       prometheus.ValueType
	value      float64
}

func samplesOf(q *wire.PoolQueue) []sample {
	const gauge, counter = prometheus.GaugeValue, prometheus.CounterValue
	return []sample{
		{"slots", "Calls that the upstream works on at once; 0 if it has shown no limit.", gauge, float64(q.Slots)},
		{"limits_nothing", "1 if the pool gets requests of middlewares, and neither states nor learns a capacity.", gauge, oneIf(q.LimitsNothing)},
		{"quota_tokens", "Tokens a minute that the upstream allows; 0 if it has shown no limit.", gauge, q.TokensPerMinute},
		{"running_calls", "Calls that are open at the upstream.", gauge, float64(q.Running)},
		{"waiting_calls", "Calls that wait for their turn.", gauge, float64(q.Waiting)},
		{"longest_wait_seconds", "How long the oldest waiting call has waited.", gauge, float64(q.LongestWaitMS) / 1000},
		{"started_calls_total", "Calls that have started at the upstream.", counter, float64(q.Started)},
		{"waited_seconds_total", "Time for which those calls have waited.", counter, q.WaitedSeconds},
		{"refused_calls_total", "Calls that could not start in time, or found the queue full.", counter, float64(q.Refused)},
		{"rejected_calls_total", "Calls that the upstream has answered with 429 or 503.", counter, float64(q.Rejected)},
	}
}

func oneIf(holds bool) float64 {
	if holds {
		return 1
	}
	return 0
}

var reasonDesc = prometheus.NewDesc("clawd_refill_queue_slots_reason",
	"1 for the reason for which the learned slots of middlewares have last changed; all are 0 if the pool does not learn them.",
	[]string{"tenant", "pool", "reason"}, nil)

func (s *sample) desc() *prometheus.Desc {
	return prometheus.NewDesc("clawd_refill_queue_"+s.name, s.help, []string{"tenant", "pool"}, nil)
}

// Describe implements prometheus.Collector.
func (Collector) Describe(out chan<- *prometheus.Desc) {
	for _, s := range samplesOf(new(wire.PoolQueue)) {
		out <- s.desc()
	}
	out <- reasonDesc
}

// Collect implements prometheus.Collector.
func (c Collector) Collect(out chan<- prometheus.Metric) {
	for pool, q := range c() {
		for _, s := range samplesOf(&q) {
			out <- prometheus.MustNewConstMetric(s.desc(), s.kind, s.value, pool.Tenant, pool.Name)
		}
		for reason := range waiting.SlotReasons {
			applies := q.LearnedSlots != nil && q.LearnedSlots.Reason == string(reason)
			out <- prometheus.MustNewConstMetric(reasonDesc, prometheus.GaugeValue, oneIf(applies), pool.Tenant, pool.Name, string(reason))
		}
	}
}
