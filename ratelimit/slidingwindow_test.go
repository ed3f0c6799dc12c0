package ratelimit

import (
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const secondNanos = int64(time.Second)

func slidingWindow(t testing.TB, tokens, seconds int64) Limit {
	t.Helper()
	p := windowPolicy(tokens, Whole(seconds), SlidingWindow)
	if err := p.Validate(); err != nil {
		t.Fatal(err)
	}
	return p.Limit()
}

// exactLog is the oracle. It keeps every call of the last window.
type exactLog struct {
	span  int64
	calls []windowEntry
	sum   int64
}

func (e *exactLog) used(now int64) int64 {
	for len(e.calls) > 0 && now-e.calls[0].at >= e.span {
		e.sum -= e.calls[0].amount
		e.calls = e.calls[1:]
	}
	return e.sum
}

func (e *exactLog) add(now, n int64) {
	e.calls = append(e.calls, windowEntry{now, n})
	e.sum += n
}

// restarted returns the bucket that a node loads from its checkpoint after a pause.
func restarted(b *Bucket, l *Limit, stopped, started int64) Bucket {
	const wallAtZero = 1_700_000_000_000
	ck := b.Checkpoint(stopped, wallAtZero+stopped/msNanos, l, nil, nil)
	ck.Window = b.AppendWindow(nil)
	return Restore(started, wallAtZero+started/msNanos, l, nil, ck)
}

func TestASlidingWindowNeverAdmitsMoreThanItsLimitInAnyWindow(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 0))
		size := []int64{1, 5, 32, 33, 100, 5000}[rng.IntN(6)]
		l := slidingWindow(t, size, []int64{1, 4, 60, 86400}[rng.IntN(4)])
		b, admitted, now := NewBucket(0, &l, nil), exactLog{span: l.Span}, int64(0)
		for range 1000 {
			now += []int64{0, 1, rng.Int64N(l.Span/size + 1), rng.Int64N(l.Span / 16), rng.Int64N(l.Span/8) * rng.Int64N(10)}[rng.IntN(5)]
			if rng.IntN(40) == 0 {
				stopped := now
				now += rng.Int64N(l.Span / 4)
				b = restarted(&b, &l, stopped, now)
			}
			n := (1 + rng.Int64N(max(size/int64(1+rng.IntN(40)), 1))) * Token
			if b.Admit(now, &l, nil, n) {
				admitted.add(now, n)
			}
			if used := admitted.used(now); used > l.Capacity {
				t.Fatalf("seed %d: %d of %d tokens in one window", seed, used/Token, size)
			}
			if w := b.log(); w != nil && len(w.entries) > MaxWindowEntries {
				t.Fatalf("seed %d: the log has %d entries", seed, len(w.entries))
			}
		}
	}
}

func TestACallerThatNeverPausesGetsAlmostAsMuchAsFromAnExactLog(t *testing.T) {
	for _, size := range []int64{1, 20, 32, 33, 100, 1000, 20_000} {
		for _, callsPerLimit := range []int64{1, 2, 10} {
			l := slidingWindow(t, size, 60)
			b, exact := NewBucket(0, &l, nil), exactLog{span: l.Span}
			rng := rand.New(rand.NewPCG(uint64(size), 0))
			var got, want float64
			for now := int64(0); now < 10*l.Span; now += rng.Int64N(2 * l.Span / size / callsPerLimit) {
				if b.Admit(now, &l, nil, Token) {
					got++
				}
				if exact.used(now) < l.Capacity {
					exact.add(now, Token)
					want++
				}
			}
			t.Logf("limit %d, %d times as many calls: %.3f of an exact log", size, callsPerLimit, got/want)
			if got < 0.95*want || size <= windowEntries && got != want {
				t.Errorf("limit %d, %d times as many calls: %v calls pass, and %v with an exact log", size, callsPerLimit, got, want)
			}
		}
	}
}

// A denied call must pass after its Retry-After, and not earlier. That also holds in debt.
func TestRetryAfterOfASlidingWindowIsExact(t *testing.T) {
	for seed := range uint64(200) {
		rng := rand.New(rand.NewPCG(seed, 1))
		size := []int64{1, 7, 100}[rng.IntN(3)]
		l := slidingWindow(t, size, 60)
		b, now := NewBucket(0, &l, nil), int64(0)
		for range 100 {
			now += rng.Int64N(3000) * msNanos
			n := (1 + rng.Int64N(size)) * Token
			if rng.IntN(10) == 0 {
				b.Charge(now, &l, nil, n)
			}
			if b.Admit(now, &l, nil, n) || rng.IntN(3) > 0 {
				continue
			}
			now += int64(b.RetryAfter(now, &l, nil, n))
			if b.Admit(now-msNanos, &l, nil, n) || !b.Admit(now, &l, nil, n) {
				t.Fatalf("seed %d: %d tokens do not pass first at %v", seed, n/Token, time.Duration(now))
			}
		}
	}
}

