package policy

import (
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// Whatever a peer has stored, the agent gets valid limits with different keys, and can move on.
func FuzzAssignment(f *testing.F) {
	f.Add(`{"policy":"pro","month_start":31,"amounts":{"m":{"unit":"tokens","amount":0},"capacity":{"unit":"tokens","amount":9e9}}}`)
	f.Add(`{"policy":"pro","sums":{"m":{"key":"r","unit":"day","start":1,"end":9000000000000,"since":5}}}`)
	f.Add(`{"policy":"pro","parked":[{"limit":{"name":"x","window":{"unit":"week"}},"sum":{"key":"m"},"until":9000000000000}]}`)
	f.Add(`{"policy":"pro","sums":{"m":{"key":"m","shortened":{"ended":[{"unit":"day","start":1,"end":2}],"from":2,"until":9000000000000}}}}`)
	const pro = `{"capacity":5,"refill_rate":5,"interval_seconds":1,"limits":[{"name":"m","capacity":9,"rollover":3,"window":{"unit":"month"}},
		{"name":"r","unit":"money","capacity":"0.5","refill_rate":1,"interval_seconds":60}]}`
	set, _ := NewSet(0, ratelimit.DefaultPolicy()).With(0, Change{Key("t", "pro"), crdt.Register{Value: []byte(pro)}})
	now, all := time.Date(2026, 3, 4, 0, 0, 0, 0, time.UTC), set.Assignments("t")
	f.Fuzz(func(t *testing.T, value string) {
		if !all.Follow("a", &crdt.Register{Value: []byte(value)}) {
			return
		}
		c, _ := set.Table("t").Lookup("a")
		for _, rule := range c.Plan.Rules {
			if err := c.Policy.Validate(); err != nil || c.Plan.ByKey(rule.Scope, rule.Key) != rule {
				t.Fatalf("%+v: %v", c.Policy, err)
			}
		}
		next := &ratelimit.Assignment{Policy: "pro", MonthStart: 2}
		next.Continue(&set.Table("t").Named("pro").Policy, ratelimit.Change{Before: &c.Policy, Replaced: all.Of("a"), Now: now})
		if encoded, err := json.Marshal(next); err != nil || !all.Follow("a", &crdt.Register{Value: encoded}) {
			t.Fatalf("%s is unreadable: %v", encoded, err)
		}
		if agents, terms := all.Size(); agents != 1 || terms != 1 {
			t.Fatalf("%d agents with %d terms", agents, terms)
		}
	})
}

func TestAgentsWithDifferentKeptCreditShareTheirTerms(t *testing.T) {
	all := NewSet(0, ratelimit.DefaultPolicy()).Assignments("t")
	for dollars := 1; dollars <= 3; dollars++ {
		value := fmt.Appendf(nil, `{"policy":"pro","sums":{"c":{"key":"c","credit":{"unit":"money","amount":%d}}}}`, dollars)
		all.Follow(fmt.Sprint(dollars), &crdt.Register{Value: value})
		stored, err := json.Marshal(all.Of(fmt.Sprint(dollars)).WithCredit(all.CreditOf(fmt.Sprint(dollars))))
		if err != nil || string(stored) != string(value) {
			t.Errorf("%s is stored again as %s (%v)", value, stored, err)
		}
	}
	if agents, terms := all.Size(); agents != 3 || terms != 1 {
		t.Errorf("%d agents have %d terms, expected 3 with 1", agents, terms)
	}
	all.Follow("2", &crdt.Register{Deleted: true})
	if kept := all.CreditOf("2"); kept != nil {
		t.Errorf("a deleted assignment keeps %v", kept)
	}
}
