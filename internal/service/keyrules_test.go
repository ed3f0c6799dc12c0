package service

import (
	"errors"
	"net/http"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

const scopeOfMine = `"tenant":"acme","agents":["mine*"],"kv_prefix":"mine/"`

func TestAScopedKeyCreatesNoWiderOne(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newKeyHolder(t)
		key := g.issue(`{"role":"tenant-admin",` + scopeOfMine + `}`).Key
		for body, status := range map[string]int{
			`{"role":"agent","agents":["mine-?"],"kv_prefix":"mine/a"}`: 201,
			`{"role":"consumer"}`:                                  403,
			`{"role":"agent","agents":["mine","m*"]}`:              403,
			`{"role":"consumer","kv_prefix":"mine"}`:               403,
			`{"role":"agent","agents":["mine"],"budget":"9/day"}`:  403,
			`{"role":"agent"}`:                                     400,
			`{"role":"consumer","agents":[]}`:                      400,
			`{"role":"consumer","agents":[""]}`:                    400,
			`{"role":"consumer","agents":["mine\n*"]}`:             400,
			`{"role":"operator","agents":["mine"]}`:                400,
			`{"role":"agent","agents":["mine"],"kv_prefix":"m/*"}`: 400,
		} {
			g.expect(status, "POST", "/v1/keys", body, key, nil)
		}
		var rotated wire.APIKey
		g.expect(http.StatusCreated, "POST", "/v1/keys/"+g.issue(`{"role":"agent",`+scopeOfMine+`}`).ID+"/rotate", "", key, &rotated)
		var who wire.Identity
		g.expect(http.StatusOK, "GET", "/v1/whoami", "", rotated.Key, &who)
		if who.Agents != "mine*" || who.KVPrefix != "mine/" {
			t.Errorf("after a rotation: %+v", who)
		}
	})
}

func TestTheBudgetOfAKeyBindsAllItsNames(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newKeyHolder(t)
		admin := g.issue(`{"role":"tenant-admin","tenant":"acme"}`).Key
		const broad = `{"match":"*","capacity":70,"refill_rate":1,"interval_seconds":3600}`
		g.expect(http.StatusCreated, "PUT", "/v1/policies/all", broad, admin, nil)
		var made wire.APIKey
		body := `{"role":"agent","tenant":"acme","agents":["bot*"],"budget":"tokens=100/month,5/day@Europe/Berlin"}`
		g.expect(http.StatusCreated, "POST", "/v1/keys", body, g.admin, &made)
		if made.Policy != "bot*" {
			t.Errorf("the policy is %q", made.Policy)
		}
		g.expect(http.StatusOK, "POST", "/v1/agents/bot/consume?tokens=60", "", made.Key, nil)
		g.expect(http.StatusTooManyRequests, "POST", "/v1/agents/bot/consume?tokens=20", "", made.Key, nil) // by the earlier limit
		g.expect(http.StatusTooManyRequests, "POST", "/v1/agents/bot2/consume?tokens=60", "", made.Key, nil)
		g.expect(http.StatusOK, "POST", "/v1/agents/bot2/consume?tokens=40", "", made.Key, nil)

		g.expect(http.StatusCreated, "PUT", "/v1/policies/crew-1", `{"capacity":9,"refill_rate":1,"interval_seconds":1}`, admin, nil)
		for rest, status := range map[string]int{
			`["crew*"],"budget":"5/day"`: 409, `["bot-1"],"budget":"5/day"`: 409, `["all"],"budget":"5/day"`: 409,
			`["a","b"],"budget":"5/day"`: 400, `["a"],"budget":"5"`: 400, `["a"],"budget":"/day"`: 400, `["a"],"budget":"-5/day"`: 400,
			`["a"],"budget":"5/day@Nowhere"`: 400, `["a"],"budget":"5/day,6/day"`: 400, `["crew-1"],"budget":"$0.50/hour"`: 201,
		} {
			g.expect(status, "POST", "/v1/keys", `{"role":"agent","agents":`+rest+`}`, admin, nil)
		}
	})
}

func TestScopesDoNotShareIdempotencyKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newKeyHolder(t)
		for agent, key := range map[string]string{"mine": `{"role":"agent",` + scopeOfMine + `}`, "other": `{"role":"consumer","tenant":"acme"}`} {
			g.expect(http.StatusOK, "POST", "/v1/agents/"+agent+"/consume", "", g.issue(key).Key, nil, "Idempotency-Key", "1")
		}
	})
}

