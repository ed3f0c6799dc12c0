package owner

import (
	"io"
	"net"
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
