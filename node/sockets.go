package node

import (
	"cmp"
	"context"
	"errors"
	"net"
	"net/netip"
	"os"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/net/network"
)

// sockets are the node's listeners before and while they are served.
type sockets struct {
	http, peer, admin net.Listener // admin may be nil
	gossip            *membership.Transport
}

// listen opens the sockets. An edge node has none for peers and gossip.
func (n *Node) listen(ctx context.Context) (*sockets, error) {
	s := &sockets{}
	o := &n.options
	n.cleanups.add("sockets", func(context.Context) error { return s.close() })
	if err := s.open(ctx, o, n.gossipNetwork()); err != nil {
		return nil, err
	}
	n.bound = s.addresses()
	n.guard.ServeAt(o.hosts(n.bound.http, n.bound.admin))
	n.connections = connectionLimits{refused: n.metrics.refused, now: o.Now, log: n.log}
	n.connections.limitSockets(s, o)
	s.http = n.markOtherUsers(s.http)
	if s.admin != nil {
		s.admin = n.markOtherUsers(s.admin)
	}
	var err error
	n.advertise, err = s.advertise(o)
	return s, err
}

func (s *sockets) open(ctx context.Context, o *Options, gossip network.Network) (err error) {
	if s.http, err = network.Listen(ctx, o.Network, "http", o.HTTPAddr); err != nil {
		return err
	}
	if o.AdminAddr != "" {
		if s.admin, err = network.Listen(ctx, o.Network, "admin", o.AdminAddr); err != nil {
			return err
		}
	}
	if o.Edge.Enabled {
		return nil
	}
	if s.peer, err = network.Listen(ctx, o.Network, "peer", o.PeerAddr); err != nil {
		return err
	}
	if s.gossip, err = membership.Listen(ctx, gossip, o.GossipAddr); err != nil {
		return network.ListenError("gossip", o.GossipAddr, err)
	}
	return nil
}

// addresses returns where the sockets are bound.
func (s *sockets) addresses() advertisement {
	a := advertisement{http: s.http.Addr().String()}
	if s.admin != nil {
		a.admin = s.admin.Addr().String()
	}
	if s.peer != nil {
		a.peer = s.peer.Addr().String()
		a.gossip = s.gossip.Addr()
	}
	return a
}

// advertise returns the addresses that other nodes use, and tells gossip its own.
func (s *sockets) advertise(o *Options) (a advertisement, err error) {
	a.http, err = network.Advertised(o.AdvertiseHTTP, s.http.Addr())
	if o.Edge.Enabled { // Only operators read its address.
		return advertisement{http: cmp.Or(a.http, s.http.Addr().String())}, nil
	}
	if err != nil {
		return a, err
	}
	if a.peer, err = network.Advertised(o.AdvertisePeer, s.peer.Addr()); err != nil {
		return a, err
	}
	if a.gossip, err = network.Advertised(o.AdvertiseGossip, s.gossip.Listener.Addr()); err != nil {
		return a, err
	}
	s.gossip.Advertise, err = netip.ParseAddrPort(a.gossip)
	return a, err
}

// close frees the sockets; those that were served are closed already.
func (s *sockets) close() error {
	var errs []error
	for _, l := range []net.Listener{s.http, s.peer, s.admin} {
		if l != nil {
			errs = append(errs, unlessClosed(l.Close()))
		}
	}
	if s.gossip != nil {
		errs = append(errs, s.gossip.Shutdown())
	}
	return errors.Join(errs...)
}

func unlessClosed(err error) error {
	if errors.Is(err, net.ErrClosed) {
		return nil
	}
	return err
}

// hosts are the names and addresses at which callers that nothing authenticates
// may use the listeners: the configured and advertised ones, and the name of this
// machine.
func (o *Options) hosts(bound ...string) *api.Hosts {
	names := append([]string{o.HTTPAddr, o.PeerAddr, o.AdminAddr, o.AdvertiseHTTP, o.AdvertisePeer}, o.AllowedHosts...)
	if machine, err := os.Hostname(); err == nil {
		names = append(names, machine)
	}
	exposed := false
	for _, addr := range bound {
		host, _, err := net.SplitHostPort(addr)
		exposed = exposed || err == nil && !network.IsLoopback(host)
	}
	return api.NewHosts(exposed, names...)
}
