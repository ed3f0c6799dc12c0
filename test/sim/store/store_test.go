package store

import (
	"flag"
	"math/rand/v2"
	"os"
	"strings"
	"testing"
	"time"
)

var (
	schedules = flag.Uint64("schedules", 300, "number of schedules")
	first     = flag.Uint64("first", 1, "seed of the first schedule")
	duration  = flag.Duration("duration", 0, "how long to run new seeds after the fixed ones")
	story     = flag.Uint64("story", 0, "describe the schedule of this seed")
)

func TestNoScheduleBreaksAPromise(t *testing.T) {
	seen := Seen{}
	if *story != 0 {
		if err := Run(*story, seen, os.Stdout); err != nil {
			t.Fatal(err)
		}
		return
	}
	for seed := *first; seed < *first+*schedules; seed++ {
		if err := Run(seed, seen, nil); err != nil {
			t.Fatalf("seed %d: promise: %v\nmake sim PART=store SEED=%d tells the story", seed, err, seed)
		}
	}
	exploreNewSeeds(t, seen)
	for _, event := range []string{
		"read of an own write", "wait for a position", "position not reached", "window begins", "removal concurrent with an addition",
		"write on a majority", "crash", "partition", "refused flush", "clock step", "new member", "lost disk", "full disk",
		"resumed watch", "expiry of a window", "end of tombstones",
	} {
		if seen[event] == 0 {
			t.Errorf("never seen: %s", event)
		}
	}
}

// exploreNewSeeds runs other schedules each time. A failure names its seed, and repeats with that.
func exploreNewSeeds(t *testing.T, seen Seen) {
	start, end := rand.Uint64N(1<<40), time.Now().Add(*duration)
	seed := start
	for ; time.Now().Before(end); seed++ {
		if err := Run(seed, seen, nil); err != nil {
			t.Errorf("seed %d: promise: %v\nmake sim PART=store SEED=%d tells the story", seed, err, seed)
		}
	}
	t.Logf("%d schedules from seed %d", seed-start, start)
}

// Each of these schedules has broken a promise.
func TestSchedulesThatFoundBugs(t *testing.T) {
	for seed, bug := range map[uint64]string{
		202248586896: "a watch leaves out a run of which only the first pages have arrived",
		202248587408: "an expiry of an expired counter brings it back on a node that lacks its reference",
		202248588044: "the first number of a counter counts twice after the move to a floor",
		271851365864: "a node without a row gives a counter an expiry whose cancellation is on its way",
		468295981496: "an expiry that was applied to the window before loses against an earlier one",
		468295984031: "a node folds an earlier expiry into a value that has a later one",
		468295996527: "a late copy of a row begins a deleted counter again",
		204124458312: "an expiry loses against the cancellation of an earlier one",
		204124458997: "an earlier removal of the expiry applies to a set that has a later expiry",
		805580491009: "a node subtracts its first number again after a crash",
		682718368644: "an expiry that one node has ended applies to a later set on another one",
		783033881574: "the answer to a pull lacks a register that has replaced another, because the asking node has a later vector",
		11924880379:  "a position leaves out a write that its node has only in memory",
		612463255122: "a session misses the counts that a peer has yet to move to a floor",
		652931280949: "a removal relies on another one whose flush is in progress, and a crash undoes that",
		71153653742:  "a node moves its counts to a floor twice",
		440678995662: "a new member begins a counter after a tombstone that a peer has ended",
		627510367309: "a watch reports a deletion although the rows of the next counter have arrived before the tombstone",
		550000014831: "a node takes a higher version for proof that its own expiry was seen",
		550000026463: "a higher version hides another concurrent expiry",
		550000036658: "an expiry that a node has applied to an older window loses against a cancellation",
		550000065974: "a node that is two windows behind loses its expiry to a cancellation",
		550000018011: "a cancellation forgets which version had expired, so a permanent counter vanishes",
		550000016862: "a node trusts the first pages of an answer, and a session reads nothing after a value",
		942352329009: "a node has a folded value without its change, and folds the change before into it",
		731000025410: "a pull states a vector that is in doubt, and a session reads an earlier value",
		910000220130: "a counter stays absent while the registers of a lost node are in doubt",
		920000022631: "a node that has missed an extension gives that expiry to the next counter of a failed node",
		567375040573: "a node folds an earlier expiry into a counter that was made of a value",
		136:          "two nodes give their expiries one version, and one takes the other's for its own",
	} {
		for _, changesTypes := range []bool{false, true} { // That phase lets time pass, which can hide a bug.
			if err := newWorld(seed, Seen{}, nil).play(seed, changesTypes); err != nil {
				t.Errorf("seed %d (%s): promise: %v", seed, bug, err)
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
