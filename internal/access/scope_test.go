package access

import (
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/internal/format/glob"
)

func scoped(kvPrefix string, agents ...string) *Caller {
	return &Caller{reach: Scope{Agents: strings.Join(agents, "\n"), KVPrefix: kvPrefix}.compile()}
}

func TestAScopeReachesOnlyWhatItNames(t *testing.T) {
	c := scoped("", "bote*", "x", "café", "a?c")
	for name, want := range map[string]bool{
		"bote": true, "bote-1": true, "boteé": true, "x": true, "abc": true, "café": true, "cafe\u0301": true,
		"": false, "bot": false, "xx": false, "Bote": false, "ac": false,
		"bote\u0301": false, // the agent boté
	} {
		if got := c.ReachesAgent(name); got != want {
			t.Errorf("agent %q: %v", name, got)
		}
	}
	if got := c.DefaultAgent("default") + " " + c.DefaultAgent("x"); got != "bote x" {
		t.Errorf("calls without a name are those of %s", got)
	}
	if _, ok := c.KeyPrefix(""); ok || c.ReachesKey("") || c.ReachesKey("bote") {
		t.Error("a scope without a prefix reaches the store")
	}
	if c = scoped("bot/"); c.ReachesAgent("bot") || c.ReachesKey("bot") || !c.ReachesKey("bot/a") {
		t.Error("a scope with only a prefix is wrong")
	}
	if c = scoped("", "bot*"); testing.AllocsPerRun(10, func() { c.ReachesAgent("bot-1") }) > 0 {
		t.Error("the check allocates")
	}
}

// No key can create one that reaches an agent outside its own scope, and a listing by prefixes finds each agent once.
func TestScopesAgreeWithTheirPatterns(t *testing.T) {
	patterns := rapid.SliceOfN(rapid.StringMatching(`[ab*?]{1,4}`), 1, 3)
	rapid.Check(t, func(t *rapid.T) {
		outer, inner := patterns.Draw(t, "outer"), patterns.Draw(t, "inner")
		name, asked := rapid.StringMatching(`[ab]{0,5}`).Draw(t, "name"), rapid.StringMatching(`[ab]{0,2}`).Draw(t, "asked")
		c, made := scoped("", outer...), scoped("", inner...)
		reached := slices.ContainsFunc(outer, func(p string) bool { return glob.Match(p, name) })
		if c.ReachesAgent(name) != reached {
			t.Fatalf("ReachesAgent is not %v", reached)
		}
		if c.Includes(made.Scope()) && made.ReachesAgent(name) && !reached {
			t.Fatal("an included scope reaches more")
		}
		listed := slices.DeleteFunc(c.AgentPrefixes(asked), func(p string) bool { return !strings.HasPrefix(name, p) })
		if len(listed) > 1 || reached && strings.HasPrefix(name, asked) != (len(listed) == 1) {
			t.Fatalf("listed under %q", listed)
		}
	})
}

// Earlier versions ignore the member scope, and accept a record if they know its role.
func TestEarlierVersionsRejectARecordWithAScope(t *testing.T) {
	r := KeyRecord{Role: Consumer, Tenant: "t", Hash: strings.Repeat("0", 64), Scope: Scope{Agents: "a\nb*", KVPrefix: "a/"}}
	stored := string(r.Encode())
	want := `{"role":"scoped:consumer","tenant":"t","hash":"` + r.Hash + `","created":0,"scope":{"agents":"a\nb*","kv_prefix":"a/"}}`
	if stored != want {
		t.Errorf("stored as %s", stored)
	}
	var old struct{ Role Role }
	if err := json.Unmarshal([]byte(stored), &old); err != nil || old.Role.Known() {
		t.Errorf("an earlier version reads the role %q: %v", old.Role, err)
	}
	if got, err := ParseKeyRecord([]byte(stored)); err != nil || got != r {
		t.Errorf("read as %+v: %v", got, err)
	}
	for _, bad := range []string{
		strings.Replace(stored, "scoped:", "", 1), strings.Replace(stored, "consumer", "admin", 1),
		strings.Replace(stored, `"scope"`, `"other"`, 1), string(KeyRecord{Role: Agent, Tenant: "t", Hash: r.Hash}.Encode()),
	} {
		if _, err := ParseKeyRecord([]byte(bad)); err == nil {
			t.Errorf("accepted %s", bad)
		}
	}
}

func TestRecheckEndsWithTheKey(t *testing.T) {
	g := NewGuard(Options{})
	g.Load(func() {})
	keyless, _ := g.Identify(nil, Local, 0)
	if keyless.Recheck(0) != Admitted {
		t.Error("a caller without a key ends while there is none")
	}
	secret, err := NewSecret(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	r := KeyRecord{Role: Consumer, Tenant: "t", Hash: HashText(secret.Hash()), Expires: 1000}
	if err := g.Learn(secret.ID(), r.Encode(), false); err != nil {
		t.Fatal(err)
	}
	c, _ := g.Identify([]byte(secret.Reveal()), Local, 0)
	if got := []Verdict{keyless.Recheck(0), c.Recheck(999), c.Recheck(1000)}; !slices.Equal(got, []Verdict{Unknown, Admitted, Unknown}) {
		t.Errorf("without a key, before and at the expiry: %v", got)
	}
	if err := g.Learn(secret.ID()+RevokedSuffix, Ending{At: 1}.Encode(), false); err != nil || c.Recheck(0) != Unknown {
		t.Errorf("a revoked key continues: %v", err)
	}
}

func TestMask(t *testing.T) {
	const id, secret = "ock_0123456789abcdef", "AbCdEfGh-jKlMnOpQrStUvWxYz_123456789AbCdEfG"
	for text, want := range map[string]string{
		"/v1/keys/" + id + "_" + secret + "/rotate": "/v1/keys/" + id + "_…/rotate",
		id + "_" + secret + ":" + id + "_" + secret: id + "_…:" + id + "_…",
		id + "_" + secret[:20]:                      id + "_…",
		"ock%5F0123456789abcdef%5f" + secret:        "ock%5F0123456789abcdef_…",
		"owner_1800000000_" + secret:                "owner_1800000000_…",
		id + " and clock_skew_seconds_of_the_peer":  id + " and clock_skew_seconds_of_the_peer",
	} {
		if got := Mask(text); got != want || ContainsSecret(text) != (text != want) || ContainsSecret(got) {
			t.Errorf("%s: %s", text, got)
		}
	}
}

func TestSharesLeaveSomethingForTheNextTenant(t *testing.T) {
	s := NewShares(64)
	fill := func(tenant string) (n int64) {
		for s.Take(tenant, 1) {
			n++
		}
		return n
	}
	if got := []int64{fill("a"), fill("b"), fill("c")}; !slices.Equal(got, []int64{32, 16, 8}) {
		t.Errorf("got %v", got)
	}
	s.Give("b", 16)
	s.Give("c", 8)
	s.Give("a", 32)
	if !s.TakeAs(nil, 60) || !s.TakeAs(nil, 4) || s.TakeAs(nil, 1) {
		t.Error("the only tenant does not get exactly the total")
	}
}
