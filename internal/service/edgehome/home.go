// Package edgehome answers the reports of edge nodes on a full node. Package edge has the protocol, and package edgenode the other end.
//
// A [Home] is safe for concurrent use. What a report has booked is durable with the next flush.
package edgehome

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/edge/tunnel"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service"
)

// Options are what a home uses of its node from the start.
type Options struct {
	MaxBuckets int
	Secret     []byte // the peer secret, or the owner secret in its place
	Defaults   string // the hash of the default policy
	Now        func() crdt.Instant
	SystemTime func() time.Time
	Health     *health.Status
	Registry   *telemetry.Registry
	Log        *slog.Logger
}

// Loaded is what a home uses of a node that has loaded its replica.
type Loaded struct {
	Self     edge.Address
	Replica  *replica.Replica
	Service  *service.Service
	Exchange *peering.Exchange
	Peers    *peering.Peers
}

// Home is the part of a full node that serves edge nodes.
type Home struct {
	*edge.Home
	Options
	Tunnels *tunnel.Listener

	loaded  atomic.Pointer[Loaded]
	cluster atomic.Pointer[clusterView]
	lines   report.LogLimiter

	outdatedLines report.LogLimiter
}

// clusterView is what answers state about the cluster. It costs the state lock, so several answers share one.
type clusterView struct {
	at       int64 // mono ns
	members  []edge.Address
	minority bool
}

// New returns a home, and registers its metrics. The home refuses reports until Serve.
func New(o Options) *Home {
	h := &Home{Home: edge.NewHome(o.MaxBuckets), Options: o, Tunnels: tunnel.NewListener()}
	h.Registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "clawd_edge_nodes", Help: "Edge nodes in contact with this full node."},
			func() float64 { return float64(len(h.Contacts(h.Now()))) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "clawd_edge_rows_total", Help: "Changes of buckets booked for edge nodes."},
			func() float64 { return float64(h.Rows()) }),
	)
	return h
}

// Serve lets the home answer reports as soon as its node is ready.
func (h *Home) Serve(node *Loaded) { h.loaded.Store(node) }

// ServeHTTP answers a report.
func (h *Home) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	a, err := h.answerReport(w, r)
	if err != nil {
		http.Error(w, err.Error(), api.HTTPStatus(err))
		return
	}
	_, _ = w.Write(a.Append(nil)) // the edge node repeats a report whose answer it lacks
}

func (h *Home) answerReport(w http.ResponseWriter, r *http.Request) (*edge.Answer, error) {
	phase := h.Health.Phase()
	node := h.loaded.Load()
	switch {
	case r.Method != http.MethodPost || r.URL.Path != edge.ReportPath:
		return nil, fmt.Errorf("%w: no such route for edge nodes", api.ErrNotFound)
	case phase < health.Ready || node == nil:
		return nil, api.ErrLoading
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, edge.MaxMessage))
	if err != nil {
		return nil, errors.Join(api.ErrInvalid, err)
	}
	m, err := edge.DecodeReport(body)
	if err != nil {
		return nil, errors.Join(api.ErrInvalid, err)
	}
	m.Self.Revision, _ = strconv.Atoi(r.Header.Get(edge.RevisionField)) // releases up to 0.7.0 send none
	if membership.IsOutdatedRevision(m.Self.Revision) {
		return nil, h.refuseOutdated(m.Self)
	}
	if len(m.Changes) > 0 {
		node.Exchange.AwaitRoom()
	}
	a, err := h.Answer(h.Now(), m)
	if err != nil {
		return nil, err
	}
	for i := range m.Denials {
		node.Service.AnnounceDenial(&m.Denials[i])
	}
	if !node.Replica.Buckets.HasOlderMember() {
		w.Header().Set(edge.UpgradedField, "1")
	}
	view := h.clusterView(node)
	a.Members, a.Defaults = view.members, h.Defaults
	if view.minority {
		a.Condition |= edge.Minority
	}
	if h.Health.IsDegraded(health.ReasonFlush) {
		a.Condition |= edge.Stalled
	}
	if phase == health.Draining {
		a.Condition |= edge.Leaving
	}
	return a, nil
}

// refuseOutdated logs an edge node of a release before the previous one, and returns its error.
func (h *Home) refuseOutdated(self edge.Self) error {
	cause := membership.DescribeOutdated([]membership.Member{{Name: self.Name, Version: self.Version}})
	h.outdatedLines.Log(h.Log, slog.LevelWarn, h.SystemTime(), "refused an edge node", "reason", cause)
	return fmt.Errorf("%w: %w: start that edge node with the version of the full nodes", api.ErrForbidden, cause)
}

func (h *Home) clusterView(node *Loaded) *clusterView {
	now := h.Now()
	if v := h.cluster.Load(); v != nil && now.Mono-v.at < edge.TickInterval.Nanoseconds() {
		return v
	}
	v := &clusterView{
		at: now.Mono, members: []edge.Address{node.Self},
		minority: !node.Replica.Peers.Members(now).ReachesMajority(edge.MaxSilence),
	}
	for _, m := range node.Peers.Alive() {
		v.members = append(v.members, edge.Address{Node: m.Node, Name: m.Name, Peer: m.Peer})
	}
	h.cluster.Store(v)
	return v
}

// Run prepares the notices for edge nodes until ctx ends.
func (h *Home) Run(ctx context.Context) error {
	return task.Every(ctx, edge.TickInterval, func() {
		if err := h.Tick(h.Now()); err != nil {
			h.lines.Log(h.Log, slog.LevelWarn, h.SystemTime(), "cannot read the buckets for edge nodes; will retry", "error", err)
		}
	})
}
