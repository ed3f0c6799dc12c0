package node

import (
	"context"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/sidecar"
	"github.com/openclaw/clawd/test/virtual"
)

// Without renewals, the expiry would return the credit of a running call, and a second call could
// spend it again.
func TestALongCallKeepsItsCreditAlthoughAnExpiryCancels(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := open(t, peered(t, "a"))
		waitReady(t, n)
		c, err := client.New("http://"+n.HTTPAddr(), client.Options{HTTPClient: testClient})
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = c.Close(context.Background()) }()
		credit := ratelimit.LimitSpec{Name: "credit", Capacity: ratelimit.WholeQuantity(10), Prepaid: true}
		policy := client.Policy{Name: "credit", Match: "*", Limits: []ratelimit.LimitSpec{credit}, OnExpiry: ratelimit.ExpiryCancel}
		if _, err := c.Policies.Put(t.Context(), policy); err != nil {
			t.Fatal(err)
		}
		if d, err := c.Holds.Create(t.Context(), "by-client", client.HoldRequest{Tokens: new(int64(9))}); err != nil || !d.Allowed {
			t.Fatalf("%+v, %v", d, err)
		}
		limiter := &sidecarLimiter{n: n}
		defer limiter.leases.Close()
		if denial, err := limiter.Hold(t.Context(), &sidecar.Hold{Tenant: api.DefaultTenant, Agent: "by-sidecar", Tokens: 9}); denial != nil || err != nil {
			t.Fatalf("%+v, %v", denial, err)
		}
		<-time.After(sidecar.HoldTTL + time.Minute)
		for _, agent := range []string{"by-client", "by-sidecar"} {
			b, err := c.Budgets.Balance(t.Context(), agent, client.BalanceOptions{})
			if err != nil || b.Reserved != "9" || b.Left != "1" {
				t.Errorf("%s has %s reserved and %s left, expected 9 and 1: %v", agent, b.Reserved, b.Left, err)
			}
		}
	})
}
