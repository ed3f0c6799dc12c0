package sidecar_test

import (
	"log/slog"
	"net"
	"net/http"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/listener"
	"github.com/openclaw/clawd/sidecar"
)

// callWhileLoading calls an unknown upstream of a node that goes on loading for some time after the call has arrived.
func callWhileLoading(t *testing.T, loading time.Duration, patience listener.Patience) *http.Response {
	t.Helper()
	loaded, log := make(chan struct{}), slog.New(slog.DiscardHandler)
	guard := access.NewGuard(access.Options{})
	guard.Load(func() {})
	l := must(net.Listen("tcp", anyPort))
	server := must(sidecar.Serve(l, sidecar.Options{
		Settings: sidecar.Settings{Models: []string{"up=http://127.0.0.1:1"}},
		API:      api.Options{Gate: guard, Loaded: loaded, Logger: log, Registerer: prometheus.NewRegistry()},
		Listener: listener.Options{Patience: patience, MaxRequests: 1, Log: log},
		Front: func(proxy http.Handler) http.Handler {
			return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				defer time.AfterFunc(loading, func() { close(loaded) }).Stop()
				proxy.ServeHTTP(w, r)
			})
		},
	}))
	defer func() { must(0, server.Stop(t.Context())) }()
	resp := must(http.Get("http://" + l.Addr().String() + "/unknown/v1/models"))
	must(0, resp.Body.Close())
	return resp
}

func TestACallWaitsForANodeThatLoads(t *testing.T) {
	t.Parallel()
	if resp := callWhileLoading(t, 100*time.Millisecond, listener.Patience{}); resp.StatusCode != http.StatusNotFound {
		t.Errorf("after a short start, the call gets %d", resp.StatusCode)
	}
	resp := callWhileLoading(t, time.Hour, listener.Patience{Body: 100 * time.Millisecond})
	if wait := resp.Header.Get("Retry-After"); resp.StatusCode != http.StatusServiceUnavailable || wait != "5" {
		t.Errorf("during a long start, the call gets %d with Retry-After %q", resp.StatusCode, wait)
	}
}
