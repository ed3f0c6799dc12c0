package node

import (
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

// The scope of a key holds on every route of the store, on the fast path, and behind the wrappers of replicas and idempotency keys.
func TestEveryWriteToTheStoreKeepsToTheScope(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin := g.key(foreign, access.TenantAdmin)
		scoped := g.issue(foreign, wire.NewAPIKey{Role: "agent", Agents: "m*", KVPrefix: "mine/"}).Key
		g.expect(http.StatusCreated, "PUT", "/v1/kv/miner/a", "1", admin, nil)
		for _, c := range [][3]string{
			{"GET", "/v1/kv/miner/a", ""},
			{"PUT", "/v1/kv/miner/a", "2"},
			{"PUT", "/v1/kv/miner/a?replicas=1", "2"},
			{"DELETE", "/v1/kv/miner/a", ""},
			{"DELETE", "/v1/kv?prefix=mine", ""},
			{"POST", "/v1/kv/miner/a/increment", ""},
			{"POST", "/v1/kv/miner/s/add?replicas=all", `{"members":["a"]}`},
			{"POST", "/v1/kv/miner/s/remove", `{"members":["a"]}`},
			{"POST", "/v1/kv/miner/a/expire", `{"ttl_seconds":1}`},
			{"POST", "/v1/kv/miner/a/persist", ""},
		} {
			http.DefaultClient.CloseIdleConnections() // a new connection begins on the fast path
			g.expect(http.StatusForbidden, c[0], c[1], c[2], scoped, nil)
		}
		for path, want := range map[string]int{"miner/n": http.StatusForbidden, "mine/n": http.StatusOK} {
			status, _, text := g.answer(g.node.HTTPAddr(), "POST", "/v1/kv/"+path+"/increment?replicas=1", scoped, "Idempotency-Key", path)
			if status != want {
				t.Errorf("%s: %d %s", path, status, text)
			}
		}
		g.expect(http.StatusOK, "GET", "/v1/kv/mine/n", "", admin, nil) // in the tenant of the key
		var deleted wire.DeletedKeys
		g.expect(http.StatusOK, "DELETE", "/v1/kv?prefix=mine/", "", scoped, &deleted)
		if deleted.Deleted != 1 {
			t.Errorf("deleted %d keys, want 1", deleted.Deleted)
		}
		g.expect(http.StatusOK, "GET", "/v1/kv/miner/a", "", admin, nil)

		http.DefaultClient.CloseIdleConnections()
		g.expect(http.StatusForbidden, "PUT", "/v1/kv/a", "1", g.key(foreign, access.ReadOnly), nil)
		for _, prefix := range []string{"c", "clawd/", "clawd/warnings/"} {
			g.expect(http.StatusForbidden, "DELETE", "/v1/kv?prefix="+prefix, "", g.key(foreign, access.Consumer), nil)
			g.expect(http.StatusOK, "DELETE", "/v1/kv?prefix="+prefix, "", admin, nil)
		}
	})
}
