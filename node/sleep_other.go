//go:build !linux && !darwin

package node

import "time"

// timeSlept is 0 here. If Go's clock stops during a sleep, the sleep counts as a jump.
func timeSlept() time.Duration { return 0 }
