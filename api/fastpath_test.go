package api_test

import (
	"bufio"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"reflect"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/fastpath"
)

// way is a server with a backend of its own, with or without the fast path.
type way struct {
	addr    string
	trust   *tls.Config // nil without TLS
	backend *double
	handler *countingHandler
}

// countingHandler counts the requests that the fast path answers.
type countingHandler struct {
	fastpath.Handler
	answered int
}

func (c *countingHandler) Answer(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	out, ok := c.Handler.Answer(ctx, req, out)
	if ok {
		c.answered++
	}
	return out, ok
}

func newWay(t *testing.T, fast, legacy bool) *way {
	return newGatedWay(t, fast, legacy, nil)
}

func newGatedWay(t *testing.T, fast, legacy bool, gate api.Gate) *way {
	return startWay(t, wayOptions{fast: fast, legacy: legacy, gate: gate})
}

type wayOptions struct {
	fast, legacy bool
	checks       bool // it is the check listener
	encrypted    bool
	gate         api.Gate
}

func (o wayOptions) handlers(backend *double) (general http.Handler, fast fastpath.Handler, err error) {
	options := api.Options{
		Public: backend, Registerer: prometheus.NewRegistry(), LegacyHeaders: o.legacy, Gate: o.gate,
		RequestID: func() string { return "id" },
	}
	var errFast error
	if o.checks {
		general, err = api.NewCheck(options)
		fast, errFast = api.NewFastCheck(options)
	} else {
		general, err = api.NewPublic(options)
		fast, errFast = api.NewFastPath(options)
	}
	return general, fast, errors.Join(err, errFast)
}

// encrypt makes l speak TLS, and returns the configuration of its clients.
func encrypt(l net.Listener) (net.Listener, *tls.Config) {
	s := httptest.NewTLSServer(nil) // for its certificate
	defer s.Close()
	trust := &tls.Config{RootCAs: x509.NewCertPool(), ServerName: "127.0.0.1", ClientSessionCache: tls.NewLRUClientSessionCache(1)}
	trust.RootCAs.AddCert(s.Certificate())
	return tls.NewListener(l, &tls.Config{Certificates: s.TLS.Certificates}), trust
}

func (w *way) dial() (net.Conn, error) {
	if w.trust != nil {
		return tls.Dial("tcp", w.addr, w.trust)
	}
	return net.Dial("tcp", w.addr)
}

func startWay(t *testing.T, o wayOptions) *way {
	w := &way{backend: newDouble()}
	h, handler, err := o.handlers(w.backend)
	if err != nil {
		t.Fatal(err)
	}
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	w.addr = l.Addr().String()
	if o.encrypted {
		l, w.trust = encrypt(l)
	}
	srv := &http.Server{Handler: h, ConnState: fastpath.ConnState}
	wait := func(context.Context) error { return nil }
	if o.fast {
		w.handler = &countingHandler{Handler: handler}
		f := fastpath.Listen(l, fastpath.Options{Handler: w.handler, Checks: o.checks})
		l, wait = f, f.Wait
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		_ = srv.Serve(l)
	}()
	t.Cleanup(func() {
		ctx, cancel := context.WithTimeout(context.Background(), 2*time.Minute)
		defer cancel()
		if err := errors.Join(srv.Shutdown(ctx), wait(ctx)); err != nil {
			t.Error(err)
		}
		<-done
	})
	return w
}

// exchanged is what a client sees of an answer.
type exchanged struct {
	Status int
	Header http.Header
	Body   string
}

func (w *way) exchange(t *testing.T, raw string) exchanged {
	t.Helper()
	c, err := w.dial()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Close() }()
	_ = c.SetDeadline(time.Now().Add(2 * time.Minute))
	if _, err := io.WriteString(c, raw); err != nil {
		t.Fatal(err)
	}
	r, err := http.ReadResponse(bufio.NewReader(c), &http.Request{Method: strings.Fields(raw)[0]})
	if err != nil {
		t.Fatal(err)
	}
	body, err := io.ReadAll(r.Body)
	if err != nil {
		t.Fatal(err)
	}
	if r.ContentLength != int64(len(body)) && r.Request.Method != http.MethodHead {
		t.Errorf("length %d of a body of %d", r.ContentLength, len(body))
	}
	if _, err := http.ParseTime(r.Header.Get("Date")); err != nil {
		t.Errorf("date: %v", err)
	}
	r.Header.Del("Date")
	return exchanged{r.StatusCode, r.Header, string(body)}
}

