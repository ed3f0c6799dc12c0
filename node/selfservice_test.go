package node

import (
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/virtual"
)

func TestTheGatewaysAddressServesOnlyPeople(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := withAllListeners(t, answerAsModel, func(o *Options) { o.Gateways.Sidecar.SelfService = true })
		member, admin := g.bound(access.Agent).Key, g.key(foreign, access.Admin)
		for _, c := range []struct {
			method, path, key string
			want              int
		}{
			{"GET", "/ui/", "", 200},
			{"GET", "/readyz", "", 200},
			{"GET", "/v1/budgets", member, 200},
			{"GET", "/openai/v1/models", member, 200},
			{"GET", "/v1/budgets", "", 401},
			{"GET", "/v1/budgets", admin, 403},
			{"POST", "/v1/lineup", admin, 403},
			{"POST", "/v1/agents/mine/consume", member, 404},
			{"GET", "/metrics", admin, 404},
			{"GET", "/v1/agents/../keys", admin, 404},
		} {
			if got := statusFor(t, c.method, "http://"+sidecarOf(g.node.Gateways())+c.path, "", "", "Authorization", "Bearer "+c.key); got != c.want {
				t.Errorf("%s %s: %d, want %d", c.method, c.path, got, c.want)
			}
		}
	})
}

func TestRolesAtAnAddressForMembersOnly(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		g := withAllListeners(t, answerAsModel, func(o *Options) {
			o.Gateways.Sidecar.SelfService = true
			o.Gateways.Sidecar.MembersOnly = true
		})
		keys := map[access.Role]string{access.Admin: g.key(foreign, access.Admin), access.Operator: g.key(foreign, access.Operator)}
		for _, role := range scopableRoles {
			keys[role] = g.bound(role).Key
		}
		calls := maps.Clone(gatewayMatrix["sidecar"])
		calls["budgets"] = byHTTP(sidecarOf, "GET", "/v1/budgets", "", "Authorization")
		for what, c := range calls {
			for role, key := range keys {
				if served := c.do(g, key, "mine"); served != (role == access.Agent && has(c.may, role)) {
					t.Errorf("%s as %s: served %v", what, role, served)
				}
			}
		}
	})
}

func TestAStopWaitsForAModelCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const drain = 4 * time.Second
		arrived := make(chan struct{})
		slowModel := func(w http.ResponseWriter, r *http.Request) {
			close(arrived)
			<-time.After(drain)
			answerAsModel(w, r)
		}
		g := withAllListeners(t, slowModel, func(o *Options) {
			o.DrainTimeout = drain
			o.Gateways.Sidecar.DrainTimeout = time.Hour
		})
		closed := make(chan error)
		go func() {
			<-arrived
			closed <- g.node.Close(t.Context())
		}()
		if !gatewayMatrix["sidecar"]["model"].do(g, g.bound(access.Agent).Key, "mine") {
			t.Error("the stop has cut off the call")
		}
		if err := <-closed; err != nil {
			t.Error(err)
		}
	})
}
