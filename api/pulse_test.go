package api_test

import (
	"context"
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// gateOf admits every request as one caller.
type gateOf struct{ caller *access.Caller }

func (g gateOf) Identify([]byte, access.Origin, int64) (*access.Caller, access.Verdict) {
	return g.caller, access.Admitted
}

func pulses(t *testing.T, text string) wire.PulseHistory {
	t.Helper()
	_, data, ok := strings.Cut(text, "event: history\ndata: ")
	if !ok {
		t.Fatalf("no history in %q", text)
	}
	var h wire.PulseHistory
	if err := json.Unmarshal([]byte(strings.TrimSpace(data)), &h); err != nil {
		t.Fatal(err)
	}
	return h
}

func get(t *testing.T, h http.Handler, target string, headers ...string) *httptest.ResponseRecorder {
	t.Helper()
	req := httptest.NewRequest(http.MethodGet, target, nil)
	for _, s := range headers {
		name, value, _ := strings.Cut(s, ": ")
		req.Header.Set(name, value)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, req)
	return w
}

func TestTheStreamOfFiguresBeginsWithWhatIsRemembered(t *testing.T) {
	h, err := api.NewPublic(api.Options{Public: newDouble()})
	if err != nil {
		t.Fatal(err)
	}
	w := get(t, h, "/v1/stream/stats?once")
	if got := w.Header().Get("Content-Type"); w.Code != http.StatusOK || got != wire.ContentTypeEvents {
		t.Fatalf("%d %s", w.Code, got)
	}
	all := pulses(t, w.Body.String())
	if len(all.Pulses) != 3 || all.Node != "a" || all.Pulses[2].Seq != 3 || all.Pulses[0].Limiter.Allowed != 10 {
		t.Errorf("history %+v", all)
	}
	if c := all.Pulses[2].Cluster; c == nil || c.Heard != 2 || len(c.Nodes) != 2 || c.Nodes[1].Limiter != nil {
		t.Errorf("the cluster is %+v", c)
	}
	if len(all.Pulses[0].Pools) != 1 || all.Pulses[0].Pools[0].Name != "mine" {
		t.Errorf("pools %+v, want the tenant's alone", all.Pulses[0].Pools)
	}
	if !strings.Contains(w.Body.String(), "id: 3\n") {
		t.Errorf("nothing to resume by in %q", w.Body)
	}
	for after, want := range map[string]int{"2": 1, "3": 3, "99": 3} { // 3, 99: of a process before this one
		if got := len(pulses(t, get(t, h, "/v1/stream/stats?once=1", "Last-Event-ID: "+after).Body.String()).Pulses); got != want {
			t.Errorf("after %s: %d samples, want %d", after, got, want)
		}
	}
	for _, bad := range []*httptest.ResponseRecorder{
		get(t, h, "/v1/stream/stats?once=1", "Last-Event-ID: x"), get(t, h, "/v1/stream/stats?once=maybe"), get(t, h, "/v1/stream/stats?more=1"),
	} {
		if bad.Code != http.StatusBadRequest {
			t.Errorf("%d %s", bad.Code, bad.Body)
		}
	}
}

// A caller of one tenant does not see the figures of the others.
func TestATenantSeesNoFiguresOfTheNode(t *testing.T) {
	g := access.NewGuard(access.Options{})
	g.Load(func() {})
	if err := g.LearnTenant("other", access.TenantRecord{}.Encode(), false); err != nil {
		t.Fatal(err)
	}
	caller, _ := g.Identify(nil, access.Local, 0)
	for _, c := range []struct {
		role   access.Role
		tenant string
		shown  bool
	}{
		{access.ReadOnly, "other", false},
		{access.TenantAdmin, "other", false},
		{access.Operator, "other", true},
		{access.Admin, "other", true},
		{access.ReadOnly, api.DefaultTenant, true},
	} {
		as := *caller
		as.Role = c.role
		as.Tenant, _ = g.Tenant(c.tenant)
		h, err := api.NewPublic(api.Options{Public: newDouble(), Gate: gateOf{&as}})
		if err != nil {
			t.Fatal(err)
		}
		p := pulses(t, get(t, h, "/v1/stream/stats?once=1", "Last-Event-ID: 2").Body.String()).Pulses[0]
		if (p.Cluster != nil) != c.shown {
			t.Errorf("%s of %s sees the sums of the cluster", c.role, c.tenant)
		}
		if (p.Limiter != nil) != c.shown {
			t.Errorf("%s of %s: figures of the node shown %v", c.role, c.tenant, p.Limiter != nil)
		}
		if want := map[bool]string{true: "mine", false: "theirs"}[c.tenant == api.DefaultTenant]; len(p.Pools) != 1 || p.Pools[0].Name != want {
			t.Errorf("%s of %s sees pools %+v", c.role, c.tenant, p.Pools)
		}
	}
}

// pulser is a node that wakes its watchers at will.
type pulser struct {
	*double
	pulse sync.Mutex
	list  []wire.Pulse
	next  chan struct{}
}

func (p *pulser) Pulses(_ context.Context, after uint64, _ bool) (string, []wire.Pulse, <-chan struct{}) {
	p.pulse.Lock()
	defer p.pulse.Unlock()
	return "a", p.list[min(after, uint64(len(p.list))):], p.next
}

func (p *pulser) beat() {
	p.pulse.Lock()
	defer p.pulse.Unlock()
	p.list = append(p.list, wire.Pulse{Seq: uint64(len(p.list)) + 1})
	close(p.next)
	p.next = make(chan struct{})
}

func TestTheStreamOfFiguresGoesOnAndIsBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		stopping := make(chan struct{})
		p := &pulser{double: newDouble(), next: make(chan struct{})}
		h, err := api.NewPublic(api.Options{Public: p, Stopping: stopping, Heartbeat: time.Second})
		if err != nil {
			t.Fatal(err)
		}
		first := watch(h, "/v1/stream/stats")
		if got := first.event(t); !strings.Contains(got, "event: history") {
			t.Fatalf("got %q", got)
		}
		synctest.Wait()
		p.beat()
		if got := first.event(t); !strings.Contains(got, "id: 1\nevent: pulse\n") {
			t.Errorf("got %q", got)
		}
		streams := []*client{first}
		for len(streams) < 64 {
			c := watch(h, "/v1/stream/stats")
			c.event(t)
			streams = append(streams, c)
		}
		if w := get(t, h, "/v1/stream/stats?once=1"); w.Code != http.StatusServiceUnavailable {
			t.Errorf("one more than 64: %d", w.Code)
		}
		first.end()
		<-first.done
		if w := get(t, h, "/v1/stream/stats?once=1"); w.Code != http.StatusOK {
			t.Errorf("when one has gone: %d", w.Code)
		}
		close(stopping)
		for _, c := range streams[1:] {
			go func() { _, _ = c.lines.WriteTo(discard{}) }()
			<-c.done
		}
	})
}

