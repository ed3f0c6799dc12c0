package ratelimit

import (
	"testing"
	"time"
)

func sixtyAMinute(algorithm string) *Limit {
	return new(windowPolicy(60, Whole(60), algorithm).Limit())
}

func TestARateTakesOnlyWhatItHasNotRefilled(t *testing.T) {
	const wall = 30_000 // half of a fixed window has passed
	for _, c := range []struct {
		name                   string
		tokens                 int64
		age                    Age
		bucket, fixed, sliding int64
	}{
		{"an hour at 40 %", 1440, Age{time.Hour, 0}, 24, 12, 24},
		{"an hour at 40 %, long ago", 1440, Age{2 * time.Hour, time.Hour}, 0, 0, 0},
		{"ten minutes at 115 %", 690, Age{10 * time.Minute, 0}, 90, 90, 90},
		{"a second ago", 1, Age{time.Second, time.Second}, 1, 1, 1},
		{"in the previous fixed window", 50, Age{40 * time.Second, 40 * time.Second}, 50, 0, 50},
		{"a large call that is not repaid yet", 100, Age{70 * time.Second, 70 * time.Second}, 30, 40, 40},
	} {
		for algorithm, want := range map[string]int64{TokenBucket: c.bucket, FixedWindow: c.fixed, SlidingWindow: c.sliding} {
			if got := sixtyAMinute(algorithm).StillOwed(c.tokens*Token, c.age, wall); got != want*Token {
				t.Errorf("%s, %s: takes %d µtok, want %d tokens", c.name, algorithm, got, want)
			}
		}
	}
}

func TestBackdatedTokensReturnOneWindowAfterTheirCalls(t *testing.T) {
	l := sixtyAMinute(SlidingWindow)
	now := int64(time.Hour)
	b := NewBucket(now, l, nil)
	b.Admit(now, l, nil, 5*Token)
	b.Charge(now, l, nil, 30*Token)
	b.Backdate(30*Token, Age{First: time.Hour}, l)
	for _, step := range []struct{ seconds, level int64 }{{0, 25}, {20, 35}, {59, 54}, {60, 60}} {
		if got := b.Level(now+step.seconds*int64(time.Second), l, nil); got != step.level*Token {
			t.Errorf("after %d s, the level is %d µtok, want %d tokens", step.seconds, got, step.level)
		}
	}
}

func TestCallsThatAreReportedOneByOneKeepTheirTimes(t *testing.T) {
	const calls = 600 // of a tenth of a token each, one in every 100 ms of the last minute
	orders := map[string]func(int) int{
		"oldest first": func(i int) int { return calls - 1 - i },
		"newest first": func(i int) int { return i },
		"mixed":        func(i int) int { return i * 7 % calls },
	}
	for name, position := range orders {
		l := sixtyAMinute(SlidingWindow)
		now := int64(time.Hour)
		b := NewBucket(now, l, nil)
		for i := range calls {
			age := time.Duration(position(i))*100*time.Millisecond + time.Millisecond
			b.Charge(now, l, nil, Token/10)
			b.Backdate(Token/10, Age{age, age}, l)
		}
		for seconds := range int64(61) {
			// One token is due each second. It may return 1/32 of the window late, which is about 2 seconds.
			if got := b.Level(now+seconds*int64(time.Second), l, nil); got > seconds*Token || got < (seconds-2)*Token {
				t.Fatalf("%s: after %d s, the level is %d µtok", name, seconds, got)
			}
		}
	}
}
