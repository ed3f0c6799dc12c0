package policy

import (
	"bytes"
	"encoding/json"
	"reflect"
	"testing"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// Releases up to 0.9.0 have written this value.
func TestFormatOfAStrictPolicy(t *testing.T) {
	const stored = `{"name":"b","match":"b-*","limits":[],"strict":{"name":"b","match":"b-*","capacity":5,"refill_rate":1,"interval_seconds":60,"mode":"strict"}}`
	p, _, readable := load([]byte(stored))
	if !readable || p.Name != "b" || p.Capacity != 5 || p.Mode != ratelimit.ModeStrict {
		t.Errorf("read as %+v", p)
	}
}

func TestAPolicyIsStoredPlainlyAndReadAsItWas(t *testing.T) {
	const month = `"unit":"money","capacity":"5","window":{"unit":"month"}`
	parse := func(mode, limit string) (p ratelimit.Policy) {
		if err := json.Unmarshal([]byte(`{"name":"p","mode":"`+mode+`","limits":[{`+limit+`}]}`), &p); err != nil {
			t.Fatal(err)
		}
		return p
	}
	for _, mode := range []string{"", "strict"} {
		for limit, isEdited := range map[string]bool{
			`"name":"a",` + month:                                              false,
			`"name":"a","unknown_cost":"assume",` + month:                      false,
			`"name":"a","capacity":0,"window":{"unit":"day"}`:                  false,
			`"name":"b","unit":"money","capacity":"5","prepaid":true`:          false,
			`"name":"renamed",` + month:                                        true,
			`"name":"a","unit":"money","capacity":"5","window":{"unit":"day"}`: true,
		} {
			before, p := parse(mode, `"name":"a",`+month), parse(mode, limit)
			if isEdited {
				p.Continue(&before, time.UnixMilli(1_700_000_000_000))
			}
			value, err := json.Marshal(Store(p))
			if err != nil {
				t.Fatal(err)
			}
			if got, _, readable := load(value); !readable || !reflect.DeepEqual(got, p) {
				t.Errorf("%s is read as %+v, want %+v", value, got, p)
			}
			if plain, _ := json.Marshal(p); bytes.Equal(value, plain) == isEdited {
				t.Errorf("%s is stored as %s", plain, value)
			}
		}
	}
}
