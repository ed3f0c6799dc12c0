package node

import (
	"net"
	"os"
	"strconv"

	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/service/owner"
)

// user is the user of the operating system that runs the node. Tests simulate several users in one
// process.
type user struct {
	stateDir string                                                // "" = of the user that runs the process
	otherEnd func(c net.Conn, accepted bool) (uid int, known bool) // nil = owner.OfOtherEnd
	client   func(c net.Conn, accepted bool) (uid int, known bool) // otherEnd for clients
	inMemory bool                                                  // the network is simulated, so the kernel knows none of its sockets
}

// loadOwnerSecret finds or creates the owner secret. The node starts without one
// if it cannot store any: then an API key comes from a file, and other nodes need
// a configured secret.
func (n *Node) loadOwnerSecret() {
	o := &n.options
	if err := os.MkdirAll(o.DataDir, 0o750); err != nil {
		return // opening the store reports it
	}
	secret, err := owner.LoadSecret(o.user.stateDir, datadir.Absolute(o.DataDir), n.log)
	if err != nil {
		if o.AdminKeyFile == "" || len(o.PeerSecret) == 0 && o.PeerTLS.Cert == "" { // The secret replaces a missing admin key or peer credential.
			n.log.Warn("the owner secret cannot be stored: use --admin-key-file for the first API key and --peer-secret-file for other nodes",
				"error", err)
		}
		return
	}
	n.guard.TrustOwner(func(token []byte, now int64) bool {
		return secret.Accepts(token, now/1000, portOf(n.bound.http), portOf(n.bound.admin))
	})
	host, _, _ := net.SplitHostPort(o.PeerAddr)
	if len(o.PeerSecret) == 0 && !o.PeerTLS.Used() && network.IsLoopback(host) {
		n.home.Secret = []byte(secret.Reveal())
		n.client.Auth = peering.NewAuth(n.home.Secret, n.clock.Date)
		n.client.Auth.Generated, n.client.Auth.Owner = true, owner.OfOtherEnd
		if o.user.otherEnd != nil {
			n.client.Auth.Owner = o.user.otherEnd
		}
	}
}

// markOtherUsers lets the guard recognise the clients of a listener that are other users of the machine.
func (n *Node) markOtherUsers(l net.Listener) net.Listener {
	return owner.Clients{Keyless: n.guard.Keyless, OtherEnd: n.options.user.client}.Mark(l)
}

// gossipNetwork is the network for the gossip listener.
func (n *Node) gossipNetwork() network.Network {
	host, _, _ := net.SplitHostPort(n.options.GossipAddr)
	usesOwnerSecret := n.client.Auth != nil && n.client.Auth.Generated
	isPlainLoopback := len(n.options.GossipKey) == 0 && network.IsLoopback(host)
	if !usesOwnerSecret || !isPlainLoopback || n.options.user.inMemory {
		return n.options.Network
	}
	return owner.Network(n.options.Network, n.log)
}

// portOf is the port of host:port, 0 without one.
func portOf(addr string) uint16 {
	_, port, _ := net.SplitHostPort(addr)
	n, _ := strconv.ParseUint(port, 10, 16)
	return uint16(n)
}
