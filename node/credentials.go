package node

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/service/credentials"
)

// loadCredentials reads the admin keys, and the certificates for the peers.
func (n *Node) loadCredentials() error {
	o := &n.options
	n.credentials = credentials.Files{
		AdminKeyFile: o.AdminKeyFile, PeerTLS: o.PeerTLS, IsEdge: o.Edge.Enabled,
		Guard: n.guard, Health: n.health, Now: o.Now, Date: n.clock.Date, Log: n.log,
	}
	err := n.credentials.Load()
	n.client.Certs = n.credentials.Peer
	return err
}

// Reload reads the files again that may change while the node runs; a process
// does it on SIGHUP. After an error what was read before stays in use.
func (n *Node) Reload() error { return n.credentials.Reload() }

func (n *Node) newPeerGate() peering.Gate {
	g := peering.Gate{Started: n.started}
	g.IsForgotten = func(id crdt.NodeID) bool { return n.replica.Peers.IsForgotten(id) }
	if n.credentials.Peer == nil && len(n.options.PeerSecret) == 0 {
		g.Hosts = n.options.hosts(n.bound.peer)
	}
	return g
}

// noteStandalone tells the guard whether this node has ever known another one.
func (n *Node) noteStandalone() {
	runs, err := n.store.Runs()
	if err != nil {
		return // opening the replica reports it
	}
	for _, run := range runs {
		if run.Node != n.id.node {
			return
		}
	}
	n.guard.Standalone(n.now().Wall)
}
