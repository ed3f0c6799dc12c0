//go:build system

package gateways

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/node"
)

// relays make one node reachable at both addresses of the guides. A frozen relay behaves as a process after SIGSTOP: connections
// open and stay open, and nothing answers.
type relays struct {
	gateway, api string // addresses with the ports of both relays
	frozen       [2]atomic.Bool
}

func relay(t *testing.T, n *node.Node, gateway string) *relays {
	t.Helper()
	r := &relays{gateway: freeAddr(t), api: freeAddr(t)}
	var all sync.WaitGroup
	t.Cleanup(all.Wait)
	for i, host := range []string{"127.0.0.2", "127.0.0.3"} {
		for from, to := range map[string]string{r.gateway: gateway, r.api: n.HTTPAddr()} {
			l, err := net.Listen("tcp", net.JoinHostPort(host, portOf(from)))
			if err != nil {
				t.Fatal(err)
			}
			context.AfterFunc(t.Context(), func() { _ = l.Close() })
			all.Go(func() {
				for c, err := l.Accept(); err == nil; c, err = l.Accept() {
					all.Go(func() { forward(t.Context(), c, to, &r.frozen[i]) })
				}
			})
		}
	}
	return r
}

// forward copies between a client and a node, until one of them closes its connection or ctx ends.
func forward(ctx context.Context, client net.Conn, to string, frozen *atomic.Bool) {
	defer client.Close()
	server, err := net.Dial("tcp", to)
	if err != nil {
		return
	}
	end := func() { _, _ = client.Close(), server.Close() }
	defer context.AfterFunc(ctx, end)()
	var both sync.WaitGroup
	for _, pair := range [][2]net.Conn{{client, server}, {server, client}} {
		both.Go(func() {
			defer end()
			_, _ = io.Copy(freezable{pair[0], frozen, ctx.Done()}, pair[1])
			if frozen.Load() {
				<-ctx.Done()
			}
		})
	}
	both.Wait()
}

// freezable is a writer that blocks until the end of the test once it is frozen.
type freezable struct {
	to     io.Writer
	frozen *atomic.Bool
	ended  <-chan struct{}
}

func (f freezable) Write(p []byte) (int, error) {
	if f.frozen.Load() {
		<-f.ended
		return 0, net.ErrClosed
	}
	return f.to.Write(p)
}

// awaitStatus repeats a request until it has had a status several times in a row. A busy machine may cause timeouts before that.
// Each attempt ends before the default timeout of any gateway, of which Traefik's 30 seconds are the shortest.
func awaitStatus(t *testing.T, url string, want, times int) {
	t.Helper()
	client := http.Client{Timeout: 25 * time.Second}
	deadline, got, row := time.Now().Add(patience), "", 0
	for now := range time.Tick(20 * time.Millisecond) {
		req, err := http.NewRequestWithContext(t.Context(), http.MethodPost, url, http.NoBody)
		if err != nil {
			t.Fatal(err)
		}
		req.SetBasicAuth("ada", "secret")
		req.Header.Set("X-User", "ada")
		if resp, err := client.Do(req); err != nil {
			got, row = err.Error(), 0
		} else {
			_, got, row = resp.Body.Close(), resp.Status, row+1
			if resp.StatusCode != want {
				row = 0
			}
		}
		if row == times {
			return
		}
		if now.After(deadline) {
			t.Fatalf("got %s, want %d", got, want)
		}
	}
}

// With the timeouts of the guides, a gateway uses the second node while the first is frozen, and follows its choice while both are.
func TestGatewaysWithFrozenNodes(t *testing.T) {
	gateways := httpGateways(t)
	gateways["Envoy"] = envoy(t)
	app := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(http.StatusAccepted) }))
	t.Cleanup(app.Close)
	for name, g := range gateways {
		refusal := http.StatusServiceUnavailable
		if name == "nginx" || name == "Envoy" {
			refusal = http.StatusInternalServerError
		}
		for choice, g := range map[string]gateway{"denies": g, "allows": g.allowing(t)} {
			t.Run(name+" "+choice, func(t *testing.T) {
				t.Parallel()
				n, key := startNode(t)
				port, agent := n.Gateways().Check, "ada"
				if name == "Envoy" {
					port, agent = n.Gateways().Envoy, "edge/user=ada"
				}
				limit(t, n, agent, 1)
				nodes := relay(t, n, port)
				url := g.start(t, app.Listener.Addr().String(), nodes, key)
				awaitStatus(t, url, http.StatusTooManyRequests, 2) // only a node gives this answer
				want := http.StatusAccepted
				nodes.frozen[0].Store(true)
				if choice == "denies" {
					want = refusal
					awaitStatus(t, url, http.StatusTooManyRequests, 4)
				}
				nodes.frozen[1].Store(true)
				awaitStatus(t, url, want, 1)
			})
		}
	}
}
