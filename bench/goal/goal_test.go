package goal

import (
	"math"
	"testing"
)

func TestOnlyABrokenBoundIsAnError(t *testing.T) {
	goals := []Goal{AtMost("memory", 1, 1, "%.0f"), AtLeast("speed", 1, 2, "%.0f").AsAim()}
	if err := Check(goals); err != nil {
		t.Error(err)
	}
	for _, got := range []float64{2, math.NaN()} {
		if Check(append(goals, AtMost("disk", got, 1, "%.0f"))) == nil {
			t.Errorf("%v passes a bound of 1", got)
		}
	}
}
