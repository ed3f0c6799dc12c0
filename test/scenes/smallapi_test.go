package scenes

import (
	"math"
	"testing"
)

// meanOf returns the mean of a figure over several seeds of an API with three workers, which gets twice
// its capacity during the incident.
func meanOf(incident string, figure func(*apiScene) float64) (mean float64) {
	const seeds = 20
	for seed := range uint64(seeds) {
		mean += figure(&apiScene{
			seed: seed, agents: 1, together: 1, lag: float64(seed) / seeds,
			capacity: 30, seconds: 0.1, spread: 0.5, load: 0.6, stated: 60, allowed: 0.2, timeout: 2, sheds: math.Inf(1),
			incident: incident, from: 15, until: 110, severity: 0.7,
		}) / seeds
	}
	return mean
}

func TestThreeNodesSettleUnderALastingOverload(t *testing.T) {
	part := meanOf(surge, func(a *apiScene) float64 {
		return a.play(ratePool, 3, nil).timely / a.play(trueCapacity, 3, nil).timely
	})
	if part < 0.8 {
		t.Errorf("the pool gets %.2f of the timely answers, want at least 0.8", part)
	}
}

func TestALongCallIsNoLastingOverload(t *testing.T) {
	part := meanOf(noIncident, func(a *apiScene) float64 {
		a.longPart = 0.005
		a.longSeconds = 20
		return a.play(ratePool, 3, nil).timely / a.play(noReports, 3, nil).timely
	})
	if part < 0.93 {
		t.Errorf("the pool admits %.2f of the calls, want at least 0.93", part)
	}
}

func TestAPoolRecoversFromAShortQuotaDespiteLaggingReports(t *testing.T) {
	seconds := meanOf(spentQuota, func(a *apiScene) float64 {
		a.until = 25
		return float64(a.play(ratePool, 1, nil).recovery())
	})
	if seconds > 15 {
		t.Errorf("the pool recovers after %.0f s on average, want at most 15", seconds)
	}
}

func TestAGuaranteeCoversParallelCalls(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		denied := meanOf(surge, func(a *apiScene) float64 {
			a.capacity = 80
			a.stated = 80
			a.together = 8
			a.until = 45
			return a.play(noReports, nodes, nil).quiet.failures()
		})
		if denied > 0.01 {
			t.Errorf("a cluster of %d denies %.1f %% of a quiet customer's calls, want at most 1 %%", nodes, 100*denied)
		}
	}
}

func TestARateRecoversSoonAfterABrownOut(t *testing.T) {
	seconds := meanOf(brownOut, func(a *apiScene) float64 {
		a.from = 60
		return float64(a.play(agentRates, 1, nil).recovery())
	})
	if seconds > 2.5 {
		t.Errorf("the rate recovers after %.1f s on average, want at most 2.5", seconds)
	}
}