type discard struct{}

func (discard) Write(b []byte) (int, error) { return len(b), nil }

func TestWhoAmI(t *testing.T) {
	h, err := api.NewPublic(api.Options{Public: newDouble()})
	if err != nil {
		t.Fatal(err)
	}
	var who wire.Identity
	if err := json.Unmarshal(get(t, h, "/v1/whoami").Body.Bytes(), &who); err != nil {
		t.Fatal(err)
	}
	if who.Role != "admin" || who.Tenant != api.DefaultTenant || len(who.Rights) != len(access.Rights) {
		t.Errorf("without a gate: %+v", who)
	}
	g := access.NewGuard(access.Options{})
	caller, _ := g.Identify(nil, access.Local, 0)
	h, err = api.NewPublic(api.Options{Public: newDouble(), Gate: gateOf{caller}})
	if err != nil {
		t.Fatal(err)
	}
	w := get(t, h, "/v1/whoami")
	if err := json.Unmarshal(w.Body.Bytes(), &who); err != nil {
		t.Fatal(err)
	}
	for _, r := range access.Rights {
		if strings.Contains(w.Body.String(), `"`+r.String()+`"`) != caller.May(r) {
			t.Errorf("%s: %s", r, w.Body)
		}
	}
}

// The quantiles cover the calls since the previous read.
func TestLatencyOfLately(t *testing.T) {
	reg := prometheus.NewRegistry()
	now := time.Unix(0, 0)
	took := time.Duration(0)
	h, err := api.NewPublic(api.Options{Public: newDouble(), Registerer: reg, Now: func() time.Time { now = now.Add(took); return now }})
	if err != nil {
		t.Fatal(err)
	}
	l, err := api.NewLatency(reg)
	if err != nil {
		t.Fatal(err)
	}
	if at, ok := l.Since(0.5); ok {
		t.Errorf("%v without a call", at)
	}
	ask := func(n int, d time.Duration) {
		took = d
		for range n {
			h.ServeHTTP(httptest.NewRecorder(), httptest.NewRequest(http.MethodPost, "/v1/agents/a/consume", nil))
		}
	}
	ask(1000, 4*time.Second)
	l.Since()
	ask(98, 2*time.Millisecond)
	ask(2, 2*time.Second)
	at, ok := l.Since(0.5, 0.99)
	if !ok || at[0] < 0.001 || at[0] > 0.005 || at[1] < 1 || at[1] > 5 {
		t.Errorf("p50 %v, p99 %v", at[0], at[1])
	}
}

func (gateOf) CountRejection([]byte, int64) {}
