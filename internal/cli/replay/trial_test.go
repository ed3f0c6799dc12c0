package replay

import (
	"encoding/xml"
	"errors"
	"fmt"
	"io"
	"reflect"
	"strings"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cli/trace"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// begin is the time of the first recorded request.
var begin = time.Date(2026, 11, 20, 23, 50, 0, 0, time.UTC)

func perMinute(capacity, rate int64) ratelimit.Policy {
	return ratelimit.Policy{Name: "policy", Capacity: capacity, RefillRate: ratelimit.Whole(rate), IntervalSeconds: ratelimit.Whole(60)}
}

// asked makes a recording of requests such as "0s a 5": time, agent, tokens.
func asked(t testing.TB, requests ...string) *trace.Recording {
	t.Helper()
	text := "time,agent,tokens,money\n"
	for _, r := range requests {
		f := strings.Fields(r)
		after, err := time.ParseDuration(f[0])
		if err != nil {
			t.Fatal(err)
		}
		text += fmt.Sprintf("%s,%s,%s,0\n", begin.Add(after).Format(time.RFC3339Nano), f[1], f[2])
	}
	r, err := Record(Source{File: "test", Input: strings.NewReader(text)})
	if err != nil {
		t.Fatal(err)
	}
	return r
}

func TestTry(t *testing.T) {
	r := asked(t, "0s a 6", "1s a 6", "2s b 1", "3s a 4", "70s a 20", "71s a 1")
	got, err := Try(r, PolicySet{Default: perMinute(10, 6)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	want := []AgentTrial{
		// At 70 s, 6+6+4 tokens less 3 s and then 67 s of refill leave a deficit of 9. 20 and 1 more need 29.9.
		{"a", "policy", 5, 3, 2, 37, begin.Add(time.Second), begin, 1, ratelimit.WholeQuantity(30)},
		{"b", "policy", 1, 1, 0, 1, time.Time{}, time.Time{}, 0, ratelimit.WholeQuantity(1)},
	}
	if got.Requests != 6 || got.Denied != 2 || !reflect.DeepEqual(got.Agents, want) {
		t.Errorf("%+v", got)
	}
	if l := got.Limits[0]; l.Denied != 2 || l.Oversized != 1 || l.Needed != want[0].Needed {
		t.Errorf("%+v", l)
	}
}

// drawnRecording has a few agents with bursts and pauses.
func drawnRecording(t *rapid.T) *trace.Recording {
	r := &trace.Recording{Name: "drawn", Agents: []string{"a1", "a2", "b1", "c"}, Input: trace.Input{HasMoney: true}}
	at := begin
	for range rapid.IntRange(1, 60).Draw(t, "requests") {
		at = at.Add(time.Duration(rapid.SampledFrom([]int{0, 1, 900, 5_000, 60_000, 3_600_000}).Draw(t, "gap")) * time.Millisecond)
		r.Requests = append(r.Requests, trace.Request{
			At: at.UnixNano(), Agent: int32(rapid.IntRange(0, 3).Draw(t, "agent")), Count: 1,
			Tokens: rapid.Int64Range(0, 12).Draw(t, "tokens"), Money: rapid.Int64Range(0, 9).Draw(t, "money") * 1e8,
		})
	}
	return r
}

// The smallest capacity that denies nothing does so, and one token less does not.
func TestNeededCapacity(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := drawnRecording(t)
		p := perMinute(1, rapid.Int64Range(1, 100).Draw(t, "rate"))
		try := func(capacity int64) *Trial {
			p.Capacity = capacity
			got, err := Try(r, PolicySet{Default: p}, nil)
			if err != nil {
				t.Fatal(err)
			}
			return got
		}
		needed := int64(try(1).Limits[0].Needed / ratelimit.WholeQuantity(1))
		if needed > 0 && try(needed).Denied != 0 {
			t.Fatalf("capacity %d denies %d requests", needed, try(needed).Denied)
		}
		if needed > 1 && try(needed-1).Denied == 0 {
			t.Fatalf("capacity %d is enough, %d was called the smallest", needed-1, needed)
		}
	})
}

func drawnLimit(t *rapid.T, name string) ratelimit.LimitSpec {
	l := ratelimit.LimitSpec{
		Name: name, Unit: rapid.SampledFrom([]ratelimit.Unit{ratelimit.Tokens, ratelimit.Requests, ratelimit.Money}).Draw(t, "unit"),
		Capacity: ratelimit.WholeQuantity(rapid.Int64Range(1, 40).Draw(t, "capacity")),
		Scope:    rapid.SampledFrom([]string{"", ratelimit.ScopeAgent, ratelimit.ScopeGroup}).Draw(t, "scope"),
	}
	if rapid.Bool().Draw(t, "budget") {
		l.Window = &ratelimit.Window{Unit: rapid.SampledFrom([]ratelimit.CalendarUnit{ratelimit.Hourly, ratelimit.Daily}).Draw(t, "window")}
		l.Rollover = ratelimit.WholeQuantity(rapid.Int64Range(0, 10).Draw(t, "rollover"))
	} else {
		l.RefillRate, l.IntervalSeconds = ratelimit.WholeQuantity(rapid.Int64Range(1, 50).Draw(t, "refill")), ratelimit.Whole(60)
	}
	switch rapid.IntRange(0, 6).Draw(t, "terms") {
	case 0:
		l.OnExhaustion = ratelimit.ExhaustionFlag
	case 1:
		l.OnExhaustion, l.ThrottleRate = ratelimit.ExhaustionThrottle, ratelimit.WholeQuantity(rapid.Int64Range(1, 9).Draw(t, "throttle"))
	case 2:
		l.Shadow = true
	}
	return l
}

// A node with the same policies decides the same.
func TestTryAgreesWithANode(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		r := drawnRecording(t)
		set := PolicySet{Default: perMinute(rapid.Int64Range(1, 40).Draw(t, "default"), 10), Policies: []ratelimit.Policy{
			{Name: "all", Limits: []ratelimit.LimitSpec{drawnLimit(t, "x")}},
			{Name: "team", Match: "a*", Parent: "all", Limits: []ratelimit.LimitSpec{drawnLimit(t, "y"), drawnLimit(t, "z")}},
			{Name: "b1", Parent: "all", Capacity: rapid.Int64Range(1, 40).Draw(t, "own"), RefillRate: ratelimit.Whole(5), IntervalSeconds: ratelimit.Whole(60)},
		}}
		got, err := Try(r, set, nil)
		if err != nil {
			t.Fatal(err)
		}
		want := decidedByNode(t, r, set)
		for _, a := range got.Agents {
			if a.Admitted != want[a.Agent] {
				t.Fatalf("%s: %d of %d admitted, a node admits %d", a.Agent, a.Admitted, a.Requests, want[a.Agent])
			}
		}
	})
}

