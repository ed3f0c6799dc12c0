package fallback

import (
	"encoding/json"
	"os"
	"strconv"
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
		Later   []wire.LimitState `json:"later_limits"`
		Unknown int64             `json:"unknown_calls_per_minute"`
		Steps   []struct {
			Second, Tokens, Passes int64
			Agent                  string
			Ends, Paid             bool
			NeedsNode              bool `json:"needs_node"`
		}
	}
	if err := json.Unmarshal(text, &timelines); err != nil || len(timelines) == 0 {
		t.Fatal(err)
	}
	for _, timeline := range timelines {
		f := Limits{UnknownCallsPerMinute: timeline.Unknown}
		for _, agent := range []string{"a", "b"} {
			grant, err := json.Marshal(wire.Decision{Allowed: true, Limits: timeline.Limits})
			if err != nil {
				t.Fatal(err)
			}
			f.ObserveGrant(agent, grant, time.Unix(0, 0))
			if timeline.Later != nil {
				f.Observe(agent, &wire.Decision{Allowed: true, Limits: timeline.Later}, time.Unix(0, 0))
			}
		}
		for _, step := range timeline.Steps {
			now := time.Unix(step.Second, 0)
			passes := int64(0)
			for range 100 {
				verdict, _ := f.Decide(step.Agent, Amounts{Tokens: step.Tokens, Requests: 1, Slots: 1, IsPaid: step.Paid}, now)
				if verdict.NeedsNode() != step.NeedsNode {
					t.Fatalf("%s: the verdict is %d at %+v", timeline.Name, verdict, step)
				}
				if verdict != Granted {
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

func TestASingleSlidingWindowKeepsItsLengthAfterADenial(t *testing.T) {
	var f Limits
	f.ObserveGrant("a", []byte(`{"allowed":true,"limit":10,"remaining":0,"reset_ms":60000,"next_token_ms":60000}`), time.Unix(0, 0))
	for _, second := range []int64{40, 50} {
		left := (60 - second) * 1000
		f.Observe("a", &wire.Decision{Limit: 10, ResetMS: left, NextTokenMS: left}, time.Unix(second, 0))
	}
	share := Amounts{Tokens: 5}
	if verdict, _ := f.Decide("a", share, time.Unix(60, 0)); verdict != Granted {
		t.Fatal("the share is denied after the window")
	}
	f.Settle("a", share, Amounts{}, time.Unix(61, 0))
	if verdict, wait := f.Decide("a", share, time.Unix(100, 0)); verdict != Spent || wait != 20*time.Second {
		t.Errorf("got %v and a wait of %v, want a denial for 20s", verdict, wait)
	}
}

func TestTheAgentThatWasIdleForLongestMakesRoom(t *testing.T) {
	var f Limits
	now := time.Unix(0, 0)
	grant := &wire.Decision{Allowed: true, Limit: 10, Remaining: 10}
	for i := range 2 * MaxAgents {
		f.Observe(strconv.Itoa(i), grant, now)
	}
	for i := range 2 * MaxAgents {
		verdict, _ := f.Decide(strconv.Itoa(i), Amounts{Tokens: 1}, now)
		if isRecent := i >= MaxAgents; isRecent != (verdict == Granted) {
			t.Fatalf("agent %d has the verdict %d", i, verdict)
		}
	}
}
