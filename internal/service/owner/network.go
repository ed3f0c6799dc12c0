package owner

import (
	"context"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/net/network"
)

// userNetwork exchanges gossip only with processes of the user that runs the node,
// and of root. Without a gossip key, any other user of the machine could otherwise
// send membership messages to a node on loopback. A key derived from the owner
// secret would separate this node from those of the first release, which send and
// expect plain text on loopback.
type userNetwork struct {
	network.Network
	log      *slog.Logger
	sender   func(netip.AddrPort) (uid int, known bool)            // of a packet
	otherEnd func(c net.Conn, accepted bool) (uid int, known bool) // of a connection
	refused  sync.Once
}

var (
	errGossipOfOtherUser = errors.New("the node belongs to another user of this machine: to connect nodes of several users, " +
		"set --peer-secret-file on all of them")
	errUnknownUser = errors.New("the user of the node is unknown, because it has just stopped or runs on another machine: " +
		"to connect nodes of several machines, set --peer-secret-file on all of them")
)

// Network restricts a network to the processes of this user and of root, if the system reports the users of sockets.
func Network(n network.Network, log *slog.Logger) network.Network {
	if !socketsHaveOwners() {
		return n
	}
	return &userNetwork{Network: n, log: log, sender: ofSender, otherEnd: OfOtherEnd}
}

// socketsHaveOwners reports whether the system tells which user has a UDP socket.
func socketsHaveOwners() bool {
	c, err := net.ListenUDP("udp", &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		return false
	}
	defer func() { _ = c.Close() }()
	return isThisUser(ofSender(c.LocalAddr().(*net.UDPAddr).AddrPort()))
}

func isThisUser(uid int, known bool) bool { return known && (uid == os.Geteuid() || uid == 0) }

// admits reports whether to accept gossip from a socket of a user, and logs why not. A socket has no
// known user once it is closed. That is ordinary: a node that wakes from a pause finds connections
// that its peers have given up.
func (u *userNetwork) admits(from net.Addr, uid int, known bool) bool {
	switch {
	case isThisUser(uid, known):
		return true
	case !known:
		u.log.Debug("gossip is ignored, because the socket that sent it has no known user; it is probably closed", "from", from.String())
	default:
		u.refused.Do(func() {
			u.log.Warn("gossip of another user of this machine is ignored; to connect nodes of several users, set --peer-secret-file on all of them",
				"from", from.String())
		})
	}
	return false
}

// Dial implements Network.
func (u *userNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	c, err := u.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	switch uid, known := u.otherEnd(c, false); {
	case !known:
		return nil, errors.Join(errUnknownUser, c.Close())
	case !isThisUser(uid, known):
		return nil, errors.Join(errGossipOfOtherUser, c.Close())
	}
	return c, nil
}

// Listen implements Network.
func (u *userNetwork) Listen(ctx context.Context, addr string) (net.Listener, error) {
	l, err := u.Network.Listen(ctx, addr)
	return &userListener{l, u}, err
}

type userListener struct {
	net.Listener
	network *userNetwork
}

func (l *userListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if uid, known := l.network.otherEnd(c, true); l.network.admits(c.RemoteAddr(), uid, known) {
			return c, nil
		}
		_ = c.Close()
	}
}

// ListenPacket implements Network.
func (u *userNetwork) ListenPacket(ctx context.Context, addr string) (net.PacketConn, error) {
	c, err := u.Network.ListenPacket(ctx, addr)
	return &userPackets{PacketConn: c, network: u, senders: map[netip.AddrPort]bool{}}, err
}

// userPackets has one reader.
type userPackets struct {
	net.PacketConn
	network *userNetwork
	senders map[netip.AddrPort]bool // whether they are this user's
	until   time.Time               // when senders expires
}

// Reading the kernel's list of sockets for each packet would be slow. An address can
// pass to another user within senderLifetime of its last lookup.
const (
	senderLifetime = time.Second
	maxSenders     = 4096
)

func (p *userPackets) ReadFrom(b []byte) (int, net.Addr, error) {
	for {
		n, from, err := p.PacketConn.ReadFrom(b)
		if err != nil || p.trusts(from) {
			return n, from, err
		}
	}
}

func (p *userPackets) trusts(from net.Addr) bool {
	addr, err := netip.ParseAddrPort(from.String())
	if err != nil {
		return false
	}
	if now := time.Now(); now.After(p.until) || len(p.senders) >= maxSenders {
		clear(p.senders)
		p.until = now.Add(senderLifetime)
	}
	trusted, known := p.senders[addr]
	if !known {
		uid, hasUser := p.network.sender(addr)
		trusted = p.network.admits(from, uid, hasUser)
		p.senders[addr] = trusted
	}
	return trusted
}

// SetReadBuffer sets that of the socket.
func (p *userPackets) SetReadBuffer(bytes int) error {
	if c, ok := p.PacketConn.(interface{ SetReadBuffer(int) error }); ok {
		return c.SetReadBuffer(bytes)
	}
	return nil
}
