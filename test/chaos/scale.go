package chaos

import "time"

// Scale has the durations and repetitions of a trial.
type Scale struct {
	Warm  time.Duration // load before the fault, in which nodes learn each other's rates
	Fault time.Duration // a fault that lasts
	After time.Duration // load after it
	// Repetitions of an instantaneous fault.
	Kills    int
	Restarts int
	// Exact checks durations. Without it, durations are only reported, and bounds that depend on them allow for the
	// slowest response. The guarantees must also hold on a busy machine, but not their timing.
	Exact bool
}

// Short is for every run of the tests, Full for the published table.
var (
	Short = Scale{Warm: 7 * time.Second, Fault: 8 * time.Second, After: 5 * time.Second, Kills: 4, Restarts: 8}
	Full  = Scale{Warm: 15 * time.Second, Fault: 25 * time.Second, After: 20 * time.Second, Kills: 20, Restarts: 100, Exact: true}
)