// The fast path and the router give the same responses to one table of requests.
func TestFastPathAnswersAsTheRouterDoes(t *testing.T) {
	call := func(target, body string, fields ...string) string {
		head := "POST " + target + " HTTP/1.1\r\nHost: x\r\n"
		for _, f := range fields {
			head += f + "\r\n"
		}
		if body != "" {
			head += "Content-Type: application/json\r\nContent-Length: " + strconv.Itoa(len(body)) + "\r\n"
		}
		return head + "\r\n" + body
	}
	const path, batch, holds, usage = "/v1/agents/bot/consume", "/v1/consume", "/v1/agents/bot/reservations", "/v1/usage"
	cases := []pathCase{
		{call("/v1/feedback", `{"reports":[{"agent":"bot","requests":3,"latency_ms_sum":70}]}`), false},
		{call(path+"?wait_ms=100", ""), true},
		{call(path+"?tokens=2&wait_ms=100", "", "Origin: http://page.example"), true},
		{call(path+"?wait_ms=1", `{"tokens":1000}`), false}, // it has to wait
		{call(path+"?wait_ms=0", ""), false},
		{call(path, ""), true},
		{call(path, `{"tokens":3}`), true},
		{call(path, ` { "tokens" : 3 } `), true},
		{call(path, `{}`), true},
		{call(path+"?tokens=7", ""), true},
		{call(path+"?tokens=7&deny_status=200", ""), true},
		{call(path, `{"tokens":900}`), true},
		{call(path, `{"amounts":{"money":5e-05}}`), true},
		{call(path, `{"tokens":900}`), true}, // denied
		{call(path+"?deny_status=403", `{"tokens":900}`), true},
		{call(path+"?deny_status=200", `{"tokens":900}`), true},
		{call(path, `{"tokens":5,"policy":{"capacity":10,"refill_rate":1.5,"interval_seconds":60}}`), true},
		{call("/v1/agents/agent:42:tokens/consume", ""), true},
		{call("/v1/agents/agent%3A42%3Atokens/consume", ""), true},
		{call("/v1/agents/a%2Fb%20c/consume", ""), true},
		{call("/v1/agents/%C3%A9%22%5C/consume", ""), true},
		{call("/v1/agents/"+strings.Repeat("a", 128)+"/consume", ""), true},
		{call(path, "", "User-Agent: x", "Accept: */*", "Connection: keep-alive"), true},
		{call(path, "", "Connection: close"), false},
		{call(path, "", "X-Request-Id: abc"), true},
		{call(path, "", "X-Request-Id: two words"), true},
		{call(path, "", "X-Request-Id: abc", "x-request-id: def"), true},
		{call(path, `{"tokens":900}`, "X-Request-Id: "), true},
		{call(path, `{"tokens":0}`), false},
		{call(path, `{"tokens":-1}`), false},
		{call(path, `{"tokens":1.5}`), false},
		{call(path, `{"tokens":99999999999999999999}`), false},
		{call(path, `{"tokens":1001}`), false},
		{call(path, `{"tokens":1,"tokens":2}`), false},
		{call(path, `{"token":1}`), false},
		{call(path, `{"tokens":1} x`), false},
		{call(path, `[`), false},
		{call(path+"?tokens=2", `{"tokens":3}`), false},
		{call(path+"?tokens=x", ""), false},
		{call(path+"?nonsense=1", ""), false},
		{call(path+"?deny_status=500", ""), false},
		{call("/v1/agents//consume", ""), false},
		{call("/v1/agents/a%00b/consume", ""), false},
		{call("/v1/agents/%FF/consume", ""), false},
		{call("/v1/agents/"+strings.Repeat("a", 129)+"/consume", ""), false},
		{call("/v1/agents/a/b/consume", ""), false},
		{call("/v1/agents/a/consume/", ""), false},
		{call("/v1/agents/a/consumer", ""), false},
		{call("/v1//agents/a/consume", ""), false},
		{call("/v1/agents/bot/refund", `{"tokens":1}`), false},
		{"POST " + path + " HTTP/1.1\r\nHost: x\r\nContent-Type: text/general\r\nContent-Length: 2\r\n\r\n{}", false},
		{"POST " + path + " HTTP/1.1\r\nHost: x\r\nContent-Length: 2\r\n\r\n{}", false},
		{"POST " + path + " HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nContent-Type: application/json\r\n\r\n2\r\n{}\r\n0\r\n\r\n", false},
		{"POST " + path + " HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: " + fmt.Sprint(70_000) + "\r\n\r\n" + strings.Repeat(" ", 70_000), false},
		{"GET " + path + " HTTP/1.1\r\nHost: x\r\n\r\n", false},
		{call(batch, `{"checks":[{"agent":"b"}]}`), true},
		{call(batch, `{"checks":[{"agent":"b","tokens":2},{"agent":"é\"\\u00e9\\\\"},{"tokens":3,"agent":"b"}],"atomic":false}`), true},
		{call(batch, `{"checks":[{"agent":"b"},{"agent":"c","tokens":990},{"agent":"c","tokens":100}]}`), true}, // one denied
		{call(batch, `{"atomic":true,"checks":[{"agent":"b"},{"agent":"d"}]}`), true},
		{call(batch, `{"atomic":true,"checks":[{"agent":"b"},{"agent":"c","tokens":900}]}`), true}, // denied
		{call(batch+"?deny_status=403", `{"atomic":true,"checks":[{"agent":"b"},{"agent":"c","tokens":900}]}`), true},
		{call(batch+"?deny_status=200", `{"atomic":true,"checks":[{"agent":"b"},{"agent":"c","tokens":900}]}`), true},
		{call(batch, `{"checks":[{"agent":"b","policy":{"capacity":10,"refill_rate":1.5,"interval_seconds":60}}]}`), true},
		{call(batch, `{"checks":[`+strings.Repeat(`{"agent":"many"},`, 999)+`{"agent":"many"}]}`), true},
		{call(batch, ""), false},
		{call(batch, `{"checks":[]}`), false},
		{call(batch, `{"checks":[{"agent":""}]}`), false},
		{call(batch, `{"checks":[{"agent":"b","tokens":1001}]}`), false},
		{call(batch, `{"checks":[{"agent":"b"}]`), false},
		{call(batch+"?tokens=2", `{"checks":[{"agent":"b"}]}`), false},
		{call(batch+"/", `{"checks":[{"agent":"b"}]}`), false},
		{call(batch, `{"checks":[`+strings.Repeat(`{"agent":"`+strings.Repeat("x", 100)+`"},`, 2999)+`{"agent":"b"}]}`), false}, // too long for the fast path
		{"POST " + batch + " HTTP/1.1\r\nHost: x\r\nTransfer-Encoding: chunked\r\nContent-Type: application/json\r\n\r\n1a\r\n{\"checks\":[{\"agent\":\"b\"}]}\r\n0\r\n\r\n", false},
		{"POST " + path + " HTTP/1.0\r\nHost: x\r\n\r\n", false},
		{call(holds, `{"tokens":900}`), true}, // denied by the bucket
		{call(holds, `{"tokens":5,"ttl_seconds":9}`), true},
		{call("/v1/agents/%C3%A9%22/reservations", `{"estimate":"auto","model":"m","input_tokens":3,"max_tokens":8,"on_expiry":"cancel"}`), true},
		{call(holds, `{"tokens":5}`), true}, // denied: two are open
		{call(holds, ""), false},
		{call(holds, `{"tokens":0}`), false},
		{call(holds, `{"tokens":1001}`), false},
		{call(holds+"?tokens=5", `{"tokens":5}`), false},
		{call(holds, `{"tokens":5}`, "Idempotency-Key: k"), true}, // denied, so the key stays free
		{call("/v1/agents/a/b/reservations", `{"tokens":5}`), false},
		{call("/v1/reservations/h1/settle", `{"tokens":2,"final":false}`), true},
		{call("/v1/reservations/h1/settle", `{"tokens":3}`), true},
		{call("/v1/reservations/h1/settle", `{"tokens":3}`), true},  // repeated
		{call("/v1/reservations/h1/settle", `{"tokens":4}`), false}, // another amount
		{call("/v1/reservations/h2/settle", `{"usage":{"model":"m","output_tokens":7}}`), true},
		{call("/v1/reservations/h3/settle", `{"tokens":4}`), false}, // nobody knows it
		{call("/v1/reservations/h2/settle", ""), false},
		{call("/v1/reservations/h2/settle?final=1", `{"tokens":4}`), false},
		{call("/v1/reservations//settle", `{"tokens":4}`), false},
		{call(usage, `{"event_id":"e1","agent":"bot","model":"m","input_tokens":5}`), true},
		{call(usage, `{"event_id":"e1","agent":"bot","model":"m","input_tokens":5}`), true}, // a duplicate
		{call(usage, `{"event_id":"e2","agent":"bot","model":"m","occurred_at":"2026-01-31T12:00:00Z"}`), true},
		{call(usage, `{"events":[{"event_id":"e3","agent":"bot","model":"m"},{"event_id":"old","agent":"bot","model":"m"}]}`), true},
		{call(usage, `{"event_id":"old","agent":"bot","model":"m"}`), false},
		{call(usage, `{"event_id":"e4","model":"m"}`), false},
		{call(usage, `{"event_id":"e4","agent":"bot","model":"m","input_tokens":-1}`), false},
		{call(usage, `{"events":[]}`), false},
		{call(usage, `{"event_id":"e5","agent":"bot","model":"m"}`, "Ce-Id: 1"), true},
		{call(usage, `{"events":[{"event_id":"e6","agent":"bot","model":"m"}]}`, "Ce-Id: 1", "Ce-Specversion: 1.0"), true},
		{call(usage, `{"agent":"bot","model":"m"}`, "Ce-Id: 1"), false}, // without a type
		{call(usage, `{"agent":"bot","model":"m"}`, "Ce-Id: 1", "Ce-Specversion: 1.0", "Ce-Source: s", "Ce-Type: t"), false},
		{call(usage, ""), false},
		{call(usage+"?x=1", `{"event_id":"e4","agent":"bot","model":"m"}`), false},
		{"POST " + usage + " HTTP/1.1\r\nHost: x\r\nContent-Type: application/cloudevents+json\r\nContent-Length: 2\r\n\r\n{}", false},
	}
	comparePaths(t, cases)
	comparePaths(t, []pathCase{ // The double grants only two holds, so these need a new one.
		{call(holds, `{"tokens":5}`, "Idempotency-Key: k"), true},
		{call(holds, `{"tokens":5}`, "Idempotency-Key: k"), true},
		{call(holds, `{"tokens":5}`, `idempotency-key: "k"`), true},
		{call(holds, `{"tokens":6}`, "Idempotency-Key: k"), false},
		{call(holds+"?wait_ms=1", `{"tokens":5}`, "Idempotency-Key: k"), false},
		{call(holds, `{"tokens":5}`, "Idempotency-Key:"), false},
		{call(holds, `{"tokens":5}`, "Idempotency-Key: a b"), false},
		{call(holds, `{"tokens":5}`, "Idempotency-Key: a", "Idempotency-Key: b"), false},
		{call("/v1/agents/a%3Ab[1]/reservations", `{"tokens":5}`, "Idempotency-Key: escaped"), true},
		{call("/v1/agents/a%3Ab[1]/reservations?wait_ms=1", `{"tokens":5}`, "Idempotency-Key: escaped"), false},
		{call(holds, `{"tokens":-5}`, "Idempotency-Key: free"), false},
		{call(holds, `{"tokens":5}`, "Idempotency-Key: free"), true},
	})
}

