package admin

import (
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"
)

var (
	schedules = flag.Uint64("schedules", 200, "number of schedules")
	first     = flag.Uint64("first", 1, "seed of the first schedule")
	duration  = flag.Duration("duration", 0, "how long to run new seeds after the fixed ones")
	story     = flag.Uint64("story", 0, "describe the schedule of this seed")
)

func TestNoScheduleLiftsABudget(t *testing.T) {
	seen := Seen{}
	if *story != 0 {
		if err := Run(*story, seen, os.Stdout); err != nil {
			t.Fatal(err)
		}
		return
	}
	run := func(seed uint64) {
		if err := Run(seed, seen, nil); err != nil {
			t.Errorf("seed %d: promise: %v\nmake sim PART=admin SEED=%d tells the story", seed, err, seed)
		}
	}
	for seed := *first; seed < *first+*schedules && !t.Failed(); seed++ {
		run(seed)
	}
	start, end := rand.Uint64N(1<<40), time.Now().Add(*duration)
	seed := start
	for ; time.Now().Before(end); seed++ {
		run(seed)
	}
	t.Logf("%d schedules from seed %d: %v", seed-start, start, seen)
	for _, event := range []string{
		"simultaneous changes", "member without its team", "key without its member or budget", "two teams with one name", "repair",
		"call of a certain team", "budget compared", "crash", "partition", "assigned customer", "assignment without its plan",
	} {
		if seen[event] == 0 && !t.Failed() {
			t.Errorf("never seen: %s", event)
		}
	}
}

func TestSameSeedSameStory(t *testing.T) {
	for seed := range uint64(10) {
		var stories [2]strings.Builder
		for i := range stories {
			if err := Run(seed, Seen{}, &stories[i]); err != nil {
				t.Fatal(err)
			}
		}
		if stories[0].String() != stories[1].String() {
			t.Errorf("seed %d:\n%s\nand then\n%s", seed, &stories[0], &stories[1])
		}
	}
}

// Each of these schedules has broken a promise.
func TestSchedulesThatFoundBugs(t *testing.T) {
	for seed, bug := range map[uint64]string{
		1030:         "a node that has the claim of a new budget, but not yet its row, counts the past usage again",
		570983060005: "a broken pull separates that claim from its row",
		208718645761: "the member of a deleted team joins another team with that name, which then gets a suffix",
		778264538338: "the member of a deleted team joins another team with that name, which is then renamed",
		400711179829: "a new team takes the tombstone of a rename for its own deletion, and undoes a field of its twin",
		78360709148:  "a move is invisible while the new team has the name of the deleted old one",
		590834181314: "the team that stands in for a deleted one is deleted in turn",
		493192055654: "the rename of a team takes along the member of a namesake that has not arrived",
		778264538478: "a team takes the name of its deleted parent",
	} {
		if err := Run(seed, Seen{}, nil); err != nil {
			t.Errorf("seed %d (%s): promise: %v", seed, bug, err)
		}
	}
}
