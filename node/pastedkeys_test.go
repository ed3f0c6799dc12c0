package node

import (
	"fmt"
	"net/http"
	"regexp"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

var pathParameter = regexp.MustCompile(`\{\w+\}`)

func TestNoStoredTextKeepsAnAPIKey(t *testing.T) {
	const rate, usage = `"capacity":5,"refill_rate":5,"interval_seconds":60`, `"model":"m","input_tokens":1`
	refused := []string{
		`POST /v1/assignments {"assignments":[{"agent":"KEY","policy":"pro"}]}`,
		`PUT /v1/policies/one {"match":"KEY",` + rate + `}`,
		`PUT /v1/policies/one {"allowed_models":["KEY"],` + rate + `}`,
		`POST /v1/changes {"put":[{"name":"KEY",` + rate + `}]}`,
		`POST /v1/changes {"rename":{"pro":"KEY"}}`,
		`POST /v1/changes {"reset":{"owner":"KEY","scope":"agent"}}`,
		`POST /v1/budgets/top-ups {"id":"1","owner":"KEY","amount":1}`,
		`PUT /v1/pools/one {"upstream":"KEY"}`,
		`POST /v1/consume {"checks":[{"agent":"KEY"}]}`,
		`POST /v1/usage {"event_id":"0","agent":"KEY",` + usage + `}`,
		`PUT /v1/kv/KEY 1`,
		`DELETE /v1/agents/KEY`,
		`DELETE /v1/agents/KEY/policy`,
	}
	accepted := []string{
		`POST /v1/agents/bot/consume {"session":"KEY"}`,
		`POST /v1/consume {"checks":[{"agent":"bot","session":"KEY"}]}`,
		`POST /v1/agents/bot/reservations {"tokens":1,"session":"KEY"}`,
		`POST /v1/usage {"event_id":"1","agent":"bot","tag":"KEY","session":"KEY",` + usage + `}`,
		`POST /v1/usage {"event_id":"KEY","agent":"bot",` + usage + `}`,
		`POST /v1/usage/corrections {"event_id":"1","void":true,"reason":"has KEY"}`,
		`POST /v1/budgets/top-ups {"id":"KEY","owner":"bot","name":"month","amount":1}`,
		`PUT /v1/prices/m?source=KEY {"currency":"USD","input_per_million":"1"}`,
		`POST /v1/agents/other/stop {"reason":"has found KEY"}`,
		`POST /v1/enforcement/off {"for_seconds":600,"reason":"replacing KEY"}`,
	}
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		pasted := g.key(foreign, access.Admin)
		user := edgeCaller{t, g.key(own, access.TenantAdmin)}
		user.want(http.StatusCreated, g.node, `PUT /v1/policies/pro {`+rate+`}`)
		user.want(http.StatusCreated, g.node, `PUT /v1/policies/bot {"limits":[{"name":"month","capacity":50,"window":{"unit":"month"}},`+
			`{"name":"each","scope":"session",`+rate+`}]}`)
		for _, request := range refused {
			if answer := user.want(http.StatusBadRequest, g.node, strings.ReplaceAll(request, "KEY", pasted)); !strings.Contains(answer, "contains an API key") {
				t.Errorf("%s: %s", request, answer)
			}
		}
		for _, request := range accepted {
			if status, answer := user.send(g.node.HTTPAddr(), strings.ReplaceAll(request, "KEY", pasted)); status >= 300 {
				t.Errorf("%s: %d %s", request, status, answer)
			}
		}
		user.want(http.StatusCreated, g.node, `POST /v1/budgets/top-ups {"owner":"bot","name":"month","amount":1}`, "Idempotency-Key", "of-"+pasted)
		for route, a := range matrix { // The key takes the place of each name in a path.
			method, pattern, _ := strings.Cut(route, " ")
			if path := pathParameter.ReplaceAllString(pattern, pasted); path != pattern {
				user.send(g.node.HTTPAddr(), method+" "+path+" "+a.body)
			}
		}
		settle(t, g.node)
		if places := placesWith(t, g.node, pasted[len(pasted)-20:]); len(places) > 0 {
			t.Errorf("the secret is in %v", places)
		}

		user.want(http.StatusOK, g.node, `POST /v1/kv {"operations":[{"op":"put","key":"secret","value":"`+pasted+`"}]}`)
		if value := user.want(http.StatusOK, g.node, "GET /v1/kv/secret"); !strings.Contains(value, pasted) {
			t.Errorf("the store has changed a value to %s", value)
		}
	})
}

func TestOnlyWhoMayListKeysSeesEndedKeys(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		ended := g.issue(own, wire.NewAPIKey{Role: "consumer", Name: "shop"})
		g.call("DELETE", "/v1/keys/"+ended.ID, "", g.key(own, access.TenantAdmin))
		g.call("POST", "/v1/agents/bot/consume", "", ended.Key)
		for role, want := range map[access.Role]int{access.TenantAdmin: 1, access.Consumer: 0, access.ReadOnly: 0} {
			var seen wire.Refusals
			g.expect(http.StatusOK, "GET", "/v1/refusals", "", g.key(own, role), &seen)
			if len(seen.EndedKeys) != want {
				t.Errorf("the role %s sees %+v", role, seen.EndedKeys)
			}
		}
	})
}

func TestFlushingARedisDatabaseIsAudited(t *testing.T) {
	g := gatedOn(t, withRedis(t, "a"))
	key := g.key(own, access.TenantAdmin)
	c := dialRedis(t, g.node)
	for _, command := range []string{"AUTH " + key, "SELECT 3", "SET a 1", "SET b 2", "FLUSHDB"} {
		if reply := c.do(command); reply != "OK" {
			t.Fatalf("%s: %s", command, reply)
		}
	}
	if e := g.entries(key)[0]; fmt.Sprint(e.Action, ", ", e.Changes, ", ", e.Tenant) != "FLUSHDB, deleted 2 keys of Redis database 3, acme" {
		t.Errorf("%+v", e)
	}
}

func TestRequestsBelongTogetherBehindAProxyThatReplacesTheirIDs(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := newGated(t)
		user := edgeCaller{t, g.key(own, access.TenantAdmin)}
		for _, pool := range []string{"a", "b"} {
			user.want(http.StatusCreated, g.node, "PUT /v1/pools/"+pool+` {"capacity_per_second":5}`, wire.HeaderRequestID, "both", "X-Request-Id", pool)
		}
		user.want(http.StatusOK, g.node, "POST /v1/audit/both/undo")
		user.want(http.StatusNotFound, g.node, "GET /v1/pools/a")
		user.want(http.StatusNotFound, g.node, "GET /v1/pools/b")
	})
}
