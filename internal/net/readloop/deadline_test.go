package readloop

import (
	"math"
	"testing"
	"time"
)

func TestADeadlineIsNeverEarlyAndRarelySet(t *testing.T) {
	const timeout = 2 * time.Minute
	var deadline Deadline
	var expiry time.Time
	renewals := 0
	began := time.Now()
	for now := began; now.Sub(began) < timeout; now = now.Add(time.Millisecond) {
		if wait, due := deadline.Renew(now, timeout); due {
			expiry = now.Add(wait)
			renewals++
		}
		if left := expiry.Sub(now); left < timeout || left > timeout+timeout/100 {
			t.Fatalf("after %s, %s are left of a timeout of %s", now.Sub(began), left, timeout)
		}
	}
	if renewals > slackDivisor {
		t.Errorf("120,000 requests set the deadline %d times", renewals)
	}
}

func TestTheLongestTimeoutDoesNotOverflow(t *testing.T) {
	var deadline Deadline
	if wait, _ := deadline.Renew(time.Now(), math.MaxInt64); wait != math.MaxInt64 {
		t.Errorf("the deadline is in %s", wait)
	}
}

func TestADeadlineIsRenewedAfterTheClockHasGoneBack(t *testing.T) {
	var deadline Deadline
	now := time.Now()
	deadline.Renew(now, time.Minute)
	if _, due := deadline.Renew(now.Add(-time.Hour), time.Minute); !due {
		t.Error("the deadline would expire an hour before its renewal")
	}
}
