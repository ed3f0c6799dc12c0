package node

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/edge/tunnel"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/connlimit"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/listener"
	"github.com/openclaw/clawd/internal/protocol/envoy"
	"github.com/openclaw/clawd/internal/protocol/resp"
	"github.com/openclaw/clawd/internal/report"
	"github.com/openclaw/clawd/internal/task"
)

const (
	// edgeTick is the interval of the background work for edge nodes, in both roles.
	edgeTick = 100 * time.Millisecond
	// maxEdgeSilence is the age of the last contact at which a node may have missed a revocation.
	maxEdgeSilence = 3 * time.Second
	// maxTunnels leaves a quarter of the connections of the peer listener to the other full nodes.
	maxTunnels = maxPeerConnections * 3 / 4

	reportPath = "/report"
)

// home is the part of a full node that serves edge nodes.
type home struct {
	*edge.Home
	tunnels  *tunnel.Listener
	secret   []byte // the peer secret, or the owner secret in its place
	defaults string
	cluster  atomic.Pointer[clusterView]
	lines    report.LogLimiter
}

// clusterView is what answers state about the cluster. It costs the state lock, so several answers share one.
type clusterView struct {
	at       int64 // mono ns
	members  []edge.Address
	minority bool
}

func (n *Node) newHome() *home {
	h := &home{
		Home: edge.NewHome(n.options.HotAgents), tunnels: tunnel.NewListener(), secret: n.options.PeerSecret,
		defaults: peering.DefaultsHash(n.options.DefaultPolicy),
	}
	n.registry.MustRegister(
		prometheus.NewGaugeFunc(prometheus.GaugeOpts{Name: "clawd_edge_nodes", Help: "Edge nodes in contact with this full node."},
			func() float64 { return float64(len(h.Contacts(n.now()))) }),
		prometheus.NewCounterFunc(prometheus.CounterOpts{Name: "clawd_edge_rows_total", Help: "Changes of buckets booked for edge nodes."},
			func() float64 { return float64(h.Rows()) }),
	)
	return h
}

// acceptEdges adds the tunnels of edge nodes to the handler of the peer listener.
func (n *Node) acceptEdges(peers http.Handler) http.Handler {
	tunnels := n.home.tunnels.Handler(n.id.node.String(), n.home.secret, func(h http.Handler) http.Handler {
		h = n.refuseForgotten(h)
		if n.peerCerts != nil {
			return peering.RequireEdgeCertificate(h)
		}
		return h
	})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.URL.Path == tunnel.Path {
			tunnels.ServeHTTP(w, r)
			return
		}
		peers.ServeHTTP(w, r)
	})
}

// serveEdges answers the requests in tunnels: reports, and the calls that edge nodes forward. It stops before the last flush.
func (n *Node) serveEdges(public http.Handler, o api.Options) error {
	check, err := api.NewCheck(o)
	if err != nil {
		return err
	}
	listeners := map[string]http.Handler{
		api.ListenerAPI: public, api.ListenerCheck: check,
		api.ListenerEnvoy: onFirstCall(n.envoyForEdges), api.ListenerRedis: onFirstCall(n.redisForEdges),
	}
	l := n.limitConnections(n.home.tunnels, listenerPeer, connlimit.Bounds{Total: maxTunnels}, nil)
	srv := listener.Serve(l, api.FromEdges(listeners, http.HandlerFunc(n.serveReport)), listener.Options{
		Patience: n.options.Patience, MaxRequests: n.options.MaxConnections + maxTunnels, Encrypted: true, Log: n.log, OnFailure: n.group.Fail,
	})
	n.cleanups.add("edge listener", srv.Stop)
	return nil
}

func (n *Node) envoyForEdges() (http.Handler, error) {
	o, err := n.envoyOptions()
	if err != nil {
		return nil, err
	}
	return envoy.FromEdges(o)
}