type pathCase struct {
	raw  string
	fast bool // must be answered on the fast path
}

func comparePaths(t *testing.T, cases []pathCase) {
	t.Helper()
	for _, legacy := range []bool{false, true} {
		fast, general := newWay(t, true, legacy), newWay(t, false, legacy)
		for _, c := range cases {
			before := fast.handler.answered
			got, want := fast.exchange(t, c.raw), general.exchange(t, c.raw)
			if !reflect.DeepEqual(got, want) {
				t.Errorf("%.120q\nfast path    %+v\ngeneral path %+v", c.raw, got, want)
			}
			if onFast := fast.handler.answered > before; onFast != c.fast {
				t.Errorf("%.120q: on the fast path: %v, want %v", c.raw, onFast, c.fast)
			}
		}
		if !reflect.DeepEqual(fast.backend.consumed, general.backend.consumed) {
			t.Errorf("consumed %v on the fast path, %v on the general one", fast.backend.consumed, general.backend.consumed)
		}
	}
}

// The router reports the errors of the limiter.
func TestTheFastPathLeavesFailuresToTheRouter(t *testing.T) {
	fast, general := newWay(t, true, false), newWay(t, false, false)
	for _, path := range []string{"agents/bot/consume", "agents/bot/reservations", "reservations/h1/settle"} {
		raw := "POST /v1/" + path + " HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 12\r\n\r\n{\"tokens\":1}"
		for _, err := range []error{api.ErrUnavailable, api.ErrConflict, api.Invalid("tokens", "too many"), errors.New("internal")} {
			fast.backend.fail, general.backend.fail = err, err
			if got, want := fast.exchange(t, raw), general.exchange(t, raw); !reflect.DeepEqual(got, want) || got.Status < 400 {
				t.Errorf("%s: %v\nfast path    %+v\ngeneral path %+v", path, err, got, want)
			}
		}
	}
}