func TestTheUnusedPartOfAReservationLeavesItsOwnEntry(t *testing.T) {
	l := slidingWindow(t, 1000, 60)
	b := NewBucket(0, &l, nil)
	b.Admit(0, &l, nil, 500*Token)
	b.Admit(50*secondNanos, &l, nil, 500*Token)
	b.RefundTakenAt(55*secondNanos, &l, nil, 500*Token, 0)
	if level := b.Level(61*secondNanos, &l, nil); level != 500*Token {
		t.Errorf("the level is %d tokens, although a call of 500 is 11 s old", level/Token)
	}
	b.RefundTakenAt(62*secondNanos, &l, nil, 500*Token, 0)
	if level := b.Level(62*secondNanos, &l, nil); level != 500*Token {
		t.Errorf("tokens of an expired entry have returned twice: the level is %d", level/Token)
	}
}

func TestARefundWithoutATimeErasesTheNewestCall(t *testing.T) {
	l := slidingWindow(t, 2, 60)
	b := NewBucket(0, &l, nil)
	b.Admit(0, &l, nil, Token)
	b.Admit(50*secondNanos, &l, nil, Token)
	b.Refund(55*secondNanos, &l, nil, Token)
	if level := b.Level(60*secondNanos, &l, nil); level != 2*Token || b.log() != nil {
		t.Errorf("the level is %d µtok, and the log %v", level, b.log())
	}
}

func TestDebtCountsAgainstTheFollowingWindow(t *testing.T) {
	l := slidingWindow(t, 10, 60)
	b := NewBucket(0, &l, nil)
	b.Charge(0, &l, nil, 14*Token)
	var levels []int64
	for _, at := range []int64{59, 60, 119, 120} {
		levels = append(levels, b.Level(at*secondNanos, &l, nil)/Token)
	}
	if want := []int64{-4, 6, 6, 10}; !slices.Equal(levels, want) {
		t.Errorf("the levels are %v, want %v", levels, want)
	}
}

func TestLateConsumptionReturnsAWindowAfterItWasTaken(t *testing.T) {
	l := slidingWindow(t, 100, 64)
	for _, c := range []struct {
		name                string
		tokens, from, until int64
		want                []int64 // the levels at 0, 32 and 64 s, beside a call of 10 at -16 s
	}{
		{"ten windows", 500, -640, 0, []int64{40, 64, 100}},
		{"a stretch that has ended", 40, -48, -32, []int64{50, 90, 100}},
		{"before the window", 500, -640, -64, []int64{90, 90, 100}},
		{"one instant", 40, -8, -8, []int64{50, 50, 100}},
		{"more than fits", 120, -8, 0, []int64{-30, -30, 70}},
	} {
		const now = 1000
		b := NewBucket(0, &l, nil)
		b.Admit((now-16)*secondNanos, &l, nil, 10*Token)
		b.ChargeSpread(now*secondNanos, &l, nil, c.tokens*Token, (now+c.from)*secondNanos, (now+c.until)*secondNanos)
		for i, want := range c.want {
			// An entry may hold its tokens for 1/32 of the window longer.
			if got := b.Level((now+32*int64(i))*secondNanos, &l, nil) / Token; got > want || got < want-2 {
				t.Errorf("%s: the level after %d s is %d, want %d", c.name, 32*i, got, want)
			}
		}
	}
}

func TestAChangeOfTheLimitKeepsTheConsumption(t *testing.T) {
	tokenBucket := windowPolicy(10, Whole(60), TokenBucket).Limit()
	small, large := slidingWindow(t, 4, 60), slidingWindow(t, 10, 60)
	for _, c := range []struct {
		name     string
		from, to *Limit
		want     int64
	}{
		{"to a window", &tokenBucket, &large, 6},
		{"to a token bucket", &large, &tokenBucket, 6},
		{"a larger window", &small, &large, 6},
		{"a smaller window", &large, &small, 0},
	} {
		b := NewBucket(0, c.from, nil)
		b.Admit(0, c.from, nil, 4*Token)
		b.Resize(0, c.from, c.to, nil)
		if level := b.Level(0, c.to, nil); level != c.want*Token {
			t.Errorf("%s: the level is %d µtok, want %d tokens", c.name, level, c.want)
		}
		if level := b.Level(60*secondNanos, c.to, nil); level != c.to.Capacity {
			t.Errorf("%s: the level is %d µtok after a window", c.name, level)
		}
	}
}
