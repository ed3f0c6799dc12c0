package service

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// line is a service in virtual time, whose agents have 10 tokens and get one a second.
type line struct {
	t *testing.T
	*Service
	began time.Time
	ended chan string // calls in the order in which they end
}

func newLine(t *testing.T) *line {
	t.Helper()
	return &line{t: t, Service: newService(t), began: time.Now(), ended: make(chan string, 10_000)}
}

// call starts a call that waits, and returns when it does or has ended. Its name is in ended, with a minus after a denial.
func (l *line) call(ctx context.Context, name, agent string, tokens int64, patience time.Duration) {
	l.start(ctx, name, &api.Call{Request: new(requestFor(agent, tokens)), Patience: patience})
}

func requestFor(agent string, tokens int64) ratelimit.Request {
	return ratelimit.Request{Tenant: "default", Agent: agent, Tokens: tokens * ratelimit.Token, Calls: ratelimit.Token}
}

// start is call for any call.
func (l *line) start(ctx context.Context, name string, c *api.Call) {
	go func() {
		err := l.Admit(ctx, c)
		switch {
		case errors.Is(err, context.Canceled):
			name += " gone"
		case err != nil:
			name += " " + err.Error()
		case !c.Answer.Allowed:
			name += "-"
		}
		l.ended <- name
	}()
	synctest.Wait()
}

// expect checks which calls have ended since the last look.
func (l *line) expect(want ...string) {
	l.t.Helper()
	synctest.Wait()
	var got []string
	for len(l.ended) > 0 {
		got = append(got, <-l.ended)
	}
	if !slices.Equal(got, want) {
		l.t.Errorf("after %v: %q have ended, want %q", time.Since(l.began), got, want)
	}
}

func TestCallsWaitInOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t)
		ctx := t.Context()
		l.call(ctx, "at once", "a", 10, time.Minute)
		l.expect("at once")
		l.call(ctx, "large", "a", 5, time.Minute)  // in 5 s
		l.call(ctx, "small", "a", 1, time.Minute)  // in 6 s, although a token is there earlier
		l.call(ctx, "late", "a", 1, 6*time.Second) // would be in 7 s
		l.call(ctx, "other", "b", 10, time.Minute) // has its own queue
		l.expect("late-", "other")
		<-time.After(4900 * time.Millisecond)
		l.expect()
		<-time.After(200 * time.Millisecond)
		l.expect("large")
		<-time.After(time.Second)
		l.expect("small")
		l.call(ctx, "never", "a", 11, time.Minute)
		l.expect("never tokens is more than the capacity of 10")
	})
}

func TestCallsAndHoldsWaitAsLongAsTheyAsk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		u := newVirtualUser(t, thousandAnHour)
		cl := must(client.New("http://localhost", client.Options{HTTPClient: &http.Client{Transport: &capped{restUser: u}}}))
		ctx, began, five := t.Context(), time.Now(), int64(5)
		fast := client.InlinePolicy{Capacity: 5, RefillRate: ratelimit.Whole(100), IntervalSeconds: ratelimit.Whole(1)}
		for range 5 { // each but the first has to wait for 50 ms
			if d := must(cl.Agents.ConsumeWithin(ctx, "fast", time.Minute, client.ConsumeRequest{Tokens: &five, Policy: &fast})); !d.Allowed {
				t.Fatalf("%+v", d)
			}
		}
		if h := must(cl.Holds.CreateWithin(ctx, "fast", time.Minute, client.HoldRequest{Tokens: &five, Policy: &fast})); !h.Allowed || h.ID == "" {
			t.Fatalf("%+v", h)
		}

		slow := client.InlinePolicy{Capacity: 5, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(3600)}
		settle := "POST reservations/" + must(cl.Holds.Create(ctx, "slow", client.HoldRequest{Tokens: &five, Policy: &slow})).ID + "/settle"
		d := must(cl.Agents.ConsumeWithin(ctx, "slow", time.Minute, client.ConsumeRequest{Tokens: &five, Policy: &slow}))
		if d.Allowed || d.RetryAfter() != 5*time.Hour {
			t.Errorf("a call that cannot pass in time: %+v", d)
		}
		if h := must(cl.Holds.CreateWithin(ctx, "slow", time.Second, client.HoldRequest{Tokens: &five, Policy: &slow})); h.Allowed || h.Tokens != 5 {
			t.Errorf("a hold that cannot pass in time: %+v", h)
		}
		if took := time.Since(began); took != 5*50*time.Millisecond {
			t.Errorf("five calls had to wait for 50 ms, but all took %v", took)
		}

		for request, status := range map[string]int{
			"POST agents/x/consume?wait_ms=1&tokens=5":  200,
			"POST agents/x/consume?wait_ms=0":           400,
			"POST agents/x/consume?wait_ms=60001":       400,
			"POST agents/x/consume?wait_ms=1&wait_ms=1": 400,
			"POST consume?wait_ms=1":                    400,
			settle + "?wait_ms=1":                       400,
		} {
			u.send(status, request, "")
		}
	})
}

func TestWaitingCallsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t)
		l.call(t.Context(), "first", "a", 10, time.Minute)
		client, disconnect := context.WithCancel(t.Context())
		l.call(client, "second", "a", 5, time.Minute)
		l.call(t.Context(), "third", "a", 1, time.Minute)
		l.expect("first")
		disconnect() // the next one takes its place
		l.expect("second gone")
		<-time.After(1100 * time.Millisecond)
		l.expect("third")

		l.call(t.Context(), "fourth", "a", 10, time.Minute)
		l.lines.Wake(waiting.Line{Tenant: "default", Agent: "a"}) // nothing was returned: it checks, and keeps waiting
		l.expect()
		if _, _, err := l.replica.Buckets.Refund(l.Now(), &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: 11 * ratelimit.Token}, nil); err != nil {
			t.Fatal(err)
		}
		l.lines.Wake(waiting.Line{Tenant: "default", Agent: "a"})
		l.expect("fourth")

		l.call(t.Context(), "fifth", "a", 10, time.Minute)
		l.EndWaiting()
		l.expect("fifth-")
		l.call(t.Context(), "sixth", "a", 10, time.Minute)
		l.expect("sixth-")
		if now, _ := l.WaitingCalls(); now != 0 {
			t.Errorf("%d calls still wait", now)
		}
	})
}

func TestWaitingCallsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := newLine(t)
		ctx, stop := context.WithCancel(t.Context())
		l.call(ctx, "first", "a", 10, time.Minute)
		<-l.ended
		for range l.lines.PerLine {
			l.call(ctx, "waits", "a", 1, 10*time.Minute)
		}
		l.expect()
		l.call(ctx, "one too many", "a", 1, 10*time.Minute)
		l.expect("one too many-")
		l.call(ctx, "other", "b", 1, time.Minute)
		l.expect("other")
		stop()
		synctest.Wait()
		if len(l.ended) != l.lines.PerLine {
			t.Errorf("%d calls have ended, want %d", len(l.ended), l.lines.PerLine)
		}
	})
}

// under returns a call for one token of a limit that the request states.
func under(limit wire.InlinePolicy) *api.Call {
	q := requestFor("a", 1)
	q.Inline = must(api.InlineLimit(limit.Capacity, limit.Capacity, int64(limit.IntervalSeconds.Float())))
	q.Inline.Name = limit.Name
	return &api.Call{Request: &q, Patience: time.Minute}
}

func (l *line) store(policy string) {
	var p ratelimit.Policy
	if err := json.Unmarshal([]byte(policy), &p); err != nil {
		l.t.Fatal(err)
	}
	must(l.Admin.PutPolicy(l.t.Context(), "default", p, api.Condition{}))
}

func TestACallDoesNotWaitBehindAnotherNamedLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newLine(t), t.Context()
		export := wire.InlinePolicy{Name: "export", Capacity: 1, IntervalSeconds: ratelimit.Whole(12)}
		search := wire.InlinePolicy{Name: "search", Capacity: 100, IntervalSeconds: ratelimit.Whole(60)}
		l.start(ctx, "first export", under(export))
		l.start(ctx, "second export", under(export))
		l.start(ctx, "third export", under(export))
		l.start(ctx, "search", under(search))
		l.call(ctx, "under the policy", "a", 1, time.Minute)
		l.expect("first export", "search", "under the policy")
		<-time.After(12100 * time.Millisecond)
		l.expect("second export")
		<-time.After(12 * time.Second)
		l.expect("third export")
	})
}

