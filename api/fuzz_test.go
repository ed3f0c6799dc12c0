package api_test

import (
	"bufio"
	"bytes"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/net/fastpath"
)

// raw is a request as it comes from a connection.
func raw(line, body string, fields ...string) []byte {
	head := line + " HTTP/1.1\r\nHost: x\r\n"
	for _, f := range fields {
		head += f + "\r\n"
	}
	if body != "" {
		head += "Content-Length: " + strconv.Itoa(len(body)) + "\r\n"
	}
	return []byte(head + "\r\n" + body)
}

// rebuilt is a backend that is a new one for each input, behind handlers that are
// built once: the router compiles a pattern for each of its routes.
type rebuilt struct{ *double }

func router(f *testing.F) (*rebuilt, http.Handler) {
	b := &rebuilt{newDouble()}
	h, err := api.NewPublic(api.Options{Public: b})
	if err != nil {
		f.Fatal(err)
	}
	return b, h
}

const isJSON = "Content-Type: application/json"

// Any request that net/http accepts gets the response of a healthy node: no server error, and a problem document for
// each rejection.
func FuzzPublic(f *testing.F) {
	for _, r := range [][]byte{
		raw("POST /v1/agents/a%2Fb/consume?tokens=2", ""),
		raw("POST /v1/agents/a/refund", `{"tokens":1,"policy":{"capacity":5,"refill_rate":1,"interval_seconds":1}}`, isJSON),
		raw("POST /v1/agents/a/reset", ""), raw("DELETE /v1/agents/a", ""), raw("GET /v1/agents/a?tokens=3", ""),
		raw("GET /v1/agents?prefix=a&after=b&limit=2", ""), raw("GET /v1/agents?top=5", ""),
		raw("POST /v1/consume", `{"atomic":true,"checks":[{"agent":"a","tokens":2}]}`, isJSON),
		raw("PUT /v1/policies/p", `{"match":"a*","capacity":5,"refill_rate":0.5,"interval_seconds":60,"durability":"sync","floor":0}`, isJSON, `If-None-Match: *`),
		raw("GET /v1/policies?limit=1", ""), raw("DELETE /v1/policies/p", "", `If-Match: "1"`),
		raw("PUT /v1/kv/a%20b?ttl_seconds=5", "value", "Content-Type: text/plain", `If-Match: "1", "2"`),
		raw("GET /v1/kv/%C3%A9", "", `If-None-Match: "1"`), raw("POST /v1/kv/c/increment", `{"by":-2}`, isJSON),
		raw("POST /v1/kv", `{"operations":[{"op":"put","key":"k","value_base64":"AAE="},{"op":"get","key":"k"},{"op":"delete","key":"k","if_match":"*"}]}`, isJSON),
		raw("GET /v1/kv?prefix=a&values=1", ""), raw("GET /v1/cluster", ""), raw("POST /v1/cluster/join", `{"addresses":["a:1"]}`, isJSON),
		raw("POST /v1/cluster/forget", `{"member":"x"}`, isJSON), raw("POST /v1/cluster/gossip-keys", `{"key":"MDEyMzQ1Njc4OTAxMjM0NQ=="}`, isJSON), raw("POST /v1/backup", `{"directory":"/tmp/x"}`, isJSON),
		raw("PUT /v1/pools/d", `{"capacity_per_second":100,"hard_max":200,"queue_delay_ms":500}`, isJSON), raw("GET /v1/pools?after=a", ""),
		raw("POST /v1/feedback", `{"pool":"d","requests":5,"errors":1,"latency_ms":20}`, isJSON),
		raw("PUT /v1/prices/gpt-*", `{"currency":"USD","input_per_million":"2.5","output_per_million":"10","effective_from":"2026-01-31T12:00:00Z"}`, isJSON),
		raw("POST /v1/usage", `{"event_id":"e","agent":"a","model":"m","input_tokens":5,"output_tokens":7,"occurred_at":"2026-01-31T12:00:00Z"}`, isJSON),
		raw("POST /v1/usage", `{"specversion":"1.0","id":"1","source":"s","type":"t","time":"2026-01-31T12:00:00Z","data":{"agent":"a","model":"m","input_tokens":5}}`, "Content-Type: application/cloudevents+json"),
		raw("POST /v1/usage", `[{"specversion":"1.0","id":"1","source":"s","type":"t","data":{"agent":"a","model":"m"}}]`, "Content-Type: application/cloudevents-batch+json"),
		raw("POST /v1/usage", `{"agent":"a","model":"m","input_tokens":5}`, isJSON, "Ce-Specversion: 1.0", "Ce-Id: 1", "Ce-Source: s", "Ce-Type: t"),
		raw("GET /v1/agents/a/usage?from=2026-01-01&to=2026-02-01", "", "Accept: text/csv"), raw("GET /v1/agents/a/explain", ""),
		raw("POST /v1/keys", `{"role":"consumer","tenant":"t","expires":"24h"}`, isJSON), raw("POST /v1/keys/00000000000000ff/rotate", `{"grace_seconds":5}`, isJSON),
		raw("PUT /v1/tenants/t", `{"quota":{"requests_per_second":5}}`, isJSON), raw("GET /v1/tenants", "", "Authorization: Bearer x"),
		raw("GET /readyz?verbose", ""), raw("GET /openapi.yaml", ""), raw("OPTIONS *", ""), raw("GET /v1/../v1//cluster", ""),
	} {
		f.Add(r)
	}
	backend, h := router(f)
	f.Fuzz(func(t *testing.T, b []byte) {
		req, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(b)))
		if err != nil || strings.Contains(req.URL.RawQuery, "watch") || strings.HasPrefix(req.URL.Path, "/v1/events") {
			return // a stream does not end
		}
		if _, err := io.ReadAll(req.Body); err != nil {
			return // net/http answers that itself
		}
		req, err = http.ReadRequest(bufio.NewReader(bytes.NewReader(b)))
		if err != nil {
			t.Fatal(err)
		}
		backend.double = newDouble()
		req.RemoteAddr = "127.0.0.1:1"
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, req)
		if rec.Code >= 500 && rec.Code != http.StatusNotImplemented {
			t.Fatalf("%s %s answered %d: %s", req.Method, req.RequestURI, rec.Code, rec.Body)
		}
		if rec.Code < 400 || req.Method == http.MethodHead {
			return
		}
		var p wire.Problem
		if err := json.Unmarshal(rec.Body.Bytes(), &p); err != nil || p.Status != rec.Code || p.Title == "" {
			t.Fatalf("%s %s: %d without a problem document: %s", req.Method, req.RequestURI, rec.Code, rec.Body)
		}
	})
}

