package node

import (
	"context"
	"net/http"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/edge/tunnel"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/net/connlimit"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/internal/protocol/envoy"
	"github.com/openclaw/clawd/internal/protocol/resp"
	"github.com/openclaw/clawd/internal/service/edgehome"
)

// maxTunnels leaves a quarter of the connections of the peer listener to the other full nodes.
const maxTunnels = maxPeerConnections * 3 / 4

func (n *Node) newHome() *edgehome.Home {
	return edgehome.New(edgehome.Options{
		MaxBuckets: n.options.HotAgents, Secret: n.options.PeerSecret, Defaults: peering.DefaultsHash(n.options.DefaultPolicy),
		Now: n.now, SystemTime: n.options.Now, Health: n.health, Registry: n.registry, Log: n.log,
	})
}

// acceptEdges adds the tunnels of edge nodes to the handler of the peer listener.
func (n *Node) acceptEdges(peers http.Handler) http.Handler {
	tunnels := n.home.Tunnels.Handler(n.id.node.String(), n.home.Secret, func(h http.Handler) http.Handler {
		h = n.newPeerGate().RefuseForgotten(h)
		if n.credentials.Peer != nil {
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
	l := n.connections.limit(n.home.Tunnels, listenerPeer, connlimit.Bounds{Total: maxTunnels}, nil)
	srv := listener.Serve(l, api.FromEdges(listeners, n.home), listener.Options{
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