func (n *Node) redisForEdges() (http.Handler, error) {
	o, err := n.redisOptions()
	if err != nil {
		return nil, err
	}
	return resp.FromEdges(n.group.Context(), n.health.Draining(), o), nil
}

// onFirstCall makes a handler when it is needed, so that only then its metrics exist.
func onFirstCall(newHandler func() (http.Handler, error)) http.Handler {
	handler := sync.OnceValues(newHandler)
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if h, err := handler(); err != nil {
			api.Refuse(w, err)
		} else {
			h.ServeHTTP(w, r)
		}
	})
}

// revisionField has the membership.Revision of an edge node in its reports.
const revisionField = "X-Clawd-Revision"

func (n *Node) serveReport(w http.ResponseWriter, r *http.Request) {
	a, err := n.answerReport(w, r)
	if err != nil {
		http.Error(w, err.Error(), api.HTTPStatus(err))
		return
	}
	_, _ = w.Write(a.Append(nil)) // the edge node repeats a report whose answer it lacks
}

func (n *Node) answerReport(w http.ResponseWriter, r *http.Request) (*edge.Answer, error) {
	phase := n.health.Phase()
	switch {
	case r.Method != http.MethodPost || r.URL.Path != reportPath:
		return nil, fmt.Errorf("%w: no such route for edge nodes", api.ErrNotFound)
	case phase < health.Ready || n.started() != nil:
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
	m.Self.Revision, _ = strconv.Atoi(r.Header.Get(revisionField)) // earlier releases send none
	if len(m.Changes) > 0 {
		n.exchange.AwaitRoom()
	}
	a, err := n.home.Answer(n.now(), m)
	if err != nil {
		return nil, err
	}
	for i := range m.Denials {
		n.service.AnnounceDenial(&m.Denials[i])
	}
	view := n.clusterView()
	a.Members, a.Defaults = view.members, n.home.defaults
	if m.Self.Revision < membership.RevisionAssignments && n.replica.Buckets.Policies().CountAssigned() > 0 {
		a.Condition |= edge.Crowded // It has started since the first assignment. This makes it forward all calls.
	}
	if view.minority {
		a.Condition |= edge.Minority
	}
	if n.health.IsDegraded(health.ReasonFlush) {
		a.Condition |= edge.Stalled
	}
	if phase == health.Draining {
		a.Condition |= edge.Leaving
	}
	return a, nil
}

func (n *Node) clusterView() *clusterView {
	now := n.now()
	if v := n.home.cluster.Load(); v != nil && now.Mono-v.at < edgeTick.Nanoseconds() {
		return v
	}
	v := &clusterView{
		at: now.Mono, members: []edge.Address{{Node: n.id.node, Name: n.id.name, Peer: n.advertise.peer}},
		minority: !replication.ReachesMajority(n.replica.Peers.Members(now), maxEdgeSilence),
	}
	for _, m := range n.peers.Alive() {
		v.members = append(v.members, edge.Address{Node: m.Node, Name: m.Name, Peer: m.Peer})
	}
	n.home.cluster.Store(v)
	return v
}

func (n *Node) homeLoop(ctx context.Context) error {
	return task.Every(ctx, edgeTick, func() {
		if err := n.home.Tick(n.now()); err != nil {
			n.home.lines.Log(n.log, slog.LevelWarn, n.options.Now(), "cannot read the buckets for edge nodes; will retry", "error", err)
		}
	})
}

// Cluster implements api.Cluster.
func (p *public) Cluster(ctx context.Context) (wire.Cluster, error) {
	c, err := p.Process.Cluster(ctx)
	p.n.describeLinks(c.Members)
	for _, e := range p.n.home.Contacts(p.n.now()) {
		c.Edges = append(c.Edges, wire.Edge{
			Name: e.Name, HTTPAddr: e.HTTP, Version: e.Version, Home: e.Home, StalenessMS: e.Silence.Milliseconds(),
		})
	}
	if name := api.EdgeOf(ctx); name != "" {
		c.Self = name
	}
	return c, err
}
