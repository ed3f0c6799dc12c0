//go:build !race

package node

import (
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/api"
)

// A name of another tenant must cost the same work as a name that does not exist, so that timing cannot distinguish
// them. The test counts allocations, because times prove nothing on a shared machine: a lookup that finds a record
// decodes it.
func TestForeignAndAbsentCostTheSame(t *testing.T) {
	g := newGated(t) // not parallel: it counts what the whole process allocates
	g.furnish()
	h, err := api.NewPublic(api.Options{Public: g.node.public(), Gate: g.node.guard})
	if err != nil {
		t.Fatal(err)
	}
	mine, theirs := g.key(own, access.TenantAdmin), g.key(foreign, access.TenantAdmin)
	nobodysHold, nobodysKey := strings.Repeat("0", len(g.hold)), "00000000000000aa"
	foreignKey := g.keys[foreign+"/consumer"].ID
	for _, c := range []struct{ method, foreign, absent, body string }{
		{"GET", "/v1/kv/shared", "/v1/kv/absent", ""},
		{"DELETE", "/v1/kv/shared", "/v1/kv/absent", ""},
		{"GET", "/v1/kv?prefix=shared", "/v1/kv?prefix=absent", ""},
		{"GET", "/v1/policies/shared", "/v1/policies/absent", ""},
		{"DELETE", "/v1/policies/shared", "/v1/policies/absent", ""},
		{"GET", "/v1/prices/shared", "/v1/prices/absent", ""},
		{"GET", "/v1/agents/shared", "/v1/agents/absent", ""},
		{"GET", "/v1/agents/shared/explain", "/v1/agents/absent/explain", ""},
		{"GET", "/v1/agents/shared/usage", "/v1/agents/absent/usage", ""},
		{"GET", "/v1/agents?prefix=shared", "/v1/agents?prefix=absent", ""},
		{"GET", "/v1/tenants/" + foreign, "/v1/tenants/nobodys-name-", ""},
		{"DELETE", "/v1/keys/" + foreignKey, "/v1/keys/" + nobodysKey, ""},
		{"POST", "/v1/keys/" + foreignKey + "/rotate", "/v1/keys/" + nobodysKey + "/rotate", `{}`},
		{"GET", "/v1/reservations/" + g.hold, "/v1/reservations/" + nobodysHold, ""},
		{"DELETE", "/v1/reservations/" + g.hold, "/v1/reservations/" + nobodysHold, ""},
		{"POST", "/v1/reservations/" + g.hold + "/settle", "/v1/reservations/" + nobodysHold + "/settle", `{"tokens":1,"final":true}`},
	} {
		here, absent := allocations(h, c.method, c.body, [2]question{{c.foreign, mine}, {c.absent, mine}})
		for try := 0; here != absent && try < 20; try++ { // a busy machine disturbs most samples
			again, and := allocations(h, c.method, c.body, [2]question{{c.foreign, mine}, {c.absent, mine}})
			here, absent = min(here, again), min(absent, and)
		}
		if here != absent {
			t.Errorf("%s %s: %d allocations, but %d about %s", c.method, c.foreign, here, absent, c.absent)
		}
	}
	// The count does distinguish an existing record from a missing one.
	for _, path := range []string{"/v1/kv/shared", "/v1/policies/shared", "/v1/reservations/" + g.hold} {
		if seen, unseen := allocations(h, "GET", "", [2]question{{path, theirs}, {path, mine}}); seen == unseen {
			t.Errorf("GET %s: %d allocations for its owner and for others", path, seen)
		}
	}
}

// question is a request that is made again and again.
type question struct{ path, key string }

// allocations returns the minimum allocations of two alternating requests over many repetitions, because background work
// and emptied pools only add some. It uses one processor, because each has its own pools.
func allocations(h http.Handler, method, body string, pair [2]question) (first, second uint64) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	least := [2]uint64{^uint64(0), ^uint64(0)}
	var before, after runtime.MemStats
	for range 100 {
		for i, a := range pair {
			req := httptest.NewRequest(method, a.path, strings.NewReader(body))
			req.RemoteAddr = "127.0.0.1:1"
			req.Header.Set("Authorization", "Bearer "+a.key)
			if body != "" {
				req.Header.Set("Content-Type", "application/json")
			}
			w := httptest.NewRecorder()
			runtime.ReadMemStats(&before)
			h.ServeHTTP(w, req)
			runtime.ReadMemStats(&after)
			least[i] = min(least[i], after.Mallocs-before.Mallocs)
		}
	}
	return least[0], least[1]
}
