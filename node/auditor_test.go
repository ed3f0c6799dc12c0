package node

import (
	"bytes"
	"encoding/json"
	"fmt"
	"log/slog"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/service"
	"github.com/openclaw/clawd/test/virtual"
)

// lockedBuffer is a log that is read while it is written.
type lockedBuffer struct {
	mu sync.Mutex
	b  bytes.Buffer
}

func (l *lockedBuffer) Write(p []byte) (int, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.b.Write(p)
}

func (l *lockedBuffer) Bytes() []byte {
	l.mu.Lock()
	defer l.mu.Unlock()
	return bytes.Clone(l.b.Bytes())
}

// entries are what a key sees of the audit log, newest first.
func (g *gated) entries(key string) []wire.AuditEntry {
	g.t.Helper()
	status, text := g.call("GET", "/v1/audit?limit=1000", "", key)
	if status != http.StatusOK {
		g.t.Fatal(status, text)
	}
	_, body, _ := strings.Cut(text, "{")
	var page wire.AuditPage
	if err := json.NewDecoder(strings.NewReader("{" + body)).Decode(&page); err != nil {
		g.t.Fatalf("%v\n%s", err, text)
	}
	return page.Entries
}

// Every route that changes configuration, access or membership writes one line per attempt, whether it succeeds or not.
// Other routes and unknown callers write none.
func TestEveryChangeIsAudited(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		g.furnish()
		admin := g.key("default", access.Admin)
		g.make("second", access.ReadOnly)
		tenants := []string{own, "second"} // The log takes only a burst of refusals from each tenant.
		audited := []string{managers, issuers, operators, admins}
		seen := len(g.entries(admin))
		look := func(what string, want int) *wire.AuditEntry {
			t.Helper()
			e := g.entries(admin)
			if len(e)-seen != want {
				t.Errorf("%s: %d lines, want %d", what, len(e)-seen, want)
			}
			seen = len(e)
			return &e[0]
		}
		for i, route := range routesOfContract(t) {
			tenant := tenants[i%len(tenants)]
			a := matrix[route]
			method, _, _ := strings.Cut(route, " ")
			path := strings.NewReplacer("SHAREDKEY", "00000000000000aa", "SHAREDHOLD", strings.Repeat("0", 29)).Replace(a.path)
			path = strings.TrimSuffix(path, "?dry_run=true") // a dry run is no change
			want := 0
			if method != http.MethodGet && slices.Contains(audited, a.may) {
				want = 1
			}
			g.call(method, path, a.body, "")
			g.call(method, path, a.body, admin+"x")
			look(route+" by nobody", 0)
			status, _ := g.call(method, path, a.body, g.key(tenant, access.ReadOnly))
			if e := look(route+" without the right", want); want == 1 && (e.Status != status || e.Result != wire.AuditRefused || e.Tenant != tenant) {
				t.Errorf("%s refused with %d: %+v", route, status, e)
			}
			status, _ = g.call(method, path, a.body, g.key("default", access.Admin))
			e := look(route, want)
			if want == 0 {
				continue
			}
			if e.Action != route || e.Status != status || e.Key != "ock_"+g.keys["default/admin"].ID || e.Tenant != "default" ||
				e.Role != "admin" || e.RequestID == "" || !strings.HasPrefix(e.Remote, "127.0.0.1:") {
				t.Errorf("%s answered %d: %+v", route, status, e)
			}
		}
	})
}

// The audit log shows each change to the tenants that it concerns. Neither the file nor the stream contains a secret.
func TestTheAuditLogRecordsTheChanges(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		var stream lockedBuffer
		o := peered(t, "a")
		o.Logger = slog.New(slog.NewJSONHandler(&stream, &slog.HandlerOptions{Level: slog.LevelDebug}))
		o.GossipKey = gossipKey(1)
		g := gatedOn(t, o)
		admin := g.key("default", access.Admin)
		status, text := g.call("POST", "/v1/keys", `{"role":"consumer","tenant":"acme","name":"svc"}`, g.key(own, access.TenantAdmin))
		if status != http.StatusCreated {
			t.Fatal(status, text)
		}
		_, body, _ := strings.Cut(text, "{")
		var key wire.APIKey
		if err := json.NewDecoder(strings.NewReader("{" + body)).Decode(&key); err != nil {
			t.Fatal(err)
		}
		g.call("PUT", "/v1/policies/free%2Ftier", `{"capacity":5,"refill_rate":1,"interval_seconds":1}`, g.key(own, access.TenantAdmin))
		g.call("POST", "/v1/cluster/forget", `{"member":"nobody"}`, admin)
		const gossip = "MDEyMzQ1Njc4OTAxMjM0NTY3ODkwMTIzNDU2Nzg5MDE="
		if status, text := g.call("POST", "/v1/cluster/gossip-keys", `{"key":"`+gossip+`"}`, admin); status != http.StatusOK {
			t.Fatal(status, text)
		}
		e := g.entries(admin)
		for i, want := range []string{
			"POST /v1/cluster/gossip-keys " + service.GossipKeyID(gossip) + "  200",
			"POST /v1/cluster/forget nobody  404",
			"PUT /v1/policies/{name} free/tier  201",
			"POST /v1/keys " + key.ID + " name svc, role consumer, tenant acme 201",
		} {
			if got := fmt.Sprintf("%s %s %s %d", e[i].Action, e[i].Target, e[i].Detail, e[i].Status); got != want {
				t.Errorf("entry %d is %q, want %q", i, got, want)
			}
		}
		for _, e := range g.entries(g.key(own, access.TenantAdmin)) {
			if e.Tenant != own {
				t.Errorf("acme sees %+v", e)
			}
		}
		if len(g.entries(g.key(own, access.TenantAdmin))) < 2 {
			t.Error("acme does not see its own")
		}
		g.node.auditor.Sync()
		files, err := filepath.Glob(filepath.Join(g.node.options.DataDir, "audit", "*"))
		if err != nil || len(files) == 0 {
			t.Fatal(files, err)
		}
		all := stream.Bytes()
		for _, f := range files {
			content, err := os.ReadFile(f)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, content...)
		}
		secrets := []string{gossip, key.Key}
		for _, k := range g.keys {
			secrets = append(secrets, k.Key)
		}
		for _, s := range secrets {
			if bytes.Contains(all, []byte(s)) || bytes.Contains(all, []byte(s[len(s)-43:])) {
				t.Errorf("the secret of %s is told", s[:20])
			}
		}
		if !bytes.Contains(stream.Bytes(), []byte(`"msg":"audit"`)) {
			t.Error("the stream has no entries")
		}
	})
}
