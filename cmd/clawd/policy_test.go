package main

import (
	"reflect"
	"strings"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/format/document"
	"github.com/openclaw/clawd/ratelimit"
)

// The output of `policy get` is valid input for `policy apply`, even with names that have a
// meaning in YAML.
func TestPolicyYAMLRoundTrip(t *testing.T) {
	no, floor := false, int64(0)
	for _, name := range []string{"paid", "*", "yes", "123", "1e3", "null", "~", "a: b", "# c", "- d", " e ", "'", `"`, "{f}", "ü", "0x1f", "2026-11-22", "&g", "!h", "@i", "%j", ""} {
		p := client.Policy{
			Name: "n" + name, Match: name, Capacity: 9_007_199_254, RefillRate: ratelimit.Decimal(1), IntervalSeconds: 12_345_678_901_234,
			Durability: ratelimit.Sync, Floor: &floor, AllowInline: &no, Minority: ratelimit.MinorityHold,
		}
		var b strings.Builder
		if err := writePolicyYAML(&b, p); err != nil {
			t.Fatal(err)
		}
		f, err := document.Parse("policies.yaml", []byte(b.String()))
		if err != nil {
			t.Fatal(err)
		}
		got, err := policiesOf(f)
		if err != nil || len(got) != 1 || !reflect.DeepEqual(got[0], p) {
			t.Errorf("%q: got %+v, %v from\n%s", name, got, err, b.String())
		}
	}
}
