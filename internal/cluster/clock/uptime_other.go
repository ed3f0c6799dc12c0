//go:build !linux && !darwin

package clock

import "time"

// uptime is 0 here. If Go's clock stops during a sleep, the sleep counts as a jump.
func uptime() time.Duration { return 0 }
