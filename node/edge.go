package node

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/net/fastpath"
	"github.com/openclaw/clawd/internal/service/edgenode"
	"github.com/openclaw/clawd/storage"
)

// DefaultEdgeGrace is the default of EdgeOptions.Grace.
const DefaultEdgeGrace = time.Minute

// EdgeOptions configure an edge node. It decides consume calls under eventual limits from memory, and forwards all other calls to a
// full node that it finds through Options.Join. It is no member and uses no disk, so it ignores the data directory, the listeners for
// peers and gossip, and the webhook.
type EdgeOptions struct {
	Enabled bool
	// Grace is how long the node decides without contact to a full node. A revocation or a stop takes at most this long to hold.
	// Default 1 min.
	Grace time.Duration
}

// forRole checks the options that depend on the role, and resets those that an edge node ignores.
func (o Options) forRole(c *complaints) Options {
	if !o.Edge.Enabled {
		return o
	}
	c.between("edge grace", o.Edge.Grace, time.Second, 24*time.Hour)
	if len(o.Join) == 0 {
		c.add("an edge node needs full nodes: name them with --join")
	}
	if o.Gateways.Sidecar.Addr != "" {
		c.add("an edge node has no sidecar listener, because it has no holds: run clawd sidecar with the address of a full or an edge node")
	}
	if o.Backups.To != "" || o.Backups.RestoreFrom != "" {
		c.add("an edge node has no data to back up or restore: give these settings to the full nodes")
	}
	o.PeerAddr = DefaultPeerAddr
	o.GossipAddr = DefaultGossipAddr
	o.AdvertisePeer = ""
	o.AdvertiseGossip = ""
	return o
}

// openEdge is open for an edge node. The cleanups stop the listeners, then send the last report.
func (n *Node) openEdge(ctx context.Context) (err error) {
	o := &n.options
	n.metrics = &metrics{refused: refusedConnections(n.registry)}
	if err := errors.Join(n.registry.RegisterRuntime(), n.loadCredentials()); err != nil {
		return err
	}
	n.id = identity{node: crdt.NodeID(randomID()), run: crdt.Origin(randomID())}
	n.id.name = cmp.Or(o.Name, defaultName(n.id.node))
	s, err := n.listen(ctx)
	if err != nil {
		return err
	}
	n.makeGroup(ctx)
	n.makeProcess()
	n.process.Edge = edge.NewNode(edge.Options{
		Session: uint64(n.id.run), Self: edge.Self{Name: n.id.name, HTTP: n.advertise.http, Version: o.Version},
		Grace: o.Edge.Grace, MaxBuckets: o.HotAgents, Defaults: peering.DefaultsHash(o.DefaultPolicy),
		Open: n.openEdgeReplica,
	})
	n.edge = edgenode.New(edgenode.Options{
		State: n.process.Edge, Name: n.id.name, Cluster: o.Cluster, Revision: o.tuning.revision,
		DataDir: datadir.Absolute(o.DataDir), Join: o.Join, Network: o.Network,
		GossipKey: o.GossipKey, PeerSecret: o.PeerSecret, PeerCerts: n.credentials.Peer, StrictAuth: o.StrictAuth, HeapHeadroom: o.HeapHeadroom,
		Grace: o.Edge.Grace, FlushInterval: o.FlushInterval, JoinInterval: o.tuning.joinInterval, DrainTimeout: o.DrainTimeout,
		Now: n.now, SystemTime: o.Now, Guard: n.guard, Health: n.health, Registry: n.registry, Telemetry: n.telemetry, Group: n.group, Log: n.log,
	})
	n.cleanups.add("last report", n.edge.LastReport)
	n.group.Go("reports", n.edge.Run)
	n.group.Go("search", n.edge.Search)
	n.group.Go("refusals", n.refusalsLoop)
	n.group.Go("processors", n.processorsLoop)
	if err := n.servePublic(s); err != nil {
		return err
	}
	n.gateways, err = n.openGateways(ctx, o.Gateways)
	return err
}

func (n *Node) openEdgeReplica(store *storage.Store) (r *replica.Replica, err error) {
	n.guard.Load(func() {
		r, err = replica.Open(replica.Options{
			Cluster: n.options.Cluster, Node: n.id.node, Name: n.id.name, Run: n.id.run, Store: store, Default: n.options.DefaultPolicy,
			WaitingCells: 2 * n.options.HotAgents, Seed: randomID(), Setting: n.process.LearnSetting,
		}, n.now())
	})
	if err == nil {
		n.serve(r)
	}
	return r, err
}

// backend returns what answers the public listener.
func (n *Node) backend() api.PublicBackend {
	if n.edge != nil {
		return edgePublic{n.public(), n.edge}
	}
	return n.public()
}

// publicHandler returns the handler of the public listener. A full node also serves it to edge nodes.
func (n *Node) publicHandler(o api.Options) (http.Handler, error) {
	if n.edge != nil {
		return n.edge.API().NewPublic(o)
	}
	h, err := api.NewPublic(o)
	if err != nil {
		return nil, err
	}
	return h, n.serveEdges(h, o)
}

// fastHandler returns the handler of the fast path of the public listener.
func (n *Node) fastHandler(o api.Options) (fastpath.Handler, error) {
	if n.edge != nil {
		return n.edge.API().NewFastPath(o)
	}
	return api.NewFastPath(o)
}

// edgePublic is the backend of an edge node.
type edgePublic struct {
	*public
	role *edgenode.Role
}

// Ready implements api.Health.
func (p edgePublic) Ready() []wire.HealthCheck {
	checks := p.public.Ready()
	if p.role.IsCutOff() {
		for i := range checks {
			if checks[i].Name == string(health.ReasonAlone) {
				checks[i].Status = wire.HealthFailed
			}
		}
	}
	return checks
}
