package policy

import (
	"encoding/json"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

func perHour(name string, capacity int64) ratelimit.Policy {
	return ratelimit.Policy{Name: name, Capacity: capacity, RefillRate: ratelimit.Whole(capacity), IntervalSeconds: ratelimit.Whole(3600)}
}

func change(t *testing.T, tenant string, p ratelimit.Policy) Change {
	t.Helper()
	value, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	return Change{Key: Key(tenant, p.Name), Register: crdt.Register{Version: 7, Value: value}}
}

func bucket(tenant, agent string) string {
	return crdt.BucketKey{Tenant: tenant, Agent: agent}.Encode()
}

func TestASetFollowsItsRegisters(t *testing.T) {
	first := NewSet(1, perHour("", 1000))
	set, unreadable := first.With(2,
		change(t, "default", perHour("bot", 10)), change(t, "acme", perHour("bot", 20)), change(t, "acme", perHour("ape", 30)),
		Change{Key: Key("acme", "newer"), Register: crdt.Register{Value: []byte("?")}},
	)
	if unreadable != 1 || set.Gen == first.Gen || set.MinCapacity != 10*ratelimit.Token {
		t.Errorf("%d unreadable, generations %d and %d, least capacity %d", unreadable, first.Gen, set.Gen, set.MinCapacity)
	}
	for key, want := range map[string]int64{
		bucket("default", "bot"): 10, bucket("acme", "bot"): 20, bucket("acme", "other"): 1000, bucket("none", "bot"): 1000,
	} {
		if got := set.Of(key).Limit.Capacity; got != want*ratelimit.Token {
			t.Errorf("%q has a capacity of %d, want %d", key, got, want*ratelimit.Token)
		}
	}
	if list := set.Policies("acme"); len(list) != 2 || list[0].Name != "ape" {
		t.Errorf("acme has %v", list)
	}
	if _, version, found := set.Policy("acme", "bot"); !found || version != 7 {
		t.Errorf("version %v, found %v", version, found)
	}
	deleted := Change{Key: Key("default", "bot"), Register: crdt.Register{Deleted: true}}
	if next, _ := set.With(3, deleted); len(next.Policies("default")) != 0 || len(set.Policies("default")) != 1 {
		t.Error("a deletion changed the wrong set")
	}
}

// Callers may send any number of different limits.
func TestUnusedInlineLimitsLeaveTheMemory(t *testing.T) {
	const sent, kept = 5000, 100
	set := NewSet(1, perHour("", 1000))
	inUse := make([]*ratelimit.Compiled, kept)
	for i := range int64(sent) {
		limit := perHour("", 1000+i).Limit()
		key := limit.AppendInline([]byte(bucket("default", fmt.Sprint("a", i))))
		inUse[i%kept] = set.Of(string(key))
		if got := inUse[i%kept].Limit.Capacity; got != limit.Capacity {
			t.Fatalf("capacity %d, want %d", got, limit.Capacity)
		}
	}
	compiled := func() (n int) {
		set.inline.compiled.Range(func(any, any) bool { n++; return true })
		return n
	}
	deadline := time.Now().Add(10 * time.Second)
	for compiled() > 2*kept {
		if time.Now().After(deadline) {
			t.Fatalf("%d of %d limits are in memory", compiled(), sent)
		}
		runtime.GC()
	}
	runtime.KeepAlive(inUse)
}

func TestABrokenPolicyWithTheNameOfTheDefaultHidesNoBrokenKey(t *testing.T) {
	orphan := ratelimit.Policy{Name: "default", Match: "other", Parent: "deleted"}
	set, _ := NewSet(1, perHour("default", 1000)).With(2, change(t, "acme", orphan))
	set = set.WithBreaks("acme", []Break{KeyBreak("key-1", "bot", "its member")})
	if set.BreakOf("acme", "other") == nil || set.BreakOf("acme", "bot") == nil {
		t.Errorf("the breaks are %v, want one of the policy and one of the key", set.Breaks("acme"))
	}
}

// change stores a policy as it is, so a policy without a mode is one of an earlier release.
func TestAPolicyOfAnEarlierReleaseReplacesALimitOnlyIfItCountsCalls(t *testing.T) {
	daily := ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}}
	budget := func(name, parent string, unit ratelimit.Unit) ratelimit.Policy {
		limit := ratelimit.LimitSpec{Name: "day", Unit: unit, Capacity: ratelimit.WholeQuantity(5), Terms: daily}
		return ratelimit.Policy{Name: name, Parent: parent, Limits: []ratelimit.LimitSpec{limit}}
	}
	open := perHour("open", 5)
	open.AllowInline = new(true)
	set, _ := NewSet(0, ratelimit.DefaultPolicy()).With(0,
		change(t, "default", perHour("rate", 5)), change(t, "default", open),
		change(t, "default", budget("money", "", ratelimit.Money)), change(t, "default", budget("quota", "", ratelimit.Requests)),
		change(t, "default", budget("member", "quota", ratelimit.Money)))
	for name, want := range map[string]string{
		"rate": ratelimit.InlinePolicy, "quota": ratelimit.InlinePolicy, "member": ratelimit.InlinePolicy,
		"money": ratelimit.InlineBoth, "open": ratelimit.InlineRequest,
	} {
		if got := set.Table("default").InlineMode(name); got != want {
			t.Errorf("%s has the mode %s, want %s", name, got, want)
		}
	}
}
