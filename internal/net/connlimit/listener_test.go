package connlimit

import (
	"io"
	"net"
	"net/netip"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// fixture is a listener with the connections that it has accepted.
type fixture struct {
	t        *testing.T
	listener *Listener
	in       chan net.Conn
	from     chan string

	mu      sync.Mutex
	refused map[bool]int // by whether the limit of an address was reached
}

// disguising gives each connection the next address of a channel. macOS has only 127.0.0.1.
type disguising struct {
	net.Listener
	from chan string
}

func (l disguising) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return disguised{c.(*net.TCPConn), &net.TCPAddr{IP: net.ParseIP(<-l.from)}}, nil
}

type disguised struct {
	*net.TCPConn
	from net.Addr
}

func (c disguised) RemoteAddr() net.Addr { return c.from }

func open(t *testing.T, b Bounds) *fixture {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	h := &fixture{t: t, in: make(chan net.Conn, 16), from: make(chan string, 16), refused: map[bool]int{}}
	h.listener = New(disguising{l, h.from}, Options{Bounds: b, Refusal: []byte("full"), Refused: func(_ net.Addr, perAddress bool) {
		h.mu.Lock()
		defer h.mu.Unlock()
		h.refused[perAddress]++
	}})
	done := make(chan struct{})
	go func() {
		defer close(done)
		for {
			c, err := h.listener.Accept()
			if err != nil {
				return
			}
			h.in <- c
		}
	}()
	t.Cleanup(func() {
		if err := l.Close(); err != nil {
			t.Error(err)
		}
		<-done
	})
	return h
}

// visit opens a connection that seems to come from an address.
func (h *fixture) visit(from string) net.Conn {
	h.t.Helper()
	h.from <- from
	d := net.Dialer{Timeout: 5 * time.Second}
	c, err := d.Dial("tcp", h.listener.Addr().String())
	if err != nil {
		h.t.Fatal(err)
	}
	h.t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(5 * time.Second))
	return c
}

func (h *fixture) enters(from string) net.Conn {
	h.t.Helper()
	h.visit(from)
	select {
	case c := <-h.in:
		return c
	case <-time.After(5 * time.Second):
		h.t.Fatalf("a visitor from %s was not let in", from)
		return nil
	}
}

func (h *fixture) turnsAway(from string, perAddress bool) {
	h.t.Helper()
	h.mu.Lock()
	before := h.refused[perAddress]
	h.mu.Unlock()
	answer, err := io.ReadAll(h.visit(from))
	h.mu.Lock()
	defer h.mu.Unlock()
	if err != nil || string(answer) != "full" || h.refused[perAddress] != before+1 {
		h.t.Errorf("a visitor from %s was told %q (%v) and counted %v", from, answer, err, h.refused)
	}
}

func TestConnectionsAreBoundedInAllAndFromOneAddress(t *testing.T) {
	h := open(t, Bounds{Total: 3, PerAddress: 2})
	first := h.enters("127.0.0.1")
	h.enters("127.0.0.1")
	h.turnsAway("127.0.0.1", true)
	other := h.enters("127.0.0.2")
	h.turnsAway("127.0.0.3", false)

	for range 2 { // closing twice makes room once
		_ = first.Close()
	}
	h.enters("127.0.0.1")
	h.turnsAway("127.0.0.1", true)
	h.turnsAway("127.0.0.3", false)
	_ = other.Close()
	h.enters("127.0.0.3")
	if n := h.listener.Open(); n != 3 {
		t.Errorf("%d are counted as open, want 3", n)
	}
}

func TestNoAddressIsRememberedOnceItIsGone(t *testing.T) {
	h := open(t, Bounds{Total: 2, PerAddress: 1})
	for _, from := range []string{"127.0.0.1", "127.0.0.2", "127.0.0.3"} {
		_ = h.enters(from).Close()
	}
	h.listener.mu.Lock()
	defer h.listener.mu.Unlock()
	if len(h.listener.from) != 0 || h.listener.total != 0 {
		t.Errorf("remembered: %v, %d in all", h.listener.from, h.listener.total)
	}
}

func TestAddressesOfOneHostAreOne(t *testing.T) {
	for a, b := range map[string]string{
		"[2001:db8:1:2::1]:80": "[2001:db8:1:2:ffff::9]:81",
		"1.2.3.4:80":           "[::ffff:1.2.3.4]:81",
		"[fe80::1%eth0]:80":    "[fe80::2%eth1]:80",
	} {
		if x, y := hostOf(address(a)), hostOf(address(b)); x != y || !x.IsValid() {
			t.Errorf("%s is counted by %v, %s by %v", a, x, b, y)
		}
	}
	if x, y := hostOf(address("[2001:db8:1:2::1]:80")), hostOf(address("[2001:db8:1:3::1]:80")); x == y {
		t.Errorf("two hosts are counted as %v", x)
	}
	if x := hostOf(address("@pipe")); x != (netip.Addr{}) {
		t.Errorf("what is no address is counted by %v", x)
	}
}

type address string

func (address) Network() string  { return "tcp" }
func (a address) String() string { return string(a) }
