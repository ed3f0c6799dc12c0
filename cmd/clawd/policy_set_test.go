package main

import (
	"slices"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/ratelimit"
)

func TestAChangedLimitKeepsItsPositionAndItsAlgorithm(t *testing.T) {
	for change, want := range map[string]struct {
		algorithm string
		lost      []string
	}{
		"requests=200/1m":                        {ratelimit.SlidingWindow, []string{"shadow"}},
		"requests=200/1m,shadow":                 {ratelimit.SlidingWindow, nil},
		"requests=200/1m,algorithm=token-bucket": {ratelimit.TokenBucket, []string{"shadow"}},
		"requests=200/1m,mode=strict":            {"", []string{"algorithm", "shadow"}},
		"requests=200/month":                     {"", []string{"algorithm", "shadow"}},
	} {
		policy := fields{"name": textField("p")}
		var lost []string
		for _, text := range []string{"requests=100/1m,algorithm=sliding-window,shadow", "tokens=5/1h", change} {
			limit, err := limitFields(text)
			if err != nil {
				t.Fatal(err)
			}
			lost = policy.setLimit(limit)
		}
		var p client.Policy
		if err := policy.decodePolicy(&p); err != nil {
			t.Fatal(change, err)
		}
		if len(p.Limits) != 2 || p.Limits[0].Name != "requests" || p.Limits[0].Algorithm != want.algorithm || !slices.Equal(lost, want.lost) {
			t.Errorf("%s: the limits are %+v, and lost %q", change, p.Limits, lost)
		}
		if err := validPolicy(&p); err != nil {
			t.Errorf("%s: %v", change, err)
		}
	}
}
