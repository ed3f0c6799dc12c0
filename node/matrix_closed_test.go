package node

import (
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/virtual"
)

// closedKeys returns keys of the member "shared", whose name the requests of the matrix have.
func closedKeys(g *gated) (admin string, keys []wire.APIKey) {
	admin, _ = withLead(g)
	var lead wire.Changed
	g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/shared", `{"new_key":true,"lead":true}`, admin, &lead)
	keys = append(keys, *lead.Key)
	for _, role := range []access.Role{access.Agent, access.Consumer, access.TenantAdmin} {
		var key wire.APIKey
		g.expect(http.StatusCreated, "POST", "/v1/keys", fmt.Sprintf(`{"role":%q,"agents":["shared"],"kv_prefix":"s"}`, role), admin, &key)
		keys = append(keys, key)
	}
	return admin, keys
}

func TestASuspendedKeyChangesNothingButItsEarlierCalls(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, keys := closedKeys(g)
		own := keys[1].Key
		var held, foreignHold wire.Hold
		g.expect(http.StatusCreated, "POST", "/v1/agents/other/reservations", `{"tokens":1}`, admin, &foreignHold)
		g.expect(http.StatusCreated, "PUT", "/v1/prices/m", `{"currency":"USD","per_request":"1"}`, admin, nil)
		g.expect(http.StatusCreated, "POST", "/v1/agents/shared/reservations", `{"tokens":1}`, own, &held)
		earlier := time.Now()
		g.expect(http.StatusOK, "POST", "/v1/lineup", `{"suspend":["shared"]}`, admin, nil)

		for _, key := range keys {
			names := strings.NewReplacer("SHAREDKEY", key.ID, "SHAREDHOLD", foreignHold.ID)
			for route, a := range matrix {
				method, _, _ := strings.Cut(route, " ")
				if method == http.MethodGet {
					continue
				}
				status, text := g.call(method, names.Replace(a.path), names.Replace(a.body), key.Key)
				isDenial := strings.Contains(text, `"allowed":false`)
				isForeignHold := status == http.StatusNotFound && strings.Contains(a.path, "SHAREDHOLD")
				// A shared request defers each call that it refuses. The call then gets its error alone.
				isDeferred := route == "POST /v1/hold-batch" && strings.Contains(text, `{"results":[{"deferred":true}]}`)
				if status != http.StatusForbidden && !isDenial && !isForeignHold && !isDeferred {
					t.Errorf("%s with role %s: %d\n%s", route, key.Role, status, text)
				}
			}
		}
		g.expect(http.StatusOK, "GET", "/v1/reservations/"+foreignHold.ID, "", admin, &foreignHold)
		if foreignHold.State != "open" {
			t.Errorf("the hold of another agent is %s", foreignHold.State)
		}
		event := func(at time.Time) string {
			return fmt.Sprintf(`{"event_id":"late","agent":"shared","model":"m","occurred_at":%q}`, at.Format(time.RFC3339Nano))
		}
		g.expect(http.StatusForbidden, "POST", "/v1/usage", event(time.Now().Add(time.Second)), own, nil)
		g.expect(http.StatusOK, "POST", "/v1/usage", event(earlier), own, nil)
		g.expect(http.StatusOK, "POST", "/v1/reservations/"+held.ID+"/settle", `{"usage":{"model":"m","input_tokens":1}}`, own, nil)
		other := newGated(t)
		other.furnish()
		invented := `{"agent":"shared","usage":{"model":"m","input_tokens":1}}`
		if status, text := g.call("POST", "/v1/reservations/"+other.hold+"/settle", invented, own); status == http.StatusOK {
			t.Errorf("a hold that never existed was settled: %s", text)
		}
		var bill wire.Statement
		g.expect(http.StatusOK, "GET", "/v1/agents/shared/usage?from="+earlier.UTC().Format(time.DateOnly), "", admin, &bill)
		if bill.Total != 2*rating.Unit {
			t.Errorf("the two earlier calls cost %v", bill.Total)
		}
		g.expect(http.StatusOK, "POST", "/v1/agents/shared/resume", "", admin, nil)
		g.expect(http.StatusCreated, "PUT", "/v1/kv/s1", "1", own, nil)
	})
}

func TestRemovedAndRotatedKeysOpenNoRoute(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, keys := closedKeys(g)
		checkEnded := func(ended []wire.APIKey) {
			t.Helper()
			for route, a := range matrix {
				method, _, _ := strings.Cut(route, " ")
				want, _ := g.call(method, a.path, a.body, "")
				for _, key := range ended {
					if status, text := g.call(method, a.path, a.body, key.Key); status != want {
						t.Errorf("%s with role %s: %d, and %d without a key\n%s", route, key.Role, status, want, text)
					}
				}
			}
		}
		successors := slices.Clone(keys)
		for i, key := range keys {
			g.expect(http.StatusCreated, "POST", "/v1/keys/"+key.ID+"/rotate", `{"grace_seconds":0}`, admin, &successors[i])
		}
		checkEnded(keys)
		g.expect(http.StatusOK, "DELETE", "/v1/teams/red/members/shared", "", admin, nil)
		checkEnded(successors)
	})
}

func TestEachRemovalNamesTheKeysThatALeadHasMade(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		admin, lead := withLead(g)
		g.expect(http.StatusOK, "PUT", "/v1/teams/red/members/o'neil", `{"new_key":true}`, lead.Key, nil)
		for _, request := range [][3]string{
			{"DELETE", "/v1/teams/red/members/ada?dry_run=true", ""},
			{"POST", "/v1/lineup?dry_run=true", `{"remove":["ada","eve"]}`},
			{"POST", "/v1/lineup?dry_run=true", `{"members":[{"name":"o'neil"}],"prune":true}`},
			{"POST", "/v1/changes", `{"delete":["ada"],"revoke_keys":true}`},
		} {
			var done wire.Changed
			g.expect(http.StatusOK, request[0], request[1], request[2], admin, &done)
			if strings.Count(fmt.Sprint(done.Effects), `clawd team key 'o'\''neil' --replace`) != 1 {
				t.Errorf("%s: the effects are %+v", request, done.Effects)
			}
		}
	})
}
