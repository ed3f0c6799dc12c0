package policy

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"time"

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
	if got, _, readable := load(value); !readable || !reflect.DeepEqual(got, p) {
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
	p, _, readable := load([]byte(stored))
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

// release020 is what version 0.2.0 reads of a value.
func release020(t *testing.T, value []byte) ratelimit.Policy {
	t.Helper()
	var s Stored
	if err := json.Unmarshal(value, &s); err != nil {
		t.Fatal(err)
	}
	s.Latest, s.Continued = nil, nil
	value, _ = json.Marshal(s)
	p, _, readable := load(value)
	if !readable {
		t.Fatalf("version 0.2.0 cannot read %s", value)
	}
	return p
}

func TestWhatVersion020ReadsOfNewerLimits(t *testing.T) {
	const month = `"unit":"money","capacity":"5","window":{"unit":"month"}`
	parse := func(mode, limit string) (p ratelimit.Policy) {
		if err := json.Unmarshal([]byte(`{"name":"p","mode":"`+mode+`","limits":[{`+limit+`}]}`), &p); err != nil {
			t.Fatal(err)
		}
		return p
	}
	for _, c := range []struct {
		mode, limit, want string
		shadow            bool
	}{
		{"", `"name":"renamed",` + month, "a", false},
		{"strict", `"name":"renamed",` + month, "a", false},
		{"", `"name":"a","unit":"money","capacity":"5","window":{"unit":"day"}`, "a", false},
		{"strict", `"name":"a","unit":"money","capacity":"5","window":{"unit":"day"}`, "upgrade-this-node.tokens", false},
		{"", `"name":"a","unit":"money","capacity":"5","prepaid":true`, "upgrade-this-node.0", false},
		{"", `"name":"a","models":["m"],` + month, "upgrade-this-node.0", true},
		{"strict", `"name":"a","models":["m"],` + month, "upgrade-this-node.tokens", false},
	} {
		before, p := parse(c.mode, `"name":"a",`+month), parse(c.mode, c.limit)
		p.Continue(&before, time.UnixMilli(1_700_000_000_000))
		value, err := json.Marshal(Store(p))
		if err != nil {
			t.Fatal(err)
		}
		if got, _, readable := load(value); !readable || !reflect.DeepEqual(got, p) {
			t.Errorf("this version reads %+v, want %+v", got, p)
		}
		if l := release020(t, value).Limits[0]; l.Name != c.want || l.Shadow != c.shadow || l.Prepaid || l.Models != nil {
			t.Errorf("%s %s: version 0.2.0 reads %+v", c.mode, c.limit, l)
		}
	}
}

func TestEarlierVersionsDenyWhatALimitAssumes(t *testing.T) {
	for _, mode := range []string{"", ratelimit.ModeStrict} {
		spend := ratelimit.LimitSpec{
			Name: "spend", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(5), UnknownCost: ratelimit.UnknownCostAssume,
			Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Daily}, Mode: mode},
		}
		p := ratelimit.Policy{Name: "bots", Limits: []ratelimit.LimitSpec{spend}}
		value, err := json.Marshal(Store(p))
		if err != nil {
			t.Fatal(err)
		}
		if got, _, readable := load(value); !readable || !reflect.DeepEqual(got.Limits, []ratelimit.LimitSpec{spend}) {
			t.Errorf("this version reads %+v, want %+v", got.Limits, spend)
		}
		if bytes.Contains(value, []byte("unknown_cost")) {
			t.Errorf("earlier versions reject the value of unknown_cost, and drop the policy: %s", value)
		}
	}
}
