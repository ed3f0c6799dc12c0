package faults

import (
	"bytes"
	"context"
	"errors"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// WANHost is a WAN as one machine sees it, for node.Options.Network.
type WANHost struct {
	IP    netip.Addr
	wan   *WAN
	dials atomic.Uint32
}

// Host adds a machine to a region.
func (w *WAN) Host(region string) *WANHost {
	w.mu.Lock()
	defer w.mu.Unlock()
	number := len(w.regions) + 1
	ip := netip.AddrFrom4([4]byte{10, 0, byte(number >> 8), byte(number)})
	w.regions[ip] = region
	return &WANHost{IP: ip, wan: w}
}

// Unplug loses all further packets between the machine and others.
func (h *WANHost) Unplug() {
	h.wan.mu.Lock()
	defer h.wan.mu.Unlock()
	h.wan.unplugged[h.IP] = true
}

// Loopback returns a machine in memory that reaches only itself.
func Loopback() *WANHost {
	return &WANHost{IP: netip.AddrFrom4([4]byte{127, 0, 0, 1}), wan: NewWAN(0)}
}

// firstFreePort is where the ports begin that stand in for port 0. None is used twice.
const firstFreePort = 10_000

// backlog bounds the connections and packets that wait for a host.
const backlog = 1024

// port is a bound address, at which values of type T arrive.
type port[T any] struct {
	at      netip.AddrPort
	arrived chan T
	closed  chan struct{}
	release func()
}

func bind[T any](w *WAN, ports map[netip.AddrPort]*port[T], addr string) (*port[T], error) {
	at, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if at.Port() == 0 {
		at = netip.AddrPortFrom(at.Addr(), firstFreePort+w.portsDrawn)
		w.portsDrawn++
	}
	if ports[at] != nil {
		return nil, syscall.EADDRINUSE
	}
	p := &port[T]{at: at, arrived: make(chan T, backlog), closed: make(chan struct{})}
	p.release = sync.OnceFunc(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		delete(ports, at)
		close(p.closed)
	})
	ports[at] = p
	return p, nil
}

// deliver reports whether the address is bound, and has room for the value.
func deliver[T any](w *WAN, ports map[netip.AddrPort]*port[T], to netip.AddrPort, value T) bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	p := ports[to]
	if p == nil || len(p.arrived) == backlog {
		return false
	}
	p.arrived <- value
	return true
}

func (p *port[T]) receive() (value T, err error) {
	select {
	case value = <-p.arrived:
		return value, nil
	case <-p.closed:
		return value, net.ErrClosed
	}
}

// Close frees the address.
func (p *port[T]) Close() error {
	p.release()
	return nil
}

// Listen opens a listener for connections.
func (h *WANHost) Listen(_ context.Context, addr string) (net.Listener, error) {
	p, err := bind(h.wan, h.wan.listeners, addr)
	if err != nil {
		return nil, err
	}
	return wanListener{p}, nil
}

type wanListener struct{ *port[net.Conn] }

// Close also ends the connections that nobody has accepted, as a kernel does.
func (l wanListener) Close() error {
	l.release()
	for {
		select {
		case c := <-l.arrived:
			_ = c.Close() // it cannot fail
		default:
			return nil
		}
	}
}

func (l wanListener) Accept() (net.Conn, error) { return l.receive() }
func (l wanListener) Addr() net.Addr            { return net.TCPAddrFromAddrPort(l.at) }

// Dial connects to a listener, which takes a round trip.
func (h *WANHost) Dial(ctx context.Context, addr string) (net.Conn, error) {
	to, err := netip.ParseAddrPort(addr)
	if err != nil {
		return nil, err
	}
	if err := h.shakeHands(ctx, to.Addr()); err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	from := netip.AddrPortFrom(h.IP, uint16(h.dials.Add(1))|1<<15)
	up, down := newPipe(h.wan, from, to), newPipe(h.wan, to, from)
	if !deliver[net.Conn](h.wan, h.wan.listeners, to, &wanConn{in: up, out: down}) {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: syscall.ECONNREFUSED}
	}
	return &wanConn{in: down, out: up}, nil
}

func (h *WANHost) shakeHands(ctx context.Context, to netip.Addr) error {
	for pause := time.Second; ctx.Err() == nil; pause *= 2 {
		there, back := h.wan.send(h.IP, to, 0), h.wan.send(to, h.IP, 0)
		if !there.isLost && !back.isLost {
			task.Sleep(ctx, there.queued+there.travels+back.queued+back.travels)
			break
		}
		task.Sleep(ctx, pause)
	}
	return ctx.Err()
}

// ListenPacket opens a socket for datagrams. It has no deadlines.
func (h *WANHost) ListenPacket(_ context.Context, addr string) (net.PacketConn, error) {
	p, err := bind(h.wan, h.wan.sockets, addr)
	if err != nil {
		return nil, err
	}
	return wanSocket{p, h.wan}, nil
}

type datagram struct {
	data []byte
	from net.Addr
}

type wanSocket struct {
	*port[datagram]
	wan *WAN
}

func (s wanSocket) ReadFrom(b []byte) (int, net.Addr, error) {
	d, err := s.receive()
	return copy(b, d.data), d.from, err
}

func (s wanSocket) WriteTo(b []byte, addr net.Addr) (int, error) {
	to, err := netip.ParseAddrPort(addr.String())
	if err != nil {
		return 0, err
	}
	if p := s.wan.send(s.at.Addr(), to.Addr(), len(b)); !p.isLost {
		d := datagram{bytes.Clone(b), s.LocalAddr()}
		time.AfterFunc(p.queued+p.travels, func() { deliver(s.wan, s.wan.sockets, to, d) })
	}
	return len(b), nil
}

func (s wanSocket) LocalAddr() net.Addr            { return net.UDPAddrFromAddrPort(s.at) }
func (wanSocket) SetDeadline(time.Time) error      { return errors.ErrUnsupported }
func (wanSocket) SetReadDeadline(time.Time) error  { return errors.ErrUnsupported }
func (wanSocket) SetWriteDeadline(time.Time) error { return errors.ErrUnsupported }
