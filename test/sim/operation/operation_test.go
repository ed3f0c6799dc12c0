package operation

import (
	"flag"
	"math/rand/v2"
	"os"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/sim/rig"
)

var (
	schedules = flag.Uint64("schedules", 300, "number of histories")
	first     = flag.Uint64("first", 1, "seed of the first history")
	duration  = flag.Duration("duration", 0, "how long to run new seeds after the fixed ones")
	story     = flag.Uint64("story", 0, "describe the history of this seed")
)

func TestNoScheduleBreaksAPromise(t *testing.T) {
	seen := rig.Seen{}
	if *story != 0 {
		if err := Run(*story, seen, os.Stdout); err != nil {
			t.Fatal(err)
		}
		return
	}
	run := func(seed uint64) {
		if err := Run(seed, seen, nil); err != nil {
			t.Errorf("seed %d: promise: %v (make sim PART=operation SEED=%[1]d tells the story)", seed, err)
		}
	}
	for i := range *schedules {
		run(*first + i)
	}
	start, end := rand.Uint64N(1<<40), time.Now().Add(*duration)
	seed := start
	for ; time.Now().Before(end); seed++ {
		run(seed)
	}
	t.Logf("%d new histories from seed %d; events of all: %v", seed-start, start, seen)
	for _, event := range []string{"rebuild", "restore", "accepted loss", "wait for a donor", "corrected clock"} {
		if seen[event] == 0 {
			t.Errorf("never seen: %s", event)
		}
	}
}

func TestHistoriesThatFoundBugs(t *testing.T) {
	for seed, bug := range map[uint64]string{
		1481: "a rebuilt store counts as one of an earlier release",
		2307: "a new node returns to its wrong clock, and takes that time for proven",
		9185: "the probation of a jump ends while the machine is off",
		9818: "a new machine with a wrong clock deletes the bills of a backup",

		39942427877:  "a wrong clock takes expired details of bills for a loss, also after its correction",
		621464669762: "a flush describes a run that it forgets, which then counts as not collected",
	} {
		if err := Run(seed, rig.Seen{}, nil); err != nil {
			t.Errorf("seed %d (%s): promise: %v", seed, bug, err)
		}
	}
}
