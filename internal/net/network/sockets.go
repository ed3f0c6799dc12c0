package network

import (
	"context"
	"net"
)

// Network opens the sockets of a node. Production uses those of the operating system. Tests
// pass one that cuts and restores the links between nodes of one process.
//
// Listen and ListenPacket must be able to share one port number, since gossip
// uses TCP and UDP on the same one. All methods are called concurrently.
type Network interface {
	// Listen opens a TCP listener on host:port; port 0 lets the system choose.
	Listen(ctx context.Context, addr string) (net.Listener, error)
	// ListenPacket opens a UDP socket on host:port.
	ListenPacket(ctx context.Context, addr string) (net.PacketConn, error)
	// Dial opens a TCP connection to host:port and honours the deadline of ctx.
	Dial(ctx context.Context, addr string) (net.Conn, error)
}

// System is the network of the operating system.
type System struct{}

// Listen implements Network.
func (System) Listen(ctx context.Context, addr string) (net.Listener, error) {
	var c net.ListenConfig
	return c.Listen(ctx, "tcp", addr)
}

// ListenPacket implements Network.
func (System) ListenPacket(ctx context.Context, addr string) (net.PacketConn, error) {
	var c net.ListenConfig
	return c.ListenPacket(ctx, "udp", addr)
}

// Dial implements Network.
func (System) Dial(ctx context.Context, addr string) (net.Conn, error) {
	var d net.Dialer
	return d.DialContext(ctx, "tcp", addr)
}