func TestAnIdempotencyKeyHasOneCallAtATime(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newKeyHolder(t)
		first := &api.Once{Tenant: "default", Key: "k"}
		if stored, err := g.service.BeginOnce(t.Context(), first); stored != nil || err != nil {
			t.Fatal(stored, err)
		}
		g.expect(http.StatusConflict, "POST", "/v1/agents/x/consume", "", g.admin, nil, "Idempotency-Key", "k")
		g.service.EndOnce(first)
		g.expect(http.StatusOK, "POST", "/v1/agents/x/consume", "", g.admin, nil, "Idempotency-Key", "k")
	})
}

func TestAKeyWithAScopeDoesNotChooseTheCurrencyOfBudgets(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newKeyHolder(t)
		report := func(status int, key wire.APIKey, id string) {
			t.Helper()
			event := `{"event_id":"` + id + `","agent":"bot","model":"m","input_tokens":1,"cost":{"amount":"0.01","currency":"EUR"}}`
			g.expect(status, "POST", "/v1/usage", event, key.Key, nil)
		}
		report(http.StatusOK, g.issue(`{"role":"agent","tenant":"without-budgets","agents":["bot"]}`), "1")

		g.issue(`{"role":"agent","tenant":"budgets","agents":["other"],"budget":"5/day"}`)
		bot := g.issue(`{"role":"agent","tenant":"budgets","agents":["bot"]}`)
		report(http.StatusUnprocessableEntity, bot, "1")
		report(http.StatusOK, g.issue(`{"role":"consumer","tenant":"budgets"}`), "2") // chooses the currency
		report(http.StatusOK, bot, "3")
	})
}

func TestAPermanentAdminKeyIsNotGivenUp(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := newVirtualUser(t, thousandAnHour)
		p := u.service
		by, _ := p.Guard.Identify(nil, access.Local, time.Now().UnixMilli())
		if _, err := p.CreateAPIKey(t.Context(), by, wire.NewAPIKey{Role: "admin", ExpiresInSeconds: 60}); !errors.Is(err, api.ErrInvalid) {
			t.Errorf("the first key expires: %v", err)
		}
		first := must(p.CreateAPIKey(t.Context(), by, wire.NewAPIKey{Role: "admin"}))
		admin, _ := p.Guard.Identify([]byte(first.Key), access.Local, time.Now().UnixMilli())
		expiring, err := p.CreateAPIKey(t.Context(), admin, wire.NewAPIKey{Role: "admin", ExpiresInSeconds: 3600})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := p.RevokeAPIKey(t.Context(), admin, first.ID); !errors.Is(err, api.ErrConflict) {
			t.Errorf("only a key that expires would remain: %v", err)
		}
		ends := func(k wire.APIKey) time.Time {
			at, err := time.Parse(time.RFC3339, *k.ExpiresAt)
			if err != nil {
				t.Fatal(err)
			}
			return at
		}
		<-time.After(time.Millisecond)
		rotated, err := p.RotateAPIKey(t.Context(), admin, expiring.ID, 0)
		if err != nil {
			t.Fatal(err)
		}
		if !ends(rotated).After(ends(expiring)) {
			t.Errorf("the new key ends at %s, as the old one: %s", *rotated.ExpiresAt, *expiring.ExpiresAt)
		}
	})
}

// Rotation makes a key, and counts as one.
func TestRotationObeysTheMaximumOfKeys(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newKeyHolder(t)
		admin, consumer := g.issue(`{"role":"tenant-admin","tenant":"acme"}`), g.issue(`{"role":"consumer","tenant":"acme"}`)
		g.service.Admin.MaxTenantKeys = 2
		g.expect(http.StatusConflict, "POST", "/v1/keys/"+consumer.ID+"/rotate", "", admin.Key, nil)
		g.service.Admin.MaxTenantKeys = 3
		g.expect(http.StatusCreated, "POST", "/v1/keys/"+consumer.ID+"/rotate", "", admin.Key, nil)
	})
}

func TestMaximumOfPolicies(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		g := newKeyHolder(t)
		g.service.Admin.MaxPolicies = 2
		own, other := g.issue(`{"role":"tenant-admin","tenant":"acme"}`).Key, g.issue(`{"role":"tenant-admin","tenant":"other"}`).Key
		const policy = `{"capacity":1,"refill_rate":1,"interval_seconds":1}`
		g.expect(http.StatusCreated, "PUT", "/v1/policies/a", policy, own, nil)
		g.expect(http.StatusCreated, "PUT", "/v1/policies/b", policy, own, nil)
		g.expect(http.StatusConflict, "PUT", "/v1/policies/c", policy, own, nil)
		g.expect(http.StatusOK, "PUT", "/v1/policies/b", policy, own, nil) // a change
		g.expect(http.StatusCreated, "PUT", "/v1/policies/c", policy, other, nil)
	})
}
