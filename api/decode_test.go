package api

import (
	"encoding/json"
	"strconv"
	"strings"
	"testing"

	"github.com/openclaw/clawd/api/wire"
)

func TestAllBodiesKeepToOneSetOfRules(t *testing.T) {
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
		if got != c.want && c.want != "" && (c.want != halfPairText || !strings.HasPrefix(got, c.want)) {
			t.Errorf("%s: %s, want %s", c.body, got, c.want)
		}
	}
}

// halfPairText begins the error, which goes on with the text and its place.
const halfPairText = "body is not JSON: invalid surrogate pair"

func TestListsAreBounded(t *testing.T) {
	list := func(element string, n int) string { return "[" + strings.Repeat(","+element, n)[1:] + "]" }
	object := func(n int) string {
		members := make([]string, n)
		for i := range members {
			members[i] = `"` + strconv.Itoa(i) + `":1`
		}
		return "{" + strings.Join(members, ",") + "}"
	}
	for name, c := range map[string]struct{ body, want string }{
		"the longest list":   {list("{}", maxListElements), ""},
		"a longer list":      {list("{}", maxListElements+1), "has a list of more than"},
		"the largest map":    {object(maxListElements), ""},
		"a larger map":       {object(maxListElements + 1), "has a list of more than"},
		"numbers":            {list("1", maxBodyElements+1), ""},
		"many short lists":   {list(list(`""`, 1000), 100), "elements in its lists"},
		"commas in a text":   {`"` + strings.Repeat(",", maxBodyElements) + `"`, ""},
		"a list without end": {strings.TrimSuffix(list("1", maxBodyElements), "]"), "ends too early"},
	} {
		err := decodeJSON([]byte(c.body), new(any))
		if (err == nil) != (c.want == "") || err != nil && !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
}
