package trace

import (
	"math"
	"math/rand/v2"
	"testing"
)

func TestGammaGaps(t *testing.T) {
	chance := rand.New(rand.NewPCG(1, 1))
	for _, cv := range []float64{0, 0.4, 1, 2.5} {
		sum, squares := 0.0, 0.0
		const n = 200_000
		for range n {
			g := gamma(chance, cv)
			sum += g
			squares += g * g
		}
		mean := sum / n
		if got := math.Sqrt(squares/n-mean*mean) / mean; math.Abs(mean-1) > 0.03 || math.Abs(got-cv) > 0.05*cv+0.01 {
			t.Errorf("mean %.3f and variation %.3f, want 1 and %v", mean, got, cv)
		}
	}
}
