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

// decisions runs a schedule with a bound on the cells in memory, and returns its allowed calls.
func decisions(t *testing.T, seed uint64, hotCells int) (lines []string) {
	var story strings.Builder
	w := newWorld(seed, Seen{}, &story)
	w.hotCells = hotCells
	if err := w.run(seed); err != nil {
		t.Fatalf("seed %d with %d cells: %v", seed, hotCells, err)
	}
	for line := range strings.Lines(story.String()) {
		if strings.Contains(line, "changed policy") {
			break
		}
		if strings.Contains(line, " allows ") {
			lines = append(lines, line)
		}
	}
	return append(lines, "the end")
}

// The comparison ends at the first change of a policy. A bucket sees only the policies under which
// it is used or loaded, so after several changes, the twins may have seen different ones.
//
// The seeds are fixed. An evicted bucket forgets its pause between questions to its peers, and may
// ask again sooner. The twins then have the same rights, but other messages, and their schedules
// part. That happens in about one of 300 schedules, such as those of the seeds 1130 and 1198.
func TestEvictionChangesNoDecision(t *testing.T) {
	for seed := uint64(1); seed <= 100; seed++ {
		roomy, cramped := decisions(t, seed, 1000), decisions(t, seed, 1)
		for i := range min(len(roomy), len(cramped)) {
			if roomy[i] != cramped[i] {
				t.Errorf("seed %d:\nin memory: %sfrom disk: %s", seed, roomy[i], cramped[i])
				break
			}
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
