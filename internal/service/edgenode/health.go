package edgenode

import (
	"cmp"
	"errors"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/platform/report"
)

// assess updates the health of the node and informs the guard.
func (e *Role) assess() {
	s := e.State.Status()
	now, grace := e.Now().Mono, e.Grace
	problem := s.Problem
	if err := e.searchErr.Load(); problem != nil && err != nil {
		problem = errors.Join(problem, *err)
	}
	e.Guard.Doubt(e.StrictAuth && (now-s.Answered > edge.MaxSilence.Nanoseconds() || s.Condition&edge.Minority != 0))
	for _, t := range e.Guard.Tenants() {
		t.Share(s.Edges)
	}
	text := func(applies bool, text string) string {
		if applies {
			return text
		}
		return ""
	}
	e.Health.Degrade(health.ReasonDefaults,
		text(s.OtherDefaults, "the full nodes have another default policy, so this edge node forwards all calls: set the same one"))
	e.Health.Degrade(health.ReasonMembers, cmp.Or(
		text(s.Full, "this edge node has no room for its buckets and forwards all calls: raise hot-agents"),
		text(s.Condition&edge.Crowded != 0, "the home has no room for its notices, so this edge node forwards all calls: raise its hot-agents"),
		text(s.Condition&edge.Minority != 0, "the home of this edge node does not reach a majority of the full nodes")))
	alone := ""
	if problem != nil && now-s.Answered > time.Second.Nanoseconds() {
		alone = "no full node answers: " + report.OneLine(problem)
	}
	if s.Answered == 0 {
		e.Health.WaitFor(alone)
	}
	e.Health.Degrade(health.ReasonAlone, alone)
	e.cutOff.Store(alone != "" && now-s.Answered > grace.Nanoseconds())
	if s.Heard != 0 {
		e.Health.Advance(health.Ready)
	}
}

// IsCutOff reports whether no full node has answered for longer than the grace.
func (e *Role) IsCutOff() bool { return e.cutOff.Load() }

// export registers the metrics that read the state of an edge node.
func (e *Role) export() {
	state := e.State
	gauge := func(name, help string, labels prometheus.Labels, value func() float64) {
		e.Registry.MustRegister(prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: name, Help: help, ConstLabels: labels}, value))
	}
	gauge("clawd_edge_staleness_seconds", "Time since the last complete answer of a full node to this edge node.", nil, func() float64 {
		return time.Duration(e.Now().Mono - state.Status().Heard).Seconds()
	})
	gauge("clawd_edge_buckets", "Buckets in the memory of this edge node.", nil, func() float64 {
		if r := state.Replica(); r != nil {
			return float64(r.Buckets.Cells.InMemory())
		}
		return 0
	})
	for reason := range e.Health.Degraded() {
		gauge("clawd_node_degraded", "1 while the node is degraded for this reason.", prometheus.Labels{"reason": reason}, func() float64 {
			if e.Health.IsDegraded(health.Reason(reason)) {
				return 1
			}
			return 0
		})
	}
	e.Registry.MustRegister(telemetry.BuildInfo(), prometheus.NewCounterFunc(prometheus.CounterOpts{
		Name: "clawd_edge_notices_total", Help: "Levels and sums that this edge node has received.",
	}, func() float64 { return float64(state.Status().Notices) }))
}