// FuzzFastPath: the router gives the same answers as the fast path.
func FuzzFastPath(f *testing.F) {
	f.Add("/v1/agents/a%2Fb/consume", "tokens=2&deny_status=200", "")
	f.Add("/v1/agents/a/consume", "", `{"tokens":900,"policy":{"capacity":1000,"refill_rate":1.5,"interval_seconds":60}}`)
	f.Add("/v1/consume", "", `{"checks":[{"agent":"a\u00e9","tokens":2},{"agent":"b"}],"atomic":true}`)
	f.Add("/v1/agents/%C3%A9%22/consume", "tokens=99999", "")
	f.Add("/v1/agents/a%2Fb/reservations", "", `{"tokens":900,"ttl_seconds":5}`)
	f.Add("/v1/agents/a/reservations", "", `{"estimate":"auto","model":"m","input_tokens":3,"max_tokens":8}`)
	f.Add("/v1/reservations/h1/settle", "", `{"tokens":9}`)
	backend, h := router(f)
	inFront := &rebuilt{}
	fast, err := api.NewFastPath(api.Options{Public: inFront, Registerer: prometheus.NewRegistry()})
	if err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, path, query, body string) {
		u, err := url.ParseRequestURI(path)
		if err != nil || u.EscapedPath() != path || strings.ContainsAny(path, "?# ") {
			return // no path that a request line can hold, or not in this spelling
		}
		inFront.double, backend.double = newDouble(), newDouble()
		out, ok := fast.Answer(t.Context(), &fastpath.Request{Path: []byte(path), Query: []byte(query), Body: []byte(body), Remote: &net.TCPAddr{IP: net.IPv6loopback}}, nil)
		if !ok {
			return
		}
		got, err := http.ReadResponse(bufio.NewReader(bytes.NewReader(out)), nil)
		if err != nil {
			t.Fatalf("%q is no answer: %v", out, err)
		}
		gotBody, err := io.ReadAll(got.Body)
		if err != nil {
			t.Fatal(err)
		}

		target := path
		if query != "" {
			target += "?" + query
		}
		req := httptest.NewRequest(http.MethodPost, "/", strings.NewReader(body))
		req.RequestURI, req.RemoteAddr = target, "127.0.0.1:1"
		if req.URL, err = url.ParseRequestURI(target); err != nil {
			t.Fatalf("%q was answered, and is no target: %v", target, err)
		}
		if body != "" {
			req.Header.Set("Content-Type", wire.ContentTypeJSON)
		}
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, req)
		want := rec.Result()
		for _, header := range []http.Header{got.Header, want.Header} {
			header.Del("Date")
			header.Del("X-Request-Id")
			header.Del("Content-Length")
		}
		if got.StatusCode != want.StatusCode || string(gotBody) != rec.Body.String() || !reflect.DeepEqual(got.Header, want.Header) {
			t.Fatalf("%s %s\nfast path %d %v %s\nrouter    %d %v %s", target, body, got.StatusCode, got.Header, gotBody, want.StatusCode, want.Header, rec.Body)
		}
	})
}

// An escaped name in a path reaches the backend unchanged or is rejected. No other agent is charged.
func FuzzNames(f *testing.F) {
	for _, s := range []string{"a", "a/b", "..", ".", "é\"\\", "%2F", "a b?c#d", "\x00", "\xff", "//", "consume"} {
		f.Add(s)
	}
	backend, h := router(f)
	f.Fuzz(func(t *testing.T, name string) {
		segment := url.PathEscape(name)
		if strings.Trim(name, ".") == "" {
			segment = strings.ReplaceAll(name, ".", "%2E")
		}
		backend.double = newDouble()
		req, err := http.ReadRequest(bufio.NewReader(bytes.NewReader(raw("POST /v1/agents/"+segment+"/consume", ""))))
		if err != nil {
			t.Fatalf("%q does not fit into a request: %v", segment, err)
		}
		req.RemoteAddr = "127.0.0.1:1"
		rec := httptest.NewRecorder()
		h.ServeHTTP(rec, req)
		var d wire.Decision
		_ = json.Unmarshal(rec.Body.Bytes(), &d)
		switch {
		case rec.Code == http.StatusOK && (d.Agent != name || len(backend.consumed) != 1 || backend.consumed[name] != 1):
			t.Fatalf("%q consumed as %q: %v", name, d.Agent, backend.consumed)
		case rec.Code != http.StatusOK && len(backend.consumed) != 0:
			t.Fatalf("%q was refused with %d, and %v consumed", name, rec.Code, backend.consumed)
		case rec.Code != http.StatusOK && rec.Code != http.StatusBadRequest && rec.Code != http.StatusNotFound:
			t.Fatalf("%q: %d %s", name, rec.Code, rec.Body)
		}
	})
}
