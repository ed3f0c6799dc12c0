package connlimit

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Bounds are the limits of a Listener. Zero means no limit.
type Bounds struct {
	// Total is how many connections may be open at a time.
	Total int
	// PerAddress is how many of them may come from one address: an IPv4 address, or the /64 that one IPv6 host has.
	PerAddress int
}

// Options of a Listener.
type Options struct {
	Bounds
	// Refusal is written to a connection that is refused. Default: nothing, as on a listener that speaks TLS.
	Refusal []byte
	// Refused is called for every refused connection; perAddress says which bound it met. Optional.
	Refused func(from net.Addr, perAddress bool)
}

// Listener accepts connections up to its bounds.
type Listener struct {
	net.Listener
	opts Options

	mu    sync.Mutex
	total int
	from  map[netip.Addr]int
}

// refusalTimeout bounds the write of a refusal. The send buffer of a new connection is empty, so the write does not
// wait.
const refusalTimeout = 50 * time.Millisecond

// New wraps l.
func New(l net.Listener, o Options) *Listener {
	if o.Refused == nil {
		o.Refused = func(net.Addr, bool) {}
	}
	return &Listener{Listener: l, opts: o, from: make(map[netip.Addr]int)}
}

// Open returns the number of open connections.
func (l *Listener) Open() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.total
}

// Accept returns the next connection within the bounds.
func (l *Listener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		host := hostOf(c.RemoteAddr())
		in, perAddress := l.enter(host)
		if !in {
			l.opts.Refused(c.RemoteAddr(), perAddress)
			l.refuse(c)
			continue
		}
		if raw, ok := c.(syscall.Conn); ok {
			return &rawConn{conn: conn{Conn: c, listener: l, host: host}, raw: raw}, nil
		}
		return &conn{Conn: c, listener: l, host: host}, nil
	}
}

// enter counts a connection, unless it would exceed a bound.
func (l *Listener) enter(host netip.Addr) (in, perAddress bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.opts.PerAddress > 0 && l.from[host] >= l.opts.PerAddress {
		return false, true
	}
	if l.opts.Total > 0 && l.total >= l.opts.Total {
		return false, false
	}
	l.total++
	l.from[host]++
	return true, false
}

func (l *Listener) leave(host netip.Addr) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.from[host]--; l.from[host] == 0 {
		delete(l.from, host)
	}
}

func (l *Listener) refuse(c net.Conn) {
	if len(l.opts.Refusal) > 0 {
		_ = c.SetWriteDeadline(time.Now().Add(refusalTimeout))
		_, _ = c.Write(l.opts.Refusal) // best effort
	}
	_ = c.Close()
}

// hostOf returns the address under which a connection counts. All addresses that are not IP count as one.
func hostOf(a net.Addr) netip.Addr {
	p, err := netip.ParseAddrPort(a.String())
	if err != nil {
		return netip.Addr{}
	}
	host := p.Addr().Unmap().WithZone("")
	if host.Is6() {
		if prefix, err := host.Prefix(64); err == nil {
			return prefix.Addr()
		}
	}
	return host
}

// conn is an accepted connection. It counts until it is closed.
type conn struct {
	net.Conn
	listener *Listener
	host     netip.Addr
	closed   atomic.Bool
}

// Close closes the connection and stops counting it.
func (c *conn) Close() error {
	err := c.Conn.Close()
	if c.closed.CompareAndSwap(false, true) {
		c.listener.leave(c.host)
	}
	return err
}

// CloseWrite closes the sending half, if the connection supports that.
func (c *conn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// rawConn is a conn with a file descriptor.
type rawConn struct {
	conn
	raw syscall.Conn
}

// SyscallConn implements syscall.Conn, for package readloop.
func (c *rawConn) SyscallConn() (syscall.RawConn, error) { return c.raw.SyscallConn() }
