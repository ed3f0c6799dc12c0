package node

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/node/flush"
	"github.com/openclaw/clawd/node/memlimit"
	"github.com/openclaw/clawd/node/peering"
	"github.com/openclaw/clawd/node/telemetry"
)

// metrics are the series about the process and its exchange with other nodes.
type metrics struct {
	*peering.Metrics
	flushes *flush.Metrics

	diskFree, diskTotal prometheus.Gauge

	planSeconds prometheus.Histogram
	planErrors  prometheus.Counter

	refused *prometheus.CounterVec // connections, by listener and bound
}

func newMetrics(r *telemetry.Registry) *metrics {
	r.Gauge("clawd_memory_limit_bytes", "Memory limit of the control group, or else memory of the machine; 0 if unknown.").
		Set(float64(memlimit.Bytes()))
	return &metrics{
		Metrics: peering.NewMetrics(r),
		flushes: flush.NewMetrics(r),

		diskFree:  r.Gauge("clawd_disk_free_bytes", "Free space on the disk of the data directory."),
		diskTotal: r.Gauge("clawd_disk_size_bytes", "Size of the disk of the data directory."),

		planSeconds: r.Histogram("clawd_refill_plan_duration_seconds", "Time to plan all pools and adaptive rates.",
			.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1),
		planErrors: r.Counter("clawd_refill_publish_errors_total", "Plans that could not be sent to the other nodes."),

		refused: refusedConnections(r),
	}
}
