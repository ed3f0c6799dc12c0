package mlrefill

import "math"

// Trust decides from past errors whether the forecasts of a model may be used:
//
//	skill      = 1 − E|y−f| / E|y−reference|, where the reference is the slowest average
//	coverage   = E[y ≤ bound]
//	confidence = clamp((skill+0.5)/0.5) · clamp((coverage−0.6)/0.25)
//
// Both are averages over about seven windows. Both are needed: coverage misses forecasts that
// are too high, and skill hardly notices ones that are slightly too low.
//
//	trusted ── confidence < 0.3 for 2 windows, or invalid input ──► fallback
//	fallback ── confidence > 0.6 for 4 windows ──► trusted
//
// During the first three windows the confidence is 0, and the model stays trusted. A trusted model
// has the weight of its confidence, so the rates change little in either direction.
type Trust struct {
	modelErr, refErr float32
	covered          uint16 // coverage, in 1/fullCover
	windows          uint8  // scored windows, saturating
	// run counts windows in a row: while trusted, those of low confidence; in fallback, −1
	// minus those of high confidence.
	run int8
}

const fullCover = 60_000

const (
	trustGain       = 0.15 // weight of the latest window
	idleRate        = 0.02 // requests a second
	trustWarmup     = 3    // windows
	fallbackBelow   = 0.3  // confidence
	fallbackWindows = 2
	trustAbove      = 0.6 // confidence
	trustWindows    = 4
)

// Score takes the result of a window: the actual demand y, its forecast f, the reference's
// forecast and the fraction of seconds within the bound. noise is the random error that no
// forecast can avoid; smaller errors count as noise.
func (t *Trust) Score(y, f, ref, covered, noise float64) {
	if !isValid(y) || !isValid(f) || !isValid(ref) || !isValid(covered) || !isValid(noise) {
		t.Distrust()
		return
	}
	if y == 0 && f < idleRate && ref < idleRate {
		return // idle: there is nothing to judge
	}
	gain := max(trustGain, 1/float64(int(t.windows)+1))
	if t.windows >= trustWarmup {
		gain = trustGain
	}
	t.modelErr += float32(gain * (max(math.Abs(y-f), noise) - float64(t.modelErr)))
	t.refErr += float32(gain * (max(math.Abs(y-ref), noise) - float64(t.refErr)))
	t.covered = uint16(math.Round(float64(t.covered) + gain*(min(covered, 1)*fullCover-float64(t.covered))))
	if t.windows < math.MaxUint8 {
		t.windows++
	}
	t.updateState(t.Confidence())
}

func (t *Trust) updateState(c float64) {
	if t.windows <= trustWarmup {
		return
	}
	switch {
	case !t.Fallback() && c >= fallbackBelow:
		t.run = 0
	case !t.Fallback():
		if t.run++; t.run >= fallbackWindows {
			t.run = -1
		}
	case c <= trustAbove:
		t.run = -1
	default:
		if t.run--; t.run <= -1-trustWindows {
			t.run = 0
		}
	}
}

// Distrust falls back at once, after invalid input or a clock jump.
func (t *Trust) Distrust() { t.run = -1 }

// Fallback reports whether the forecasts must not be used.
func (t *Trust) Fallback() bool { return t.run < 0 }

// WindowsToTrust returns how many further windows with good forecasts the model needs at least
// before it has any weight.
func (t *Trust) WindowsToTrust() int {
	if t.Fallback() {
		return trustWindows + 1 + int(t.run)
	}
	if t.windows == 0 {
		return trustWarmup + 1 // a record begins within a window, which does not count
	}
	return max(trustWarmup-int(t.windows), 0)
}

// Skill is 0 for a model as good as the reference, 1 for a perfect one, and negative for a
// worse one.
func (t *Trust) Skill() float64 {
	if t.refErr <= 0 {
		if t.modelErr <= 0 {
			return 1
		}
		return -1
	}
	return max(1-float64(t.modelErr/t.refErr), -1)
}

// Coverage returns the average fraction of seconds within the bound.
func (t *Trust) Coverage() float64 { return float64(t.covered) / fullCover }

// Confidence is between 0 and 1. Plans use Weight instead.
func (t *Trust) Confidence() float64 {
	if t.windows < trustWarmup {
		return 0
	}
	return clamp((t.Skill()+0.5)/0.5, 0, 1) * clamp((t.Coverage()-0.6)/0.25, 0, 1)
}

// Weight is the influence of the forecast on a plan: the confidence, or 0 in fallback.
func (t *Trust) Weight() float64 {
	if t.Fallback() {
		return 0
	}
	return t.Confidence()
}

func clamp(x, low, high float64) float64 { return min(max(x, low), high) }

// isValid reports whether x is a plausible count, rate or forecast: not negative, not NaN, not
// infinite.
func isValid(x float64) bool { return x >= 0 && x <= math.MaxFloat32 }
