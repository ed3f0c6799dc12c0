package sim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// freshSeeds is the number of schedules that `go test` runs besides the regressions. `make sim` runs others, for any
// duration.
const freshSeeds = 1200

// These events must occur in freshSeeds schedules; the rarer ones need `make sim`.
var common = []cov{
	covDenied, covMarkAwaited, covAtomic, covRefund, covReset, covAgentDeleted, covPolicy, covKVPut, covKVDelete, covIncrement,
	covMultiPage, covGap, covRelayed, covDup, covDamaged, covSplit, covOneWay, covAudit, covBirth, covCollected, covRetired,
	covCrash, covCrashInFlush, covFlushRefused, covFlushPart, covRecovered, covDiskLost, covDiskFull, covDiskFailed, covBootstrap, covLeave,
	covForgotten, covPause, covClockJump, covOvershoot, covOvershootChecked, covAgreed, covReleased, covEvicted,
}

func TestFreshSeeds(t *testing.T) {
	t.Parallel()
	var coverage Coverage
	n := uint64(freshSeeds)
	if raceEnabled {
		n /= 10 // ten times slower, and the simulator has no concurrency
	}
	for seed := uint64(1); seed <= n; seed++ {
		if v := Run(NewPlan(seed), Options{Coverage: &coverage}).Violation; v != nil {
			t.Fatalf("seed %d: %v\nmake sim SEED=%d tells the story", seed, v, seed)
		}
	}
	if raceEnabled {
		return
	}
	for _, c := range common {
		if coverage.of[c] == 0 {
			t.Errorf("never seen in %d schedules: %s", n, covNames[c])
		}
	}
}

// The seed in a report must reproduce the schedule and its exact trace.
func TestSameSeedSameStory(t *testing.T) {
	t.Parallel()
	for seed := uint64(1); seed <= 40; seed++ {
		first := Run(NewPlan(seed), Options{Story: true})
		again := Run(NewPlan(seed), Options{Story: true})
		if first.Story != again.Story {
			t.Fatalf("seed %d:\n%s\nand then\n%s", seed, first.Story, again.Story)
		}
		if first.Tally != again.Tally {
			t.Errorf("seed %d: %+v, and then %+v", seed, first.Tally, again.Tally)
		}
		if first.Story == "" {
			t.Errorf("seed %d has no story", seed)
		}
	}
}

// Every invariant that a violation can name has a description.
func TestInvariantsAreDescribed(t *testing.T) {
	t.Parallel()
	var source strings.Builder
	files, err := filepath.Glob("*.go")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source.Write(text)
	}
	seen := make(map[string]bool)
	for _, p := range Invariants() {
		for _, name := range strings.Split(p.Check, ", ") {
			if !strings.Contains(source.String(), ") "+name+"(") {
				t.Errorf("%s is looked after by %s, which is not there", p.Invariant, name)
			}
		}
		if !strings.Contains(source.String(), `w.fail("`+p.Invariant+`"`) {
			t.Errorf("nothing fails for %s", p.Invariant)
		}
		if p.Says == "" || p.Check == "" || seen[p.Invariant] {
			t.Errorf("%+v", p)
		}
		seen[p.Invariant] = true
	}
	for c := range covCount {
		if covNames[c] == "" {
			t.Errorf("counter %d has no name", c)
		}
	}
}
