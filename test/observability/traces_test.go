//go:build system

package observability

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/clawd/test/cluster"
)

// collector takes what nodes export, as an OpenTelemetry collector does.
type collector struct {
	url string

	mu    sync.Mutex
	spans []map[string]any
	wrong []string
}

func newCollector(t *testing.T) *collector {
	t.Helper()
	c := &collector{}
	srv := httptest.NewServer(c)
	t.Cleanup(srv.Close)
	c.url = srv.URL
	return c
}

// ServeHTTP implements http.Handler.
func (c *collector) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	var m struct {
		ResourceSpans []struct {
			ScopeSpans []struct{ Spans []map[string]any }
		}
	}
	err := json.NewDecoder(r.Body).Decode(&m)
	c.mu.Lock()
	defer c.mu.Unlock()
	if err != nil || r.Method != http.MethodPost || r.URL.Path != "/v1/traces" || r.Header.Get("Content-Type") != "application/json" {
		c.wrong = append(c.wrong, fmt.Sprint(r.Method, " ", r.URL, " ", err))
	}
	for _, rs := range m.ResourceSpans {
		for _, ss := range rs.ScopeSpans {
			c.spans = append(c.spans, ss.Spans...)
		}
	}
	_, _ = io.WriteString(w, "{}")
}

// getsSpans checks that a traced call becomes a span at the collector and a line with the trace ID in the access log,
// and that denials on the fast path are logged.
func (c *collector) getsSpans(t *testing.T, ctx context.Context, f *cluster.Cluster) {
	t.Helper()
	const trace = "4bf92f3577b34da6a3ce929d0e0e4736"
	n := f.Nodes()[1]
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+n.HTTP+"/v1/agents/traced/consume?tokens=999", nil)
	must(t, err)
	req.Header.Set("Traceparent", "00-"+trace+"-00f067aa0ba902b7-01")
	for range 2 { // the second is denied
		resp, err := http.DefaultClient.Do(req)
		must(t, err)
		must(t, resp.Body.Close())
		if !strings.HasPrefix(resp.Header.Get("Traceresponse"), "00-"+trace+"-") {
			t.Errorf("traceresponse is %q", resp.Header.Get("Traceresponse"))
		}
	}
	err = cluster.Until(ctx, func(context.Context) error {
		c.mu.Lock()
		defer c.mu.Unlock()
		found := 0
		for _, s := range c.spans {
			if strings.EqualFold(fmt.Sprint(s["traceId"]), trace) && s["name"] == "POST /v1/agents/{agent}/consume" && strings.EqualFold(fmt.Sprint(s["parentSpanId"]), "00f067aa0ba902b7") && s["kind"] == 2.0 {
				found++
			}
		}
		if found < 2 {
			return fmt.Errorf("%d of 2 spans of %d", found, len(c.spans))
		}
		return nil
	})
	if err != nil || len(c.wrong) > 0 {
		t.Error(errors.Join(err, fmt.Errorf("refused: %q", c.wrong)))
	}
	log := n.Log()
	for _, want := range []string{"trace_id=" + trace, "status=429", "msg=access"} {
		if !strings.Contains(log, want) {
			t.Errorf("the access log has no %s", want)
		}
	}
}
