package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

const hundredInTwoSeconds = `{"match":"bot","capacity":100,"interval_seconds":2,"algorithm":"sliding-window"}`

// postTo makes a call for the agent bot.
func postTo[T any](t *testing.T, n *Node, route, body string) (int, T) {
	t.Helper()
	return call[T](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/bot/"+route, json.RawMessage(body))
}

// admittedOf repeats a call of bot, and returns how often it has passed.
func admittedOf(t *testing.T, n *Node, calls int, body string) (passed int) {
	t.Helper()
	for range calls {
		switch status, answer := postTo[any](t, n, "consume", body); status {
		case http.StatusOK:
			passed++
		case http.StatusTooManyRequests:
		default:
			t.Fatalf("%s: %d %v", body, status, answer)
		}
	}
	return passed
}

// mostInAnyWindow returns the largest number of sorted instants that one window contains.
func mostInAnyWindow(instants []time.Time, window time.Duration) (most int) {
	first := 0
	for i, at := range instants {
		for at.Sub(instants[first]) >= window {
			first++
		}
		most = max(most, i-first+1)
	}
	return most
}

func TestASlidingWindowHoldsAcrossARestart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		n := openReady(t, o)
		putJSON(t, n, "/v1/policies/p", `{"match":"bot","capacity":3,"interval_seconds":30,"algorithm":"sliding-window"}`)
		began := time.Now()
		for range 3 {
			consume(t, n, "bot", 1)
			time.Sleep(4 * time.Second) // of the bubble
		}
		closeNode(t, n)
		n = openReady(t, o)
		var passed []int
		for _, second := range []time.Duration{29, 31, 33, 35, 39} {
			time.Sleep(time.Until(began.Add(second * time.Second))) // of the bubble
			passed = append(passed, admittedOf(t, n, 3, `{}`))
		}
		if want := []int{0, 1, 0, 1, 1}; !slices.Equal(passed, want) {
			t.Errorf("%v calls pass, want %v", passed, want)
		}
	})
}

// The nodes have their default intervals. The caller takes turns among them.
func TestThreeNodesKeepASlidingWindowTogether(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		const limit, window, windows = 100, 2 * time.Second, 6
		var nodes []*Node
		for _, name := range []string{"a", "b", "c"} {
			o := peered(t, name, nodes...)
			o.FlushInterval, o.PullInterval = 0, 0
			nodes = append(nodes, openReady(t, o))
		}
		meet(t, nodes...)
		putJSON(t, nodes[0], "/v1/policies/p", hundredInTwoSeconds)
		agree(t, nodes...)
		var passed []time.Time
		for i, began := 0, time.Now(); time.Since(began) < windows*window; i++ {
			if consume(t, nodes[i%3], "bot", 1) {
				passed = append(passed, time.Now())
			}
			time.Sleep(5 * time.Millisecond) // of the bubble
		}
		most, share := mostInAnyWindow(passed, window), float64(len(passed))/(limit*windows)
		t.Logf("at most %d calls in one window, and %.3f of an exact log", most, share)
		if most > limit*1.1 || share < 0.9 {
			t.Errorf("%d calls pass in one window, and %.3f of those that an exact log admits", most, share)
		}
	})
}

func TestEachKindOfLimitCanBeAWindow(t *testing.T) {
	const sliding = `"capacity":4,"interval_seconds":8,"algorithm":"sliding-window"`
	for name, c := range map[string]struct {
		policies []string
		call     string
	}{
		"of the policy": {[]string{`{"match":"bot",` + sliding + `}`}, `{}`},
		"of requests":   {[]string{`{"match":"bot","limits":[{"name":"r","unit":"requests",` + sliding + `}]}`}, `{"tokens":9}`},
		"of a team":     {[]string{`{"team":true,` + sliding + `}`, `{"match":"bot","parent":"p0"}`}, `{}`},
		"in the call":   {nil, `{"policy":{` + sliding + `}}`},
	} {
		t.Run(name, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				n := openReady(t, peered(t, "a"))
				for i, policy := range c.policies {
					putJSON(t, n, fmt.Sprint("/v1/policies/p", i), policy)
				}
				var passed []int
				for _, pause := range []time.Duration{0, 7, 2} { // a token bucket would admit 4, 3 and 1
					time.Sleep(pause * time.Second) // of the bubble
					passed = append(passed, admittedOf(t, n, 6, c.call))
				}
				if want := []int{4, 0, 4}; !slices.Equal(passed, want) {
					t.Errorf("%v calls pass, want %v", passed, want)
				}
			})
		})
	}
}

