package service

import (
	"context"
	"errors"
	"net/http"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cluster/waiting"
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
	go func() {
		q := &ratelimit.Request{Tenant: "default", Agent: agent, Tokens: tokens * ratelimit.Token, Calls: ratelimit.Token}
		d, err := l.AwaitTokens(ctx, q, patience, func() (ratelimit.Decision, error) { return l.Consume(ctx, q, nil) })
		switch {
		case errors.Is(err, context.Canceled):
			name += " gone"
		case err != nil:
			name += " " + err.Error()
		case !d.Allowed:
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
