//go:build system

package gateways

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

// startCluster starts two processes with Envoy's port at the addresses of the guide.
func startCluster(ctx context.Context, t *testing.T, port string) *cluster.Cluster {
	t.Helper()
	bin, err := cluster.Binary()
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(cluster.RemoveBinary)
	c := cluster.New(bin, t.TempDir())
	t.Cleanup(func() {
		if err := c.Close(); err != nil {
			t.Error(err)
		}
	})
	for name, host := range map[string]string{"a": "127.0.0.2", "b": "127.0.0.3"} {
		if _, err := c.Add(name, "--envoy-addr", net.JoinHostPort(host, port)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(c.StartAll(ctx), c.Assembled(ctx, c.Nodes()...)); err != nil {
		t.Fatal(err)
	}
	return c
}

// With the configuration of the guide, concurrent clients see no failure while each node in turn stops, crashes and returns.
func TestEnvoyWhileNodesRestart(t *testing.T) {
	const clients, agent = 16, "edge/user=ada"
	g := envoy(t).edited(t, `\b(1s|0\.25s)\b`, "120s") // the intervals stay
	ctx, cancel := context.WithTimeout(t.Context(), 2*patience)
	defer cancel()
	await := func(holds func(context.Context) error) {
		t.Helper()
		if err := cluster.Until(ctx, holds); err != nil {
			t.Fatal(err)
		}
	}
	addr := freeAddr(t)
	c := startCluster(ctx, t, portOf(addr))
	nodes := c.Nodes()
	policy := `{"capacity":1000000000,"refill_rate":1,"interval_seconds":86400}`
	await(func(ctx context.Context) error {
		return send(ctx, http.MethodPut, "http://"+nodes[0].HTTP+"/v1/policies/edge%2Fuser=ada", policy)
	})
	if _, err := cluster.Converged(ctx, nodes...); err != nil {
		t.Fatal(err)
	}
	var served atomic.Int64
	app := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { served.Add(1) }))
	t.Cleanup(app.Close)
	url := g.start(t, app.Listener.Addr().String(), &relays{gateway: addr, api: nodes[0].HTTP}, "ock_unused")

	// restart ends each node under load, and waits until Envoy uses the node again.
	restart := func(end func(*cluster.Node) error) {
		var done atomic.Bool
		var all sync.WaitGroup
		defer all.Wait()
		defer done.Store(true)
		for range clients {
			all.Go(func() {
				for !done.Load() {
					if err := send(ctx, http.MethodGet, url, ""); err != nil {
						t.Error(err)
						return
					}
				}
			})
		}
		used := func(n *cluster.Node) {
			await(func(ctx context.Context) error {
				count, err := n.Metric(ctx, `clawd_envoy_descriptors_total{result="allowed"}`)
				if err == nil && count < 100 && !t.Failed() {
					return fmt.Errorf("node %s has decided %v requests", n.Name, count)
				}
				return err
			})
		}
		for _, n := range nodes {
			used(n)
			if err := errors.Join(end(n), n.Start(ctx)); err != nil {
				t.Fatal(err)
			}
			used(n)
		}
	}

	before := served.Load()
	restart((*cluster.Node).Stop)
	// Two nodes can agree on a total by chance, while each lacks the last decisions of the other.
	await(func(ctx context.Context) error {
		counted, err := cluster.Totals(ctx, agent, nodes...)
		if want := served.Load() - before; err == nil && counted != want {
			return fmt.Errorf("the nodes have counted %d requests, the application %d", counted, want)
		}
		return err
	})
	restart((*cluster.Node).Kill)
	t.Logf("%d requests", served.Load())
}

// send makes a request as the user ada, and returns an error unless it succeeds.
func send(ctx context.Context, method, url, body string) error {
	req, err := http.NewRequestWithContext(ctx, method, url, strings.NewReader(body))
	if err != nil {
		return err
	}
	req.Header.Set("Content-Type", "application/json")
	req.Header.Set("X-User", "ada")
	resp, err := keptAlive.Do(req)
	if err != nil {
		return err
	}
	if resp.StatusCode >= http.StatusMultipleChoices {
		err = fmt.Errorf("%s %s: %s", method, url, resp.Status)
	}
	return errors.Join(err, resp.Body.Close())
}

// keptAlive keeps a connection for each concurrent client.
var keptAlive = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}}
