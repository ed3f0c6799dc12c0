package fallback

import (
	"encoding/json"
	"os"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// Both SDKs play the same timelines.
func TestTimelinesOfOutages(t *testing.T) {
	text, err := os.ReadFile("../../../sdk/fallback.json")
	if err != nil {
		t.Fatal(err)
	}
	var timelines []struct {
		Name    string
		Limits  []wire.LimitState
		Unknown int64 `json:"unknown_calls_per_minute"`
		Steps   []struct {
			Second, Tokens, Passes int64
			Agent                  string
			Ends                   bool
		}
	}
	if err := json.Unmarshal(text, &timelines); err != nil || len(timelines) == 0 {
		t.Fatal(err)
	}
	for _, timeline := range timelines {
		f := Limits{UnknownCallsPerMinute: timeline.Unknown}
		for _, agent := range []string{"a", "b"} {
			f.Observe(agent, &wire.Decision{Allowed: true, Limits: timeline.Limits}, time.Unix(0, 0))
		}
		for _, step := range timeline.Steps {
			now := time.Unix(step.Second, 0)
			passes := int64(0)
			for range 100 {
				if allowed, _ := f.Take(step.Agent, Amounts{Tokens: step.Tokens, Requests: 1, Slots: 1}, now); !allowed {
					continue
				}
				passes++
				if step.Ends {
					f.Settle(step.Agent, Amounts{Slots: 1}, Amounts{}, now)
				}
			}
			if passes != step.Passes {
				t.Errorf("%s: %d of 100 calls pass at %+v", timeline.Name, passes, step)
			}
		}
	}
}