// decidedByNode counts the requests that a replica admits.
func decidedByNode(t *rapid.T, r *trace.Recording, set PolicySet) map[string]int64 {
	store, err := storage.New(storage.NewMemory())
	if err != nil {
		t.Fatal(err)
	}
	instant := func(at int64) crdt.Instant {
		return crdt.Instant{Wall: at / int64(time.Millisecond), Mono: int64(time.Second) + at - r.Requests[0].At}
	}
	now := instant(r.Requests[0].At)
	node, err := replica.Open(replica.Options{Cluster: "test", Node: 1, Name: "n", Run: crdt.Origin(1), Store: store, Default: set.Default}, now)
	if err != nil {
		t.Fatal(err)
	}
	for _, p := range set.Policies {
		if err := p.Validate(); err != nil {
			t.Fatal(err)
		}
		if _, _, _, err := node.Config.PutPolicy(now, "default", p, nil); err != nil {
			t.Fatal(err)
		}
	}
	admitted := make(map[string]int64)
	for _, q := range r.Requests {
		var out bucket.Outcome
		call := ratelimit.Request{Tenant: "default", Agent: r.Agents[q.Agent], Tokens: q.Tokens * ratelimit.Token, Calls: ratelimit.Token, Money: q.Money}
		err := node.Buckets.Consume(instant(q.At), &call, &out)
		if err != nil && !errors.Is(err, bucket.ErrLimit) {
			t.Fatal(err)
		}
		if err == nil && out.Decision.Allowed {
			admitted[call.Agent]++
		}
	}
	return admitted
}

// Names cannot break the picture.
func TestSVG(t *testing.T) {
	r := asked(t, "0s a 6", "1s a 6", "2s b 1", "4000s a 20")
	r.Agents[0] = "<script>\x00&" + strings.Repeat("é", 50)
	got, err := Try(r, PolicySet{Default: perMinute(10, 6)}, nil)
	if err != nil {
		t.Fatal(err)
	}
	svg := got.SVG("a < b", "x & y")
	d := xml.NewDecoder(strings.NewReader(svg))
	for err == nil {
		_, err = d.Token()
	}
	if !errors.Is(err, io.EOF) || strings.Contains(svg, "NaN") || strings.Contains(svg, "<script") || !strings.Contains(svg, "2 of 3 denied") {
		t.Errorf("%v\n%s", err, svg)
	}
}
