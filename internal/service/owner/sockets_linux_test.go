//go:build !otheros

package owner

import (
	"cmp"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"testing"
)

func TestOwnerOfOtherEnd(t *testing.T) {
	t.Parallel()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = l.Close() }()
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = client.Close() }()
	if uid, known := OfOtherEnd(client, false); !known || uid != os.Geteuid() {
		t.Errorf("a server that has not accepted yet: %d %v", uid, known)
	}
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = server.Close() }()
	for name, end := range map[string]struct {
		conn     net.Conn
		accepted bool
	}{"the client": {server, true}, "the server": {client, false}} {
		if uid, known := OfOtherEnd(end.conn, end.accepted); !known || uid != os.Geteuid() {
			t.Errorf("%s: %d %v", name, uid, known)
		}
	}
	_ = client.Close()
	_, _ = io.Copy(io.Discard, server)
	if _, known := OfOtherEnd(server, true); known {
		t.Error("a client that has closed its socket has a user")
	}
}

// Both ways to find a socket report the same user. Root gives the socket to another user first, so that 0 is a wrong answer.
func TestLookUpAgreesWithTheTables(t *testing.T) {
	t.Parallel()
	l, err := net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)})
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	c, err := net.DialTCP("tcp", nil, l.Addr().(*net.TCPAddr))
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	f, err := c.File()
	if err != nil {
		t.Fatal(err)
	}
	want := cmp.Or(os.Geteuid(), 65534)
	if err := errors.Join(f.Chown(want, -1), f.Close()); err != nil {
		t.Fatal(err)
	}
	client, server := netip.MustParseAddrPort(c.LocalAddr().String()), netip.MustParseAddrPort(l.Addr().String())
	if uid, found := lookUpSocket(client, server); !found || uid != want {
		t.Errorf("lookup: %d %v", uid, found)
	}
	if uid, found := searchTables(client, server, true); !found || uid != want {
		t.Errorf("tables: %d %v", uid, found)
	}
	if uid, found := lookUpSocket(server, netip.AddrPort{}); !found || uid != os.Geteuid() {
		t.Errorf("listener: %d %v", uid, found)
	}
	for what, remote := range map[string]netip.AddrPort{"was not accepted": client, "does not exist": netip.AddrPortFrom(client.Addr(), 1)} {
		if _, found := lookUpSocket(server, remote); found {
			t.Errorf("a connection that %s has a user", what)
		}
	}
}