// The fast path refuses requests over a quota with the response of the router: rejecting an over-quota request must not
// cost more than serving one.
func TestFastPathRefusesRequestsOverAQuota(t *testing.T) {
	gate := func(perSecond int64) *access.Guard {
		g := access.NewGuard(access.Options{})
		g.Load(func() {})
		record := access.TenantRecord{Quota: access.Quota{RequestsPerSecond: perSecond}}
		if err := g.LearnTenant(api.DefaultTenant, record.Encode(), false); err != nil {
			t.Fatal(err)
		}
		return g
	}
	post := func(target, body string) string {
		return fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", target, len(body), body)
	}
	const one = "/v1/agents/bot/consume"
	three := `{"checks":[{"agent":"b"},{"agent":"c"},{"agent":"d"}]}`
	for _, c := range []struct {
		name, raw string
		perSecond int64
		backend   error // else the rate refuses
	}{
		{"a call", post(one, `{"tokens":1}`), 1, nil},
		{"a call with a broken body", post(one, `{"tokens":`), 1, nil},
		{"a batch", post("/v1/consume", three), 1, nil},
		{"a batch of which one check fits", post("/v1/consume", three), 2, nil},
		{"a new agent", post(one, ""), 1000, &api.QuotaError{Tenant: "default", Quota: "agents"}},
		{"a batch of new agents", post("/v1/consume", three), 1000, &api.QuotaError{Tenant: "default", Quota: "agents"}},
	} {
		fast, general := newGatedWay(t, true, false, gate(c.perSecond)), newGatedWay(t, false, false, gate(c.perSecond))
		for _, w := range []*way{fast, general} {
			for c.backend == nil && w.exchange(t, post(one, "")).Status == http.StatusOK { // until the quota is reached
			}
			w.backend.fail = c.backend
		}
		before := fast.handler.answered
		got, want := fast.exchange(t, c.raw), general.exchange(t, c.raw)
		if !reflect.DeepEqual(got, want) || got.Status != http.StatusTooManyRequests {
			t.Errorf("%s:\nfast path    %+v\ngeneral path %+v", c.name, got, want)
		}
		if fast.handler.answered == before {
			t.Errorf("%s: was not answered on the fast path", c.name)
		}
	}
}

