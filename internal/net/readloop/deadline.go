package readloop

import "time"

// slackDivisor keeps the delay of a Deadline below 1 % of its timeout.
const slackDivisor = 128

// Deadline decides when a connection must set a deadline again, so that not every request pays for that. The deadline can
// expire slightly late, but never early: a proxy reuses a connection for as long as the idle timeout promises.
// The zero value is a deadline that is not set.
type Deadline struct {
	renewed time.Time
}

// Renew reports whether less than timeout is left, or the clock has gone back. The caller must then set the deadline to the system's
// time plus the returned duration.
func (d *Deadline) Renew(now time.Time, timeout time.Duration) (time.Duration, bool) {
	slack := timeout / slackDivisor
	if age := now.Sub(d.renewed); age >= 0 && age <= slack {
		return 0, false
	}
	d.renewed = now
	return max(timeout, timeout+slack), true // The sum overflows for the longest timeouts.
}
