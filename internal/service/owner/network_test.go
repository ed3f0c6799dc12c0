package owner

import (
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/net/network"
)

// Gossip of other users is ignored, and answered by none of them.
func TestGossipOfOtherUsersIsIgnored(t *testing.T) {
	t.Parallel()
	foreign := map[string]bool{}
	uid := func(addr net.Addr) int {
		if foreign[addr.String()] {
			return os.Geteuid() + 1000
		}
		return os.Geteuid()
	}
	u := &userNetwork{
		Network: network.System{}, log: slog.New(slog.DiscardHandler),
		sender:   func(a netip.AddrPort) (int, bool) { return uid(net.UDPAddrFromAddrPort(a)), true },
		otherEnd: func(c net.Conn, _ bool) (int, bool) { return uid(c.RemoteAddr()), true },
	}
	packets, err := u.ListenPacket(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = packets.Close() }()
	streams, err := u.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = streams.Close() }()

	send := func(text string, isForeign bool) {
		t.Helper()
		c, err := net.Dial("udp", packets.LocalAddr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		foreign[c.LocalAddr().String()] = isForeign
		if _, err := c.Write([]byte(text)); err != nil {
			t.Fatal(err)
		}
	}
	send("other", true)
	send("own", false)
	buf := make([]byte, 10)
	_ = packets.SetReadDeadline(time.Now().Add(5 * time.Second))
	if n, _, err := packets.ReadFrom(buf); err != nil || string(buf[:n]) != "own" {
		t.Errorf("%q %v", buf[:n], err)
	}

	var dialled []net.Conn
	for _, isForeign := range []bool{true, false} {
		c, err := net.Dial("tcp", streams.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close() }()
		foreign[c.LocalAddr().String()] = isForeign
		dialled = append(dialled, c)
	}
	c, err := streams.Accept()
	if err != nil || c.RemoteAddr().String() != dialled[1].LocalAddr().String() {
		t.Errorf("%v %v", c, err)
	}
	_ = c.Close()

	foreign[streams.Addr().String()] = true
	if _, err := u.Dial(t.Context(), streams.Addr().String()); !errors.Is(err, errGossipOfOtherUser) {
		t.Error(err)
	}
}

func TestAClosedSocketIsNotReportedAsAnotherUser(t *testing.T) {
	t.Parallel()
	var log strings.Builder
	u := &userNetwork{log: slog.New(slog.NewTextHandler(&log, nil))}
	from := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 7946}
	if u.admits(from, 0, false) || log.Len() > 0 {
		t.Errorf("a closed socket is admitted, or causes a warning: %s", &log)
	}
	if u.admits(from, os.Geteuid()+1000, true) || !strings.Contains(log.String(), "another user") {
		t.Errorf("another user is admitted, or causes no warning: %s", &log)
	}
}

func TestDialNamesTheCauseOfARefusal(t *testing.T) {
	t.Parallel()
	node, err := network.System{}.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = node.Close() }()
	for _, peer := range []struct {
		name  string
		uid   int
		known bool
		want  error
	}{
		{"this user", os.Geteuid(), true, nil},
		{"another user", os.Geteuid() + 1000, true, errGossipOfOtherUser},
		{"an unknown user", 0, false, errUnknownUser},
	} {
		u := &userNetwork{Network: network.System{}, otherEnd: func(net.Conn, bool) (int, bool) { return peer.uid, peer.known }}
		c, err := u.Dial(t.Context(), node.Addr().String())
		if !errors.Is(err, peer.want) {
			t.Errorf("a node of %s: got %v, want %v", peer.name, err, peer.want)
		}
		if err == nil {
			_ = c.Close()
		}
	}
}

func TestOwnerOfSender(t *testing.T) {
	t.Parallel()
	for _, at := range []string{"127.0.0.1:0", "0.0.0.0:0"} {
		c, err := net.ListenPacket("udp", at)
		if err != nil {
			t.Fatal(err)
		}
		addr := netip.AddrPortFrom(netip.MustParseAddr("127.0.0.1"), uint16(c.LocalAddr().(*net.UDPAddr).Port))
		if uid, known := ofSender(addr); known != socketsHaveOwners() || known && uid != os.Geteuid() {
			t.Errorf("%s: %d %v", at, uid, known)
		}
		_ = c.Close()
		if _, known := ofSender(addr); known {
			t.Errorf("%s: a closed socket has a user", at)
		}
	}
}