// Only the fast path or only the router counts a request against the rate of its tenant, whichever answers it.
func TestARequestThatLeavesTheFastPathCountsOnce(t *testing.T) {
	const perSecond = 12
	for _, c := range []struct {
		target, body string
		counts       int
	}{
		{"/v1/agents/bot/consume", `{"tokens":1001}`, 1},
		{"/v1/consume", `{"checks":[{"agent":"a"},{"agent":"b"},{"agent":"c","tokens":1001}]}`, 3},
	} {
		g := access.NewGuard(access.Options{})
		g.Load(func() {})
		record := access.TenantRecord{Quota: access.Quota{RequestsPerSecond: perSecond}}
		if err := g.LearnTenant(api.DefaultTenant, record.Encode(), false); err != nil {
			t.Fatal(err)
		}
		w := newGatedWay(t, true, false, g)
		raw := fmt.Sprintf("POST %s HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: %d\r\n\r\n%s", c.target, len(c.body), c.body)
		for i := range perSecond / c.counts {
			if got := w.exchange(t, raw); got.Status != http.StatusBadRequest {
				t.Fatalf("%s, request %d: %+v", c.target, i+1, got)
			}
		}
	}
}

func TestChecksOnTheFastPath(t *testing.T) {
	fast := startWay(t, wayOptions{fast: true, checks: true, gate: gateWithKey(t)})
	general := startWay(t, wayOptions{checks: true, gate: gateWithKey(t)})
	key := "Authorization: Bearer " + testKey + "\r\n"
	const agent = "X-Clawd-Agent: bot\r\n"
	for _, c := range []struct {
		line, fields string
		status       int
		fast         bool
	}{
		{"HEAD /?deny_status=403", key + agent, 200, true},
		{"HEAD /?deny_status=403", key + agent + "X-Clawd-Tokens: 1000\r\n", 403, true},
		{"GET /?deny_status=200", key + agent + "X-Clawd-Tokens: 1000\r\n", 429, true},
		{"GET /v1/kv/a", key + agent + "X-Clawd-Tokens: \r\n", 200, true},
		{"POST /form", key + agent + "Origin: https://app.example\r\nSec-Fetch-Site: cross-site\r\nContent-Type: text/plain\r\n", 200, true},
		{"PATCH /a?wait_ms=5&tokens=9", key + agent + "X-Forwarded-For: 192.0.2.1\r\n", 200, true},
		{"HEAD /", key + agent + "X-Clawd-Tokens: 1001\r\n", 429, false},
		{"GET /", key + agent + agent, 400, false},
		{"GET /", key, 400, false},
		{"GET /", agent, 401, false},
	} {
		raw := c.line + " HTTP/1.1\r\nHost: x\r\n" + c.fields + "\r\n"
		before := fast.handler.answered
		got, want := fast.exchange(t, raw), general.exchange(t, raw)
		if !reflect.DeepEqual(got, want) || got.Status != c.status {
			t.Errorf("%q: want status %d\nfast path    %+v\ngeneral path %+v", raw, c.status, got, want)
		}
		if onFast := fast.handler.answered > before; onFast != c.fast {
			t.Errorf("%q: on the fast path: %v, want %v", raw, onFast, c.fast)
		}
	}
}

