package node

import (
	"time"

	"golang.org/x/sys/unix"
)

// timeSlept returns for how long the machine has been suspended since it was started.
func timeSlept() time.Duration {
	var total, awake unix.Timespec
	if unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &total) != nil || unix.ClockGettime(unix.CLOCK_UPTIME_RAW, &awake) != nil {
		return 0
	}
	return time.Duration(total.Nano() - awake.Nano())
}