func TestSessionsWaitBehindEachOtherOnlyForALimitThatTheyShare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newLine(t), t.Context()
		l.store(`{"name":"a","capacity":20,"refill_rate":1,"interval_seconds":1,
			"limits":[{"name":"each","scope":"session","capacity":10,"refill_rate":1,"interval_seconds":3}]}`)
		inSession := func(name, session string, tokens int64) {
			q := requestFor("a", tokens)
			q.Session = session
			l.start(ctx, name, &api.Call{Request: &q, Patience: time.Minute})
		}
		inSession("x 1", "x", 10)
		inSession("x 2", "x", 10) // waits for its session until 30 s
		inSession("y", "y", 9)
		l.expect("x 1", "y")
		inSession("large", "z", 6) // waits for the agent until 5 s
		inSession("small", "w", 1)
		l.expect()
		<-time.After(5100 * time.Millisecond)
		l.expect("large")
		<-time.After(time.Second)
		l.expect("small")
		<-time.After(24 * time.Second)
		l.expect("x 2")
	})
}

func TestAConsumeCallDoesNotWaitBehindAHoldThatLacksASlot(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newLine(t), t.Context()
		l.store(`{"name":"a","limits":[{"name":"slots","unit":"concurrency","capacity":1}]}`)
		holding := func() *api.Call {
			return &api.Call{Hold: &hold.Request{Request: requestFor("a", 1), TTL: time.Hour}, Patience: time.Minute}
		}
		first, second := holding(), holding()
		l.start(ctx, "first", first)
		l.start(ctx, "second", second)
		l.start(ctx, "third", holding())
		l.call(ctx, "consume", "a", 1, time.Minute)
		l.expect("first", "consume")
		must(l.CancelHold(ctx, "default", first.Answer.ID))
		l.expect("second")
		<-time.After(time.Minute)
		l.expect("third-")
	})
}

func TestCallsUnderASlidingWindowWaitIfTheirTokensReturnInTime(t *testing.T) {
	for name, limit := range map[string]string{
		"tokens":   `"capacity":10,"interval_seconds":20,"algorithm":"sliding-window"`,
		"requests": `"limits":[{"name":"calls","unit":"requests","capacity":10,"interval_seconds":20,"algorithm":"sliding-window"}]`,
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				l, ctx := newLine(t), t.Context()
				l.store(`{"name":"a",` + limit + `}`)
				calls := func(n int, name string, patience time.Duration) []string {
					for range n {
						l.call(ctx, name, "a", 1, patience)
					}
					return slices.Repeat([]string{name}, n)
				}
				l.expect(calls(8, "early", time.Second)...)
				<-time.After(16 * time.Second)
				l.expect(calls(2, "late", time.Second)...)

				soon := calls(8, "in 4 s", 10*time.Second)
				ninth := &api.Call{Request: new(requestFor("a", 1)), Patience: 10 * time.Second}
				l.start(ctx, "ninth", ninth)
				l.expect("ninth-")
				if wait := ninth.Answer.RetryAfter; wait != 20*time.Second {
					t.Errorf("the ninth call is told to wait for %v, want 20 s", wait)
				}
				later := calls(2, "in 20 s", 21*time.Second)
				calls(1, "too impatient", 23*time.Second)
				l.expect("too impatient-")
				last := calls(1, "in 24 s", 25*time.Second)

				<-time.After(4100 * time.Millisecond)
				l.expect(soon...)
				<-time.After(16 * time.Second)
				l.expect(later...)
				<-time.After(4 * time.Second)
				l.expect(last...)
			})
		})
	}
}

func TestARefundWakesAWaitingCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ctx := newLine(t), t.Context()
		l.call(ctx, "first", "a", 10, time.Minute)
		l.call(ctx, "second", "a", 10, time.Minute)
		l.expect("first")
		must(l.Refund(ctx, new(requestFor("a", 10)), nil))
		l.expect("second")
	})
}
