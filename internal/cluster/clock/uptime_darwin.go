package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// uptime reads a clock that nobody can set, and that goes on while the machine sleeps.
func uptime() time.Duration {
	var t unix.Timespec
	_ = unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &t) // without this clock, a sleep counts as a jump
	return time.Duration(t.Nano())
}
