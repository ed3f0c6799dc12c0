package membership

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/openclaw/clawd/internal/net/network"
)

// Transport carries the packets and streams of memberlist over a Network. The transport of
// memberlist opens system sockets only, so tests could not cut links between nodes of one
// process.
type Transport struct {
	network   network.Network
	Listener  net.Listener
	packets   net.PacketConn
	Advertise netip.AddrPort

	packetCh chan *memberlist.Packet
	streamCh chan net.Conn
	closed   chan struct{}
	once     sync.Once
	wg       sync.WaitGroup

	dialing context.Context // ends with interrupt
	cease   context.CancelFunc
}

var _ memberlist.NodeAwareTransport = (*Transport)(nil)

// Listen opens both sockets of addr on one port. Set advertise before
// serve when others reach this node elsewhere.
func Listen(ctx context.Context, network network.Network, addr string) (*Transport, error) {
	host, port, err := net.SplitHostPort(addr)
	if err != nil {
		return nil, err
	}
	for attempt := 0; ; attempt++ {
		t, err := listenBoth(ctx, network, addr, host)
		// Any free TCP port may be taken on the UDP side; then take another.
		if err == nil || port != "0" || attempt == 10 {
			return t, err
		}
	}
}

func listenBoth(ctx context.Context, network network.Network, addr, host string) (*Transport, error) {
	listener, err := network.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	bound, err := netip.ParseAddrPort(listener.Addr().String())
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	packets, err := network.ListenPacket(ctx, net.JoinHostPort(host, fmt.Sprint(bound.Port())))
	if err != nil {
		return nil, errors.Join(err, listener.Close())
	}
	t := &Transport{
		network: network, Listener: listener, packets: packets,
		Advertise: netip.AddrPortFrom(bound.Addr().Unmap(), bound.Port()),
		packetCh:  make(chan *memberlist.Packet),
		streamCh:  make(chan net.Conn),
		closed:    make(chan struct{}),
	}
	t.dialing, t.cease = context.WithCancel(context.Background())
	if big, ok := packets.(interface{ SetReadBuffer(int) error }); ok {
		_ = big.SetReadBuffer(gossipReadBuffer) // the system's own limit is fine too
	}
	return t, nil
}

// gossipReadBuffer absorbs bursts of packets while the process is busy.
const gossipReadBuffer = 1 << 20

// serve starts the two readers; Shutdown waits for them.
func (t *Transport) serve() {
	t.wg.Go(t.acceptStreams)
	t.wg.Go(t.readPackets)
}

// Addr is where the sockets are.
func (t *Transport) Addr() string { return t.Listener.Addr().String() }

// FinalAdvertiseAddr implements memberlist.Transport.
func (t *Transport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return t.Advertise.Addr().AsSlice(), int(t.Advertise.Port()), nil
}

// WriteTo implements memberlist.Transport.
func (t *Transport) WriteTo(b []byte, addr string) (time.Time, error) {
	to, err := net.ResolveUDPAddr("udp", addr)
	if err != nil {
		return time.Time{}, err
	}
	_, err = t.packets.WriteTo(b, to)
	return time.Now(), err
}

// WriteToAddress implements memberlist.NodeAwareTransport.
func (t *Transport) WriteToAddress(b []byte, addr memberlist.Address) (time.Time, error) {
	return t.WriteTo(b, addr.Addr)
}

// PacketCh implements memberlist.Transport.
func (t *Transport) PacketCh() <-chan *memberlist.Packet { return t.packetCh }

// StreamCh implements memberlist.Transport.
func (t *Transport) StreamCh() <-chan net.Conn { return t.streamCh }

// DialTimeout implements memberlist.Transport.
func (t *Transport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(t.dialing, timeout)
	defer cancel()
	return t.network.Dial(ctx, addr)
}

// DialAddressTimeout implements memberlist.NodeAwareTransport.
func (t *Transport) DialAddressTimeout(addr memberlist.Address, timeout time.Duration) (net.Conn, error) {
	return t.DialTimeout(addr.Addr, timeout)
}

// interrupt cancels connection attempts and rejects later ones: a node that stops must not
// wait for hosts that do not answer.
func (t *Transport) interrupt() { t.cease() }

// Shutdown implements memberlist.Transport.
func (t *Transport) Shutdown() error {
	var err error
	t.once.Do(func() {
		close(t.closed)
		t.cease()
		err = errors.Join(t.Listener.Close(), t.packets.Close())
	})
	t.wg.Wait()
	return err
}

func (t *Transport) acceptStreams() {
	for {
		conn, err := t.Listener.Accept()
		if err != nil {
			if !t.pause() {
				return
			}
			continue
		}
		select {
		case t.streamCh <- conn:
		case <-t.closed:
			_ = conn.Close()
			return
		}
	}
}

// maxPacket is the largest UDP payload.
const maxPacket = 65536

func (t *Transport) readPackets() {
	buf := make([]byte, maxPacket)
	for {
		n, from, err := t.packets.ReadFrom(buf)
		if err != nil {
			if !t.pause() {
				return
			}
			continue
		}
		if n == 0 {
			continue
		}
		p := &memberlist.Packet{Buf: append([]byte(nil), buf[:n]...), From: from, Timestamp: time.Now()}
		select {
		case t.packetCh <- p:
		case <-t.closed:
			return
		}
	}
}

// pause keeps a broken socket from spinning; false means the transport closed.
func (t *Transport) pause() bool {
	select {
	case <-t.closed:
		return false
	case <-time.After(10 * time.Millisecond):
		return true
	}
}
