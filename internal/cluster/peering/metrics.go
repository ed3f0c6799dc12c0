package peering

import (
	"errors"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

// Metrics are the series about the exchange with other nodes.
type Metrics struct {
	PushBytes, pushErrors, pushDropped, pushGaps prometheus.Counter
	pulls, pullErrors, PullBytes                 prometheus.Counter
	Gaps                                         prometheus.Counter
	Rejects                                      *prometheus.CounterVec
	Audits, AuditErrors, AuditRepaired           prometheus.Counter
	peersAlive                                   prometheus.Gauge
	rightsAsked                                  *prometheus.CounterVec
	rightsSeconds                                prometheus.Histogram
	memberEvents, snapshotBytes                  prometheus.Counter
}

// The reasons for which a message of a peer is refused.
var rejectReasons = []struct {
	name string
	err  error
}{
	{"malformed", antientropy.ErrMalformed},
	{"foreign_cluster", antientropy.ErrForeignCluster},
	{"foreign_origin", antientropy.ErrForeignOrigin},
	{"own_origin", antientropy.ErrOwnOrigin},
	{"forgotten", antientropy.ErrForgotten},
	{"outlived", antientropy.ErrCollected},
	{"not_signed", ErrNotSigned},
	{"too_fast", errPushedTooFast},
	{"too_many_runs", antientropy.ErrTooManyRuns},
}

const RejectOther = "other"

// NewMetrics creates and registers the series.
func NewMetrics(r *telemetry.Registry) *Metrics {
	reasons := []string{RejectOther}
	for _, r := range rejectReasons {
		reasons = append(reasons, r.name)
	}
	return &Metrics{
		PushBytes:   r.Counter("clawd_push_bytes_total", "Bytes pushed to peers."),
		pushErrors:  r.Counter("clawd_push_errors_total", "Pushes that failed; the peer pulls what it lacks."),
		pushDropped: r.Counter("clawd_push_dropped_total", "Pushes dropped because a queue was full or its peer failed."),
		pushGaps:    r.Counter("clawd_push_gaps_total", "Pushes that a peer rejected because earlier rows were missing."),
		pulls:       r.Counter("clawd_pull_rounds_total", "Pull rounds."),
		pullErrors:  r.Counter("clawd_pull_errors_total", "Pull rounds that failed."),
		PullBytes:   r.Counter("clawd_pull_bytes_total", "Bytes received by pulls."),
		Gaps:        r.Counter("clawd_merge_gaps_total", "Pushed pages rejected because earlier rows are missing."),
		Rejects:     r.Counters("clawd_merge_rejected_total", "Rejected messages of peers, by reason.", "reason", reasons...),
		Audits:      r.Counter("clawd_audit_rounds_total", "Completed consistency checks."),
		AuditErrors: r.Counter("clawd_audit_errors_total", "Consistency checks that failed."),
		AuditRepaired: r.Counter("clawd_audit_repaired_rows_total",
			"Rows that a consistency check found missing and repaired. Must stay 0."),
		peersAlive: r.Gauge("clawd_peers_alive", "Reachable members, without this node."),
		rightsAsked: r.Counters("clawd_rights_asked_total", "Questions to other nodes for rights to strict limits, by answer.", "answer",
			"given", "empty", "failed"),
		rightsSeconds: r.Histogram("clawd_rights_wait_seconds", "Time for which a request waited for rights of other nodes.", .001, .002, .005,
			.01, .025, .05, .1, .25),
		snapshotBytes: r.Counter("clawd_snapshot_bytes_total", "Bytes of the snapshot that an empty node loaded."),
		memberEvents:  r.Counter("clawd_member_changes_total", "Changes of the member list."),
	}
}

// rejected counts a refused message.
func (m *Metrics) rejected(err error) {
	for _, r := range rejectReasons {
		if errors.Is(err, r.err) {
			m.Rejects.WithLabelValues(r.name).Inc()
			return
		}
	}
	m.Rejects.WithLabelValues(RejectOther).Inc()
}
