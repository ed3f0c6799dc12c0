package mlrefill

import (
	"encoding/json"
	"math"
	"math/rand/v2"
	"os"
	"testing"
)

// An accurate network gains weight and improves the forecast. A broken one loses its weight
// within a minute and hardly affects the forecast.
func TestNetworkEarnsItsWeight(t *testing.T) {
	rng := rand.New(rand.NewPCG(5, 5))
	y := make([]float64, 900)
	for i := range y {
		y[i] = math.Round(100 + 80*math.Sin(float64(i)) + 4*rng.NormFloat64())
	}
	next := 0.0
	try := func(net func(*[featureCount]float64) (float64, bool)) (rmse, weight float64) {
		m := NewModel(DefaultPrior())
		if net != nil {
			m = m.WithNetwork(net)
		}
		h := NewDemandModel(m, second, 0)
		sum := 0.0
		for i, v := range y {
			now := int64(i+1) * second
			next = v
			h.Observe(m, now, v)
			if f := h.Forecast(); i > 300 {
				sum += (f.Mean - v) * (f.Mean - v)
			}
		}
		return math.Sqrt(sum / 600), h.NetWeight()
	}
	alone, none := try(nil)
	if none != 0 {
		t.Errorf("weight %v without a network", none)
	}
	_, good := try(func(x *[featureCount]float64) (float64, bool) { return next * (1 - x[7]) / scaleFloor, true })
	if good < 0.5 {
		t.Errorf("weight %v of an accurate network", good)
	}
	for name, net := range map[string]func(*[featureCount]float64) (float64, bool){
		"huge":      func(*[featureCount]float64) (float64, bool) { return 1e30, true },
		"negative":  func(*[featureCount]float64) (float64, bool) { return -1e30, true },
		"constant":  func(*[featureCount]float64) (float64, bool) { return 0, true },
		"no number": func(*[featureCount]float64) (float64, bool) { return math.NaN(), false },
		"NaN":       func(*[featureCount]float64) (float64, bool) { return math.NaN(), true },
	} {
		rmse, weight := try(net)
		if !(rmse < alone*1.02) || name != "no number" && name != "NaN" && weight > 0.02 {
			t.Errorf("%s: error %v with the network, %v without; weight %v", name, rmse, alone, weight)
		}
	}
}

// The features at run time equal those of the training.
func TestFeaturesAreThoseOfTheTraining(t *testing.T) {
	// The file has a series and its features, as mlrefill/train/dense.py computes them.
	trained, err := os.ReadFile("../internal/format/tflite/testdata/dense.features.json")
	if err != nil {
		t.Fatal(err)
	}
	var want struct {
		Requests []float64
		Features [][featureCount]float64
	}
	if err := json.Unmarshal(trained, &want); err != nil || len(want.Requests) != 300 || len(want.Features) != 299 {
		t.Fatal(len(want.Requests), len(want.Features), err)
	}
	m := NewModel(DefaultPrior())
	h := NewDemandModel(m, second, 0)
	for i, v := range want.Requests {
		h.Observe(m, int64(i+1)*second, v)
		h.Advance(m, int64(i+2)*second)
		if i == 0 {
			continue // there is no previous second
		}
		x, _ := h.features()
		for k := range x {
			if w := want.Features[i-1][k]; math.Abs(x[k]-w) > 1e-4*(1+w) {
				t.Fatalf("second %d, feature %d: %v, in training %v", i, k, x[k], w)
			}
		}
	}
}
