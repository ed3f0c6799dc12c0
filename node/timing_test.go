//go:build !race

package node

import (
	"net/http"
	"net/http/httptest"
	"runtime"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// A name of another tenant must cost the same work as a name that does not exist, so that timing cannot distinguish
// them. The test counts allocations, because times prove nothing on a shared machine: a lookup that finds a record
// decodes it.
func TestForeignAndAbsentCostTheSame(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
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
			if extra := extraAllocations(h, c.method, c.body, probe{c.foreign, mine}, probe{c.absent, mine}); extra != 0 {
				t.Errorf("%s %s: %+d allocations compared with %s", c.method, c.foreign, extra, c.absent)
			}
		}
		// The count does distinguish an existing record from a missing one.
		for _, path := range []string{"/v1/kv/shared", "/v1/policies/shared", "/v1/reservations/" + g.hold} {
			if extraAllocations(h, "GET", "", probe{path, theirs}, probe{path, mine}) == 0 {
				t.Errorf("GET %s allocates as much for its owner as for others", path)
			}
		}
	})
}

// probe is the path and the API key of a request.
type probe struct{ path, key string }

// extraAllocations returns how many more allocations request a makes than request b: the most frequent difference in many
// pairs. Background work changes single samples in both directions. For example, Pebble allocates less when it closes a
// snapshot while an older one is open. The function uses one processor, because each has its own pools.
func extraAllocations(h http.Handler, method, body string, a, b probe) int {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	allocations := func(p probe) int {
		req := httptest.NewRequest(method, p.path, strings.NewReader(body))
		req.RemoteAddr = "127.0.0.1:1"
		req.Header.Set("Authorization", "Bearer "+p.key)
		if body != "" {
			req.Header.Set("Content-Type", "application/json")
		}
		w := httptest.NewRecorder()
		var before, after runtime.MemStats
		runtime.ReadMemStats(&before)
		h.ServeHTTP(w, req)
		runtime.ReadMemStats(&after)
		return int(after.Mallocs - before.Mallocs)
	}
	frequency, mode := map[int]int{}, 0
	for range 200 {
		extra := allocations(a) - allocations(b)
		if frequency[extra]++; frequency[extra] > frequency[mode] {
			mode = extra
		}
	}
	return mode
}
