package node

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// answer makes a request and returns its status, its Location, and what arrives of
// the body within a moment: a stream does not end.
func (g *gated) answer(addr, method, target, key string, fields ...string) (status int, location, text string) {
	g.t.Helper()
	ctx, cancel := context.WithCancel(g.t.Context())
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://"+addr, http.NoBody)
	if err != nil {
		g.t.Fatal(err)
	}
	req.URL.Opaque = "//" + addr + target // as it is, with all its slashes
	req.Header.Set("Authorization", "Bearer "+key)
	for i := 0; i+1 < len(fields); i += 2 {
		req.Header.Set(fields[i], fields[i+1])
	}
	resp, err := testTransport.RoundTrip(req) // follows no redirect
	if err != nil {
		g.t.Fatal(err)
	}
	defer func() { _ = resp.Body.Close() }()
	if strings.HasPrefix(resp.Header.Get("Content-Type"), "text/event-stream") {
		end := time.AfterFunc(300*time.Millisecond, cancel)
		defer end.Stop()
	}
	body, _ := io.ReadAll(resp.Body) // cut off on purpose if it is a stream
	var head bytes.Buffer
	_ = resp.Header.Write(&head)
	return resp.StatusCode, resp.Header.Get("Location"), head.String() + string(body)
}

var testTransport = &http.Transport{DialContext: dialContext, DisableKeepAlives: true}

// TestNoFormOfARouteShowsAnotherTenant: routes have other forms than the one in the
// matrix: change streams, with the past since a token, and statements as CSV.
func TestNoFormOfARouteShowsAnotherTenant(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		_, _, opened := g.answer(g.node.HTTPAddr(), "GET", "/v1/kv?watch=1", g.key(foreign, access.ReadOnly))
		_, token, _ := strings.Cut(opened, "id: ")
		token, _, _ = strings.Cut(token, "\n")
		if token == "" {
			t.Fatalf("a stream without a token: %s", opened)
		}
		g.furnish()
		for _, form := range []struct {
			target string
			fields []string
			may    string
		}{
			{"/v1/kv?watch=1", nil, readers},
			{"/v1/kv?watch=1&prefix=marker", nil, readers},
			{"/v1/kv?watch=1", []string{"Last-Event-ID", token}, readers},
			{"/v1/kv?values=1&prefix=marker", nil, readers},
			{"/v1/stream/stats", nil, viewers},
			{"/v1/usage", []string{"Accept", "text/csv"}, readers},
			{"/v1/usage?group_by=model", nil, readers},
			{"/v1/usage?group_by=agent", []string{"Accept", "text/csv"}, readers},
			{"/v1/agents/shared/usage", []string{"Accept", "text/csv"}, readers},
			{"/v1/usage/conflicts", nil, readers},
			{"/v1/agents?top=100", nil, readers},
			{"/v1/audit?limit=1000", nil, managers},
		} {
			for _, role := range unscopedRoles {
				if role.ClusterWide() && strings.HasPrefix(form.target, "/v1/audit") {
					continue // this role may see the whole cluster
				}
				status, _, text := g.answer(g.node.HTTPAddr(), "GET", form.target, g.key(own, role), form.fields...)
				may := strings.Contains(" "+form.may+" ", " "+string(role)+" ")
				if may == (status == http.StatusForbidden) || status >= 500 {
					t.Errorf("%s as %s: %d", form.target, role, status)
				}
				if strings.Contains(text, "marker") || markedNumber.MatchString(text) {
					t.Errorf("%s %v as %s shows data of the other tenant:\n%s", form.target, form.fields, role, text)
				}
			}
		}
	})
}

// TestNoKeyOpensThePeerListener: API keys are for clients. No role reads the store
// through the listener for nodes, and the client listener has none of its routes.
func TestNoKeyOpensThePeerListener(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		o.PeerSecret = bytes.Repeat([]byte("s"), 32)
		g := gatedOn(t, o)
		keys := map[string]string{"the administrator": g.key("default", access.Admin), "nobody": ""}
		for _, role := range access.Roles {
			keys[string(role)] = g.key(own, role)
		}
		_, routes := routesByListener(t)
		if len(routes) == 0 {
			t.Fatal("openapi.yaml has no routes of the peer listener")
		}
		for _, route := range append(routes, "GET /v1/address", "GET /v1/keys", "GET /metrics", "GET /debug/pprof/") {
			method, path, _ := strings.Cut(route, " ")
			for who, key := range keys {
				if status, _, _ := g.answer(g.node.PeerAddr(), method, path, key, "Accept", wire.ContentTypeMerge); status != http.StatusForbidden {
					t.Errorf("%s on the peer listener as %s: %d", route, who, status)
				}
				if path == "/v1/keys" || path == "/metrics" {
					continue
				}
				if status, _, _ := g.answer(g.node.HTTPAddr(), method, path, key); status != http.StatusNotFound && status != http.StatusUnauthorized {
					t.Errorf("%s on the client listener as %s: %d", route, who, status)
				}
			}
		}
	})
}

// TestNoRedirectLeavesTheNode: a client that follows a redirect sends its key along.
func TestNoRedirectLeavesTheNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		for _, target := range []string{
			"/ui", "/ui/", "/ui/docs", "/ui/docs/", "/ui/index.html", "//page.example", "//page.example/ui", "//page.example/ui/", "/ui//page.example",
			"/ui//page.example/..", "/ui/%2fpage.example", "/ui/..//page.example", "/ui/%5cpage.example/", "/ui/js", "/ui/js/", "/ui/js//page.example/%2e%2e",
			"/v1", "/v1/kv/", "/v1//kv", "/v1/kv/a/../b", "/v1/agents//consume", "/", "",
		} {
			for _, key := range []string{"", g.key(own, access.ReadOnly), g.key("default", access.Admin)} {
				status, location, _ := g.answer(g.node.HTTPAddr(), "GET", target, key)
				to, err := url.Parse(location)
				if err != nil || to.IsAbs() || to.Host != "" || strings.HasPrefix(location, "/\\") || strings.HasPrefix(target, "/v1") && status/100 == 3 {
					t.Errorf("%s: %d to %q", target, status, location)
				}
			}
		}
	})
}

// TestProfilesByRole: `clawd debug bundle` reads profiles from the admin listener,
// which only operators and administrators may.
// This test needs real time, because the profiler of the runtime does.
func TestProfilesByRole(t *testing.T) {
	t.Parallel()
	o := peered(t, "a")
	o.AdminAddr = "127.0.0.1:0"
	g := gatedOn(t, o)
	for _, path := range []string{"", "cmdline", "symbol", "heap?debug=1", "goroutine?debug=2", "mutex", "block", "profile?seconds=1", "trace?seconds=0.01"} {
		target := "/debug/pprof/" + path
		if status, _, _ := g.answer(g.node.AdminAddr(), "GET", target, ""); status != http.StatusUnauthorized {
			t.Errorf("%s without a key: %d", target, status)
		}
		for _, role := range access.Roles {
			want := http.StatusForbidden
			if slices.Contains(strings.Fields(operators), string(role)) {
				want = http.StatusOK
			}
			if status, _, text := g.answer(g.node.AdminAddr(), "GET", target, g.key(own, role)); status != want {
				t.Errorf("%s as %s: %d, want %d\n%.200q", target, role, status, want, text)
			}
			if status, _, _ := g.answer(g.node.HTTPAddr(), "GET", target, g.key(own, role)); status != http.StatusNotFound {
				t.Errorf("%s on the client listener as %s: %d", target, role, status)
			}
		}
	}
}
