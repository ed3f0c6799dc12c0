package policy

import (
	"encoding/json"
	"reflect"
	"testing"

	"github.com/openclaw/clawd/ratelimit"
)

func TestEarlierVersionsDenyAStrictPolicy(t *testing.T) {
	p := ratelimit.Policy{
		Name: "bots", Match: "bot-*", Capacity: 1000, RefillRate: ratelimit.Whole(10), IntervalSeconds: ratelimit.Whole(1),
		Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict},
	}
	value, err := json.Marshal(Store(p))
	if err != nil {
		t.Fatal(err)
	}
	if got, readable := load(value); !readable || !reflect.DeepEqual(got, p) {
		t.Errorf("this version reads %+v, want %+v", got, p)
	}
	var earlier ratelimit.Policy // earlier versions ignore members that they do not know
	if err := json.Unmarshal(value, &earlier); err != nil {
		t.Fatal(err)
	}
	if err := earlier.Validate(); err != nil {
		t.Fatalf("earlier versions ignore the policy: %v", err)
	}
	c, _ := ratelimit.NewTable([]ratelimit.Policy{earlier}, ratelimit.Policy{}).Lookup("bot-1")
	if len(c.Plan.Rules) != 3 {
		t.Errorf("earlier versions apply %d limits, want one for each unit", len(c.Plan.Rules))
	}
	for _, r := range c.Plan.Rules {
		if r.Size > ratelimit.Token || r.Compiled.Limit.PerSecond() != 0 {
			t.Errorf("earlier versions admit %d of %s, and %d per second", r.Size, r.Unit, r.Compiled.Limit.PerSecond())
		}
	}
}

// Later versions read this value.
func TestFormatOfAStrictPolicy(t *testing.T) {
	const stored = `{"name":"b","match":"b-*","limits":[],"strict":{"name":"b","match":"b-*","capacity":5,"refill_rate":1,"interval_seconds":60,"mode":"strict"}}`
	p, readable := load([]byte(stored))
	if !readable || p.Name != "b" || p.Capacity != 5 || p.Mode != ratelimit.ModeStrict {
		t.Errorf("read as %+v", p)
	}
}

func TestAnEventualPolicyIsStoredUnchanged(t *testing.T) {
	p := ratelimit.Policy{Name: "bots", Capacity: 1000, RefillRate: ratelimit.Whole(10), IntervalSeconds: ratelimit.Whole(1)}
	got, err := json.Marshal(Store(p))
	if err != nil {
		t.Fatal(err)
	}
	want, err := json.Marshal(p)
	if err != nil {
		t.Fatal(err)
	}
	if string(got) != string(want) {
		t.Errorf("stored as %s, want %s", got, want)
	}
}
