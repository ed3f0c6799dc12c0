package node

import (
	"context"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"

	"github.com/openclaw/clawd/internal/net/network"
)

// testNetwork is the system's network. A test in virtual time replaces it with a simulated network.
var testNetwork network.Network = network.System{}

func dialContext(ctx context.Context, _, addr string) (net.Conn, error) {
	return testNetwork.Dial(ctx, addr)
}

func dialTCP(addr string) (net.Conn, error) { return testNetwork.Dial(context.Background(), addr) }

// startServer is httptest.NewServer on testNetwork.
func startServer(t *testing.T, h http.Handler) *httptest.Server {
	t.Helper()
	l, err := testNetwork.Listen(t.Context(), "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	s := &httptest.Server{Listener: l, Config: &http.Server{Handler: h}}
	s.Start()
	return s
}