// Both paths give the same responses, and the fast one takes all plain calls for one key.
func TestKeysOnTheFastPath(t *testing.T) {
	fast, general := newWay(t, true, false), newWay(t, false, false)
	for _, w := range []*way{fast, general} {
		w.backend.keys["set"] = api.Record{Key: "set", Set: true, Members: some("a")}
		w.backend.keys["window"] = api.Record{Key: "window", Counter: true, Number: 2, ExpiresAt: putExpires}
	}
	const typed = "Content-Type: application/json\r\n"
	for _, c := range []struct {
		line, fields, body string
		status             int
		fast               bool
	}{
		{"PUT /v1/kv/agents/42/state", "", "a", 201, true},
		{"PUT /v1/kv/agents%2F42/state?ttl_seconds=60", "Content-Type: text/html\r\nX-Request-Id: r\r\n", "b", 204, true},
		{"GET /v1/kv/agents%2F42%2Fstate", "Clawd-After: run.2\r\n", "", 200, true},
		{"GET /v1/kv/agents/42/state", "If-None-Match: \"v2\"\r\n", "", 304, false},
		{"PUT /v1/kv/agents/42/state", "If-Match: \"v1\"\r\n", "c", 412, false},
		{"POST /v1/kv/agents/42/state/increment", "", "", 409, true},
		{"DELETE /v1/kv/agents/42/state", "", "", 204, true},
		{"DELETE /v1/kv/agents/42/state", "", "", 404, true},
		{"GET /v1/kv/agents/42/state", "X-Request-Id: r\r\n", "", 404, true},
		{"PUT /v1/kv/a/increment", "", "", 201, true},
		{"POST /v1/kv/a/increment/increment", "", "", 409, true},
		{"POST /v1/kv/a/b/increment", typed, `{"by":-3}`, 200, true},
		{"POST /v1/kv/a/b/increment", typed, `{"by":0}`, 400, false},
		{"POST /v1/kv/a/b/increment", typed, `{"ttl_seconds":5}`, 200, false},
		{"POST /v1/kv/a/b", "", "", 405, false},
		{"POST /v1/kv/increment", "", "", 405, false},
		{"GET /v1/kv/a/b", "", "", 200, true},
		{"GET /v1/kv/set", "", "", 200, true},
		{"GET /v1/kv/window", "", "", 200, true},
		{"GET /v1/kv/set", "Clawd-After: ahead.1\r\n", "", 503, true},
		{"PUT /v1/kv/k", "Clawd-After: nonsense\r\n", "v", 400, true},
		{"PUT /v1/kv/large", "", strings.Repeat("v", 20_000), 201, true},
		{"GET /v1/kv/large", "", "", 200, false},
		{"PUT /v1/kv/k?replicas=2", "", "v", 201, true},
		{"PUT /v1/kv/k?replicas=3&ttl_seconds=5", "", "v", 0, true}, // not confirmed
		{"PUT /v1/kv/k?replicas=all", "", "v", 503, false},
		{"PUT /v1/kv/k?replicas=2&replicas=2", "", "v", 400, false},
		{"POST /v1/kv/a/b/increment?replicas=2", "", "", 200, true},
		{"DELETE /v1/kv/none?replicas=2", "", "", 404, true},
		{"DELETE /v1/kv/none?replicas=3", "", "", 0, true},
		{"GET /v1/kv/k?replicas=2", "", "", 400, false},
		{"PUT /v1/kv/k?ttl_seconds=+5", "", "v", 0, false},
		{"PUT /v1/kv/k", "Content-Type: nonsense/\r\n", "v", 400, false},
		{"PUT /v1/kv/folder/", "", "v", 201, true},
		{"PUT /v1/kv/a//b", "", "v", 400, false},
		{"PUT /v1/kv//a", "", "v", 400, false},
		{"GET /v1/kv/a/../b", "", "", 400, false},
		{"PUT /v1/kv/a%2F..%2F%2Fb", "", "v", 201, true},
		{"GET /v1/kv/", "", "", 400, false},
	} {
		raw := fmt.Sprintf("%s HTTP/1.1\r\nHost: x\r\n%sContent-Length: %d\r\n\r\n%s", c.line, c.fields, len(c.body), c.body)
		before := fast.handler.answered
		got, want := fast.exchange(t, raw), general.exchange(t, raw)
		if !reflect.DeepEqual(got, want) || c.status != 0 && got.Status != c.status {
			t.Errorf("%s %q: want status %d\nfast path    %.400v\ngeneral path %.400v", c.line, c.fields, c.status, got, want)
		}
		if onFast := fast.handler.answered > before; onFast != c.fast {
			t.Errorf("%s %q: on the fast path: %v, want %v", c.line, c.fields, onFast, c.fast)
		}
	}
	if !reflect.DeepEqual(fast.backend.keys, general.backend.keys) {
		t.Error("the two paths have stored different keys")
	}
}
