package node

import (
	"context"
	"net/http"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/flush"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/cluster/poolqueue"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/platform/memlimit"
)

// metrics are the series about the process and its exchange with other nodes.
type metrics struct {
	*peering.Metrics
	flushes *flush.Metrics

	diskFree, diskTotal prometheus.Gauge

	clockError prometheus.Gauge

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

		clockError: r.Gauge("clawd_clock_error_seconds", "Wall clock minus the time of the cluster; 0 while the node trusts its wall clock."),

		planSeconds: r.Histogram("clawd_refill_plan_duration_seconds", "Time to plan all pools and adaptive rates.",
			.0001, .00025, .0005, .001, .0025, .005, .01, .025, .05, .1, .25, .5, 1),
		planErrors: r.Counter("clawd_refill_publish_errors_total", "Plans that could not be sent to the other nodes."),

		refused: refusedConnections(r),
	}
}

// exportState registers the metrics that read the replica.
func (n *Node) exportState() error {
	n.state = &telemetry.State{
		Recorder: n.telemetry, Now: n.now, Replica: n.replica, Store: n.store, Refill: n.refill, Guard: n.guard, Health: n.health,
		Latency: n.latency, OfEdges: n.home.Counts,
		Down:  n.clusterHealth.Down,
		Peers: func() (alive, silent int) { return n.peers.Count() }, QuotaUse: n.quotaUsed, PushedBytes: n.metrics.PushBytes,
		PulledBytes: n.metrics.PullBytes, Delays: n.peerDelays,
	}
	if n.sidecar != nil {
		n.state.Sidecar = n.sidecar.Pulse
	}
	return n.state.Register(n.registry, n.options.TopAgents)
}

// peerDelays returns how long the changes of this node take to reach each ready peer.
func (n *Node) peerDelays() map[crdt.Origin]time.Duration {
	delays := make(map[crdt.Origin]time.Duration)
	if n.started() != nil {
		return delays
	}
	for _, link := range n.peers.Links() {
		if delay, known := link.ReadyDelay(); known {
			delays[link.Run] = delay
		}
	}
	return delays
}

// tenantMetrics has no levels on an edge node, and while a node starts.
func (n *Node) tenantMetrics(t *access.Tenant) http.Handler {
	if n.started() != nil || n.state == nil {
		return n.telemetry.TenantMetrics(t, n.quotaUsed)
	}
	return n.telemetry.TenantMetrics(t, n.quotaUsed, n.state.TenantLevels(t.Name(), n.options.TopAgents))
}

// Pulses implements api.Cluster.
func (p *public) Pulses(ctx context.Context, after uint64, all bool) (string, []wire.Pulse, <-chan struct{}) {
	if all {
		p.n.statistics.Watch(ctx)
	}
	list, next := p.n.telemetry.Activity.Since(after)
	if all {
		list = p.n.statistics.AddTo(p.n.id.name, list, p.n.peers.Names())
	}
	return p.n.id.name, list, next
}

// followWaiting reports how many calls wait for tokens, and ends them when the node stops, because the listener waits for them.
func (n *Node) followWaiting() {
	n.registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{
			Name: "clawd_limiter_waiting_calls", Help: "Calls that wait for tokens.",
		}, func() float64 { now, _ := n.process.WaitingCalls(); return float64(now) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{
			Name: "clawd_limiter_waiting_refused_total", Help: "Calls that were decided at once because too many others waited.",
		}, func() float64 { _, refused := n.process.WaitingCalls(); return float64(refused) }),
		poolqueue.Collector(n.keptQueues),
	)
	n.group.Go("waiting calls", func(ctx context.Context) error {
		select {
		case <-n.health.Draining():
			n.process.EndWaiting()
		case <-ctx.Done():
		}
		return nil
	})
}
