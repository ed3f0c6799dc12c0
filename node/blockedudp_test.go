package node

import (
	"context"
	"net"
	"slices"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/test/virtual"
)

// withoutUDP is a network that loses all datagrams.
type withoutUDP struct{ network.Network }

func (w withoutUDP) ListenPacket(ctx context.Context, addr string) (net.PacketConn, error) {
	conn, err := w.Network.ListenPacket(ctx, addr)
	return muteConn{conn}, err
}

type muteConn struct{ net.PacketConn }

func (muteConn) WriteTo(b []byte, _ net.Addr) (int, error) { return len(b), nil }

// healthOf returns one check of /readyz?verbose.
func healthOf(n *Node, reason health.Reason) wire.HealthCheck {
	checks := n.health.Checks()
	return checks[slices.IndexFunc(checks, func(c wire.HealthCheck) bool { return c.Name == string(reason) })]
}

// The report depends on the text of a log line of memberlist, so the test uses real gossip.
func TestBlockedUDPIsReported(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		o := peered(t, "b", a)
		o.Network = withoutUDP{testNetwork}
		open(t, o)
		eventually(t, "a names UDP", func() bool {
			return strings.Contains(healthOf(a, health.ReasonUDP).Detail, "reaches b over TCP but not over UDP")
		})
	})
}
