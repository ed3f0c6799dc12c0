package node

import (
	"encoding/json"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/virtual"
)

func TestEnvoyHoldsMoney(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n, _ := envoyNode(t, withEnvoy(t, "a"), "")
		var p wire.Policy
		policy := `{"name":"all","match":"*",
		"limits":[{"name":"spend","unit":"money","capacity":"10","mode":"strict","window":{"unit":"month"}}]}`
		if err := json.Unmarshal([]byte(policy), &p); err != nil {
			t.Fatal(err)
		}
		eventually(t, "the policy is stored", func() bool {
			_, err := n.service.Admin.PutPolicy(t.Context(), api.DefaultTenant, p, api.Condition{})
			return err == nil
		})
		price := wire.Price{Model: "m", Currency: "USD", InputPerMillion: rating.Unit, OutputPerMillion: 5 * rating.Unit}
		if _, _, err := n.service.PutPrice(t.Context(), api.DefaultTenant, price); err != nil {
			t.Fatal(err)
		}
		c := dialEnvoy(t, n)
		expect := func(descriptor, want string) {
			t.Helper()
			if got := c.send(envoyRequest(descriptor)); !strings.HasPrefix(got, want) {
				t.Fatalf("%s: got %s, want %s", descriptor, got, want)
			}
		}
		const sixDollars = "u=a clawd.hold=h clawd.model=m clawd.max_tokens=1000000 +1000000"
		expect(sixDollars, "ok")
		id := c.hold
		expect(sixDollars, "over")
		expect("u=a clawd.hold=h clawd.model=unknown clawd.max_tokens=1", "over")
		expect("u=a clawd.hold=h clawd.model=m clawd.max_tokens=x", "over")
		expect("+700000 clawd.model=m clawd.input_tokens=500000 clawd.settle="+id, "ok")
		h, err := n.service.GetHold(t.Context(), api.DefaultTenant, id)
		if err != nil || ratelimit.Quantity(h.Money.Charged).String() != "1.5" {
			t.Errorf("got %+v, %v", h.Money, err)
		}
		expect(sixDollars, "ok")
	})
}
