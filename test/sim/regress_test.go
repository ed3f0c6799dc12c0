package sim

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

// Each file is a minimised plan that once violated an invariant, named after the bug. The commit that added it has the
// details.
func TestRegressions(t *testing.T) {
	files, err := filepath.Glob("testdata/regressions/*.json")
	if err != nil || len(files) == 0 {
		t.Fatalf("no regressions found: %v", err)
	}
	for _, file := range files {
		t.Run(strings.TrimSuffix(filepath.Base(file), ".json"), func(t *testing.T) {
			plan := readPlan(t, file)
			if v := Run(plan, Options{}).Violation; v != nil {
				t.Fatalf("%v\n%s", v, Run(plan, Options{Story: true}).Story)
			}
		})
	}
}

func readPlan(t *testing.T, file string) *Plan {
	t.Helper()
	text, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	plan, err := UnmarshalPlan(text)
	if err != nil {
		t.Fatalf("%s: %v", file, err)
	}
	return plan
}

// In this schedule, the only vector that covers a row is in doubt when its node crashes.
func TestARowWithoutAVectorIsCollectedInTheEnd(t *testing.T) {
	if v := Run(NewPlan(6306), Options{}).Violation; v != nil {
		t.Fatal(v)
	}
}

// In this schedule, a node leaves while the others doubt vectors that it has relayed.
func TestVectorsInDoubtBecomeEqualInTheEnd(t *testing.T) {
	if v := Run(NewPlan(334041114), Options{}).Violation; v != nil {
		t.Fatal(v)
	}
}