func TestAFixedWindowReturnsItsTokensWhenItsIntervalEnds(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		const body = `{"policy":{"capacity":4,"interval_seconds":10,"algorithm":"fixed-window"}}`
		end := time.Now().Truncate(10 * time.Second).Add(20 * time.Second)
		var passed []int
		for _, second := range []time.Duration{-5, -1, 1} {
			time.Sleep(time.Until(end.Add(second * time.Second))) // of the bubble
			passed = append(passed, admittedOf(t, n, 6, body))
		}
		if want := []int{4, 0, 4}; !slices.Equal(passed, want) {
			t.Errorf("%v calls pass, want %v", passed, want)
		}
	})
}

func TestACancelledReservationDoesNotEraseALaterCall(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		putJSON(t, nodes[0], "/v1/policies/p", `{"match":"bot","capacity":1000,"interval_seconds":8,"algorithm":"sliding-window"}`)
		hold := openHold(t, nodes[0], map[string]int{"tokens": 500, "ttl_seconds": 600})
		time.Sleep(6 * time.Second) // of the bubble
		consume(t, nodes[0], "bot", 500)
		time.Sleep(time.Second) // of the bubble
		settledAt(t, nodes[0], hold.ID, map[string]int{"tokens": 0})
		time.Sleep(2 * time.Second) // of the bubble
		for _, n := range nodes {
			if _, a := call[wire.Agent](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/bot", nil); a.Level != 500 {
				t.Errorf("%s has %d tokens left, although a call of 500 is 3 s old", n.Name(), a.Level)
			}
		}
	})
}

func namedLimit(name string, capacity int) string {
	return fmt.Sprintf(`{"tokens":1,"policy":{"name":%q,"capacity":%d,"refill_rate":1,"interval_seconds":3600}}`, name, capacity)
}

func TestLimitsWithDifferentNamesCountApartOnAllNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		got := []int{admittedOf(t, nodes[0], 20, namedLimit("search", 100)), admittedOf(t, nodes[0], 3, namedLimit("export", 5))}
		agree(t, nodes...)
		got = append(got,
			admittedOf(t, nodes[1], 9, namedLimit("export", 5)),
			admittedOf(t, nodes[1], 9, namedLimit("export", 7)), // a higher limit keeps the count of its name
			admittedOf(t, nodes[1], 9, namedLimit("", 5)))
		if want := []int{20, 3, 2, 2, 5}; !slices.Equal(got, want) {
			t.Errorf("%v calls pass, want %v", got, want)
		}
		if why := whyOf(t, nodes[1], "bot"); !strings.Contains(why, `"search" (100`) || !strings.Contains(why, `"export" (7`) {
			t.Errorf("the explanation omits a limit: %s", why)
		}

		postTo[any](t, nodes[1], "reset", `{}`)
		if passed := admittedOf(t, nodes[1], 9, namedLimit("export", 7)); passed != 7 {
			t.Errorf("%d calls pass after a reset", passed)
		}
		putJSON(t, nodes[1], "/v1/policies/bot", `{"capacity":0}`)
		if passed := admittedOf(t, nodes[1], 1, namedLimit("search", 100)); passed != 0 {
			t.Error("a named limit overrides a stored policy")
		}
	})
}

func TestAnAgentHasAtMost256Names(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		n := openReady(t, o)
		for i := range 256 {
			admittedOf(t, n, 1, namedLimit(fmt.Sprint("route", i), 2))
		}
		closeNode(t, n)
		n = openReady(t, o)
		if status, p := postTo[wire.Problem](t, n, "consume", namedLimit("one more", 2)); status < 400 || !strings.Contains(p.Detail, "256 names") {
			t.Errorf("the node answers %d: %s", status, p.Detail)
		}
		if passed := admittedOf(t, n, 3, namedLimit("route7", 2)); passed != 1 {
			t.Errorf("%d calls pass under a known name, want 1", passed)
		}
	})
}

func TestExplainNamesTheLimitsThatShareACount(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		admittedOf(t, n, 20, namedLimit("export", 100))
		if admittedOf(t, n, 1, namedLimit("export", 5)) != 0 {
			t.Fatal("limits with one name count apart")
		}
		why := whyOf(t, n, "bot")
		if strings.Count(why, `The limit "export"`) != 2 || strings.Contains(why, "settlement") || strings.Contains(why, "would pass now") {
			t.Errorf("the explanation is: %s", why)
		}
	})
}

func TestARefundReturnsARequestOnlyIfItAsks(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		n := openReady(t, peered(t, "a"))
		putJSON(t, n, "/v1/policies/bot", `{"limits":[{"name":"r","unit":"requests","capacity":2,"refill_rate":1,"interval_seconds":3600}]}`)
		passed := []int{admittedOf(t, n, 3, `{}`)}
		for _, refund := range []string{`{"tokens":1}`, `{"tokens":1,"requests":1}`, `{"tokens":1,"requests":50}`} {
			postTo[any](t, n, "refund", refund)
			passed = append(passed, admittedOf(t, n, 3, `{}`))
		}
		if want := []int{2, 0, 1, 2}; !slices.Equal(passed, want) {
			t.Errorf("%v calls pass, want %v", passed, want)
		}
	})
}
