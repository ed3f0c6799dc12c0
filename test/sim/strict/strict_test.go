package strict

import (
	"flag"
	"strings"
	"testing"
)

var (
	schedules = flag.Uint64("schedules", 200, "number of schedules")
	first     = flag.Uint64("first", 1, "seed of the first schedule")
)

func TestNoScheduleExceedsALimit(t *testing.T) {
	seen := Seen{}
	for seed := *first; seed < *first+*schedules; seed++ {
		if err := Run(seed, seen, nil); err != nil {
			t.Fatalf("seed %d: promise: %v\nmake sim SEED=%d SIMARGS=-strict tells the story", seed, err, seed)
		}
	}
	for _, event := range []string{
		"call under a refilling limit", "call under a budget", "call with rights that rolled over", "all places occupied", "rights arrive",
		"settled hold", "crash", "restored backup", "copied disk", "new member", "member leaves", "forgotten member", "changed policy",
		"will", "new division", "node leaves the roster", "overdue response", "orderly schedule",
		"hold that is open during an orderly change", "empty node that starts during a partition",
	} {
		if seen[event] == 0 {
			t.Errorf("never seen: %s", event)
		}
	}
}

// These seeds have found bugs. They lose their meaning when the generator changes, so each bug has a test of its own, too.
func TestSeedsThatFoundBugs(t *testing.T) {
	for _, seed := range []uint64{181, 562116896, 261723792} {
		if err := Run(seed, Seen{}, nil); err != nil {
			t.Errorf("seed %d: %v", seed, err)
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
