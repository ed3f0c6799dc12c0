package doorkeeper

import (
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// Bounds of a Door. Zero is no bound.
type Bounds struct {
	// Total is how many connections may be open at a time.
	Total int
	// PerAddress is how many of them may come from one address: an IPv4 address, or the /64 that one IPv6 host has.
	PerAddress int
}

// Options of a Door.
type Options struct {
	Bounds
	// Refusal is written to a connection that is refused. Default: nothing, as on a listener that speaks TLS.
	Refusal []byte
	// Refused is called for every refused connection; perAddress says which bound it met. Optional.
	Refused func(from net.Addr, perAddress bool)
}

// Door lets connections in as long as there is room.
type Door struct {
	net.Listener
	opts Options

	mu    sync.Mutex
	total int
	from  map[netip.Addr]int
}

// refusalTimeout bounds what a refused connection may cost. Its send buffer is empty, so that writing does not wait.
const refusalTimeout = 50 * time.Millisecond

// New puts a door in front of l.
func New(l net.Listener, o Options) *Door {
	if o.Refused == nil {
		o.Refused = func(net.Addr, bool) {}
	}
	return &Door{Listener: l, opts: o, from: make(map[netip.Addr]int)}
}

// Open is how many connections are let in at present.
func (d *Door) Open() int {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.total
}

// Accept returns the next connection there is room for.
func (d *Door) Accept() (net.Conn, error) {
	for {
		c, err := d.Listener.Accept()
		if err != nil {
			return nil, err
		}
		host := hostOf(c.RemoteAddr())
		in, perAddress := d.enter(host)
		if !in {
			d.opts.Refused(c.RemoteAddr(), perAddress)
			d.refuse(c)
			continue
		}
		if raw, ok := c.(syscall.Conn); ok {
			return &rawGuest{guest: guest{Conn: c, door: d, host: host}, raw: raw}, nil
		}
		return &guest{Conn: c, door: d, host: host}, nil
	}
}

// enter counts a connection, unless it is one too many.
func (d *Door) enter(host netip.Addr) (in, perAddress bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.opts.PerAddress > 0 && d.from[host] >= d.opts.PerAddress {
		return false, true
	}
	if d.opts.Total > 0 && d.total >= d.opts.Total {
		return false, false
	}
	d.total++
	d.from[host]++
	return true, false
}

func (d *Door) left(host netip.Addr) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.total--
	if d.from[host]--; d.from[host] == 0 {
		delete(d.from, host)
	}
}

func (d *Door) refuse(c net.Conn) {
	if len(d.opts.Refusal) > 0 {
		_ = c.SetWriteDeadline(time.Now().Add(refusalTimeout))
		_, _ = c.Write(d.opts.Refusal) // best effort
	}
	_ = c.Close()
}

// hostOf is what connections are counted by. What is no IP address is all one host.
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

// guest is a connection that was let in, until it is closed.
type guest struct {
	net.Conn
	door *Door
	host netip.Addr
	gone atomic.Bool
}

// Close makes room for another.
func (g *guest) Close() error {
	err := g.Conn.Close()
	if g.gone.CompareAndSwap(false, true) {
		g.door.left(g.host)
	}
	return err
}

// CloseWrite ends this side's half, where the connection can.
func (g *guest) CloseWrite() error {
	if half, ok := g.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}

// rawGuest is a guest whose descriptor can be seen.
type rawGuest struct {
	guest
	raw syscall.Conn
}

// SyscallConn is for readers that wait by themselves.
func (g *rawGuest) SyscallConn() (syscall.RawConn, error) { return g.raw.SyscallConn() }
