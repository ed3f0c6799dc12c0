package owner

import (
	"errors"
	"net"
	"sync"
	"syscall"

	"github.com/openclaw/clawd/internal/access"
)

// Clients tells the clients of the node's user from those of other users of the machine.
type Clients struct {
	// Keyless reports that no API key exists. A key ends that for good, and the user then does not matter.
	Keyless func() bool
	// OtherEnd replaces OfOtherEnd, unless it is nil.
	OtherEnd func(c net.Conn, accepted bool) (uid int, known bool)
}

// Mark returns a listener whose connections from other users of the machine have the remote address
// access.OtherUserAddr. It marks none if the system does not report the users of sockets.
func (c Clients) Mark(l net.Listener) net.Listener {
	if c.OtherEnd != nil {
		return &markingListener{l, c}
	}
	if !namesUsers() {
		return l
	}
	c.OtherEnd = OfOtherEnd
	return &markingListener{l, c}
}

var namesUsers = sync.OnceValue(socketsHaveOwners)

type markingListener struct {
	net.Listener
	clients Clients
}

// Accept also marks a connection without a known user. The kernel forgets the user of a socket when
// that is closed, so anybody could otherwise hide by closing right after a request.
func (l *markingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil || !l.clients.Keyless() {
		return c, err
	}
	socket, isSocket := c.(syscall.Conn) // a simulated network has no users
	from, isTCP := c.RemoteAddr().(*net.TCPAddr)
	if !isSocket || !isTCP || !from.IP.IsLoopback() || isThisUser(l.clients.OtherEnd(c, true)) {
		return c, nil
	}
	return &markedConn{Conn: c, socket: socket, remote: access.OtherUserAddr{HostPort: from.String()}}, nil
}

// markedConn is a connection from another user.
type markedConn struct {
	net.Conn
	socket syscall.Conn
	remote net.Addr
}

func (c *markedConn) RemoteAddr() net.Addr { return c.remote }

// SyscallConn implements syscall.Conn, for package readloop.
func (c *markedConn) SyscallConn() (syscall.RawConn, error) { return c.socket.SyscallConn() }

// CloseWrite closes the sending half, if the connection supports that.
func (c *markedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
