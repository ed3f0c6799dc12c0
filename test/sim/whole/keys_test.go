package whole

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

func TestARevokedAdministratorGetsNoKeyFromACutOffNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, 0)
		w.requireKeys(false)
		sites := w.cluster("us1", "eu1", "ap1")
		us, ap := sites[0], sites[2]
		fileKey := us.key
		const newAdmin = `{"role":"admin"}`
		us.must("POST /v1/keys", newAdmin)
		leaver := decode[wire.APIKey](us, us.must("POST /v1/keys", newAdmin))
		spare := decode[wire.APIKey](us, us.must("POST /v1/keys", `{"role":"consumer"}`))
		us.must("PUT /v1/teams/research", `{}`)
		pass(5 * time.Second)
		ap.key = leaver.Key
		ap.must("POST /v1/keys", newAdmin)

		w.Isolate("ap")
		us.must("DELETE /v1/keys/"+leaver.ID, "")
		for _, request := range [][2]string{ // the first one arrives before the node has noticed the cut
			{"POST /v1/keys", newAdmin},
			{"POST /v1/keys", `{"role":"agent","agents":["ada"],"budget":"5/day"}`},
			{"POST /v1/keys/" + leaver.ID + "/rotate", `{}`},
			{"PUT /v1/teams/research/members/ada", `{"new_key":true}`},
			{"POST /v1/lineup", `{"members":[{"name":"ada","team":"research"}],"add":true,"keys":"replace"}`},
		} {
			if status, answer := ap.call(request[0], request[1]); status != http.StatusServiceUnavailable || !strings.Contains(answer, "needs a majority") {
				t.Errorf("%s: %d %s", request, status, answer)
			}
		}
		if status, answer := ap.call("GET /v1/policies/ada", ""); status != http.StatusNotFound {
			t.Errorf("a refused request has written %s", answer)
		}
		ap.must("DELETE /v1/keys/"+spare.ID, "")
		ap.key = fileKey
		ap.must("POST /v1/keys", newAdmin)

		w.Heal()
		ap.key = leaver.Key
		within(t, 2*time.Minute, "the node knows of the revocation", func() bool {
			status, answer := ap.call("POST /v1/keys", newAdmin)
			if status/100 == 2 {
				t.Fatalf("the returning node has issued %s", answer)
			}
			return status == http.StatusUnauthorized
		})
	})
}
