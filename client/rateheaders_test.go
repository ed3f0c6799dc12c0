package client

import (
	"encoding/json"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/ratelimit"
)

// adapterCases returns a part of the table that both SDKs use, too.
func adapterCases[T any](t *testing.T, part string) (cases []T) {
	t.Helper()
	var table map[string]json.RawMessage
	data, err := os.ReadFile("../sdk/adapters.json")
	if err == nil {
		err = json.Unmarshal(data, &table)
	}
	if err == nil {
		err = json.Unmarshal(table[part], &cases)
	}
	if err != nil || len(cases) == 0 {
		t.Fatal("no cases:", err)
	}
	return cases
}

func TestHeadersAreThoseOfTheOtherSDKs(t *testing.T) {
	for _, c := range adapterCases[struct {
		Answer                  Decision
		Window, T               int64
		Algorithm, State, Quota string
	}](t, "headers") {
		h := http.Header{}
		d := timedDecision{HoldDecision{Decision: c.Answer}, timing{c.Window, c.T}}
		setRateHeaders(h, &d, &InlinePolicy{Algorithm: c.Algorithm})
		if h.Get("RateLimit") != c.State || h.Get("RateLimit-Policy") != c.Quota {
			t.Errorf("got %v\nwant %s and %s", h, c.State, c.Quota)
		}
	}
}

func TestNamesOfLimitsAreThoseOfTheOtherSDKs(t *testing.T) {
	for _, c := range adapterCases[struct {
		InlinePolicy
		Prefix, Route string
	}](t, "names") {
		if c.Prefix == "" || c.Route != "" { // The middleware has a prefix, and knows no route.
			continue
		}
		if got := limitName(&c.InlinePolicy, c.Prefix); got != c.Name {
			t.Errorf("got %q, want %q", got, c.Name)
		}
	}
}

func TestAnOutageGrantsItsShareOfAWindow(t *testing.T) {
	for _, c := range adapterCases[struct {
		Name, Algorithm string
		Answer          *Decision
		Steps           [][2]int64
	}](t, "outages") {
		limit := &InlinePolicy{Capacity: 10, IntervalSeconds: ratelimit.Whole(60), Algorithm: c.Algorithm}
		o := newOutage(&Client{t: new(transport)}, &MiddlewareOptions{Limit: limit})
		start := time.Now()
		if c.Answer != nil {
			o.learn("a", &timedDecision{HoldDecision{Decision: *c.Answer}, timing{window: 60}}, start)
		}
		for _, step := range c.Steps {
			now := start.Add(time.Duration(step[0]) * time.Second)
			passes := int64(0)
			for range 100 {
				if d, _ := o.decide(debtor{agent: "a"}, fallback.Amounts{Tokens: 1}, now); d.Allowed {
					passes++
				}
			}
			if passes != step[1] {
				t.Errorf("%s: %d calls pass at second %d, want %d", c.Name, passes, step[0], step[1])
			}
		}
	}
}
