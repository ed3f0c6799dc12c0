package api

import (
	"encoding/json"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

// All bodies keep to one set of rules, which encoding/json does not have.
func TestStrict(t *testing.T) {
	for _, c := range []struct {
		into any
		body string
		want string // the error, or the value as JSON
	}{
		{new(wire.UsageEvent), `{"event_id":"e","input_tokens":5,"input_tokens":6}`, "input_tokens is given twice"},
		{new(wire.UsageEvent), `{"event_id":"e","Input_tokens":5}`, "Input_tokens is not a known field"},
		{new(wire.UsageEvent), `{"event_id":null,"event_id":"e"}`, "event_id is given twice"},
		{new(wire.UsageEvent), `{"\u0065vent_id":"e","event_id":"f"}`, "event_id is given twice"},
		{new(wire.UsageEvent), `{"event_id":"e","agent":"a","model":"m","input_tokens": 5.0 ,"output_tokens":1.20e1,"requests":70e-1}`, `{"event_id":"e","agent":"a","model":"m","input_tokens":5,"output_tokens":12,"requests":7}`},
		{new(wire.UsageEvent), `{"input_tokens":5.5}`, "input_tokens must be a whole number from 0 on, not a JSON number 5.5"},
		{new(wire.Price), `{"currency":"USD","tiers":[{"up_to":1},{"up_to":1,"up_to":2}]}`, ""},
		{new(wire.HoldRequest), `{"policy":{"capacity":1,"capacity":2}}`, "policy.capacity is given twice"},
		{new(wire.KVBatchRequest), `{"operations":[{"op":"get"},{"op":"get","op":"put"}]}`, "operations[1].op is given twice"},
		{new(map[string][]int), `{"a":[1,2.0],"b":[3e0]}`, `{"a":[1,2],"b":[3]}`},
		{new([]any), `[1.0,{"a":1,"a":2}]`, "[1].a is given twice"},
		{new(wire.UsageRequest), `{"events":[{"event_id":"e"},{"event_id":"f","input_tokens":"5"}]}`, "events[1].input_tokens must be a whole number from 0 on, not a JSON string"},
		{new(wire.UsageRequest), `{"events":[{"event_id":"e"},5]}`, "events[1] must be an object, not a JSON number"},
		{new(wire.UsageRequest), `{"events":{}}`, "events must be an array, not a JSON object"},
		{new(wire.UsageRequest), `[]`, "body must be an object, not a JSON array"},
		{new(wire.Policy), `{"name":"a","limits":[{"name":"l","refill_rate":"x"}]}`, `limits[0].refill_rate must be an amount of at most nine digits after the point, such as "0.0125"`},
		{new(wire.Policy), `{"name":"a","refill_rate":"x"}`, "refill_rate " + notADecimal},
		{new(wire.Policy), `{"name":"a","window":{"unit":"week","anchor":{"weekday":0}}}`, "window.anchor.weekday must be 1 (Monday) to 7 (Sunday)"},
		{new([]any), `[1.5,"a\"}]\\",{"a":1,"b":[]},{},[],true,null]`, `[1.5,"a\"}]\\",{"a":1,"b":[]},{},[],true,null]`},
		{new([]string), `["\ud83d\ude00"]`, `["😀"]`},
		{new([]string), `["\ud83d"]`, halfPairText},
		{new([]string), `["\ude00"]`, halfPairText},
		{new([]string), `["\ud83dx\ude00"]`, halfPairText},
		{new([]string), `["\ud83d\n"]`, halfPairText},
		{new([]string), `["\ud83d\ud83d\ude00"]`, halfPairText},
		{new([]string), `["\\ud83d"]`, `["\\ud83d"]`},
	} {
		got := ""
		if err := decodeJSON([]byte(c.body), c.into); err != nil {
			got = err.Error()
		} else if b, err := json.Marshal(c.into); err != nil {
			t.Fatal(err)
		} else {
			got = string(b)
		}
		if got != c.want && c.want != "" {
			t.Errorf("%s: %s, want %s", c.body, got, c.want)
		}
	}
}

const halfPairText = `body has half of a surrogate pair (\ud800 to \udfff) in a string`

func TestWhole(t *testing.T) {
	for text, want := range map[string]int64{
		"0": 0, "-0.0": 0, "0e5": 0, "5.0": 5, "-5.00": -5, "1e2": 100, "1.5e1": 15, "1500e-2": 15, "0.0005e4": 5, "1E+3": 1000, "999999999999999999": 999999999999999999,
	} {
		if got, ok := parseWhole([]byte(text)); !ok || got != want {
			t.Errorf("%s is %d %v, want %d", text, got, ok, want)
		}
	}
	for _, text := range []string{"5.5", "1e-1", "15e-2", "1e19", "1e999999999999999999999", "1e999999", "1e-999999", "9999999999999999999", "0.1e0"} {
		if got, ok := parseWhole([]byte(text)); ok {
			t.Errorf("%s is taken for %d", text, got)
		}
	}
}
