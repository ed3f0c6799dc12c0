package main

import (
	"testing"

	"github.com/openclaw/clawd/internal/cli/cost"
)

// The test fails when a format grows or shrinks, and the estimate does not follow.
func TestTheEstimateFitsASmallAgedStore(t *testing.T) {
	const scale = 2000 // in a smaller store, the writer would collect garbage only a few times a day
	b := &bench{dir: t.TempDir()}
	s, err := b.store(t.Context(), mainWorkload.reduced(scale))
	if err != nil {
		t.Fatal(err)
	}
	load := cost.Load{MeteredCalls: mainWorkload.perSecond, Agents: float64(mainWorkload.customers), Zones: 1}
	bill, err := cost.Estimate(load, cost.ListPrices())
	if err != nil {
		t.Fatal(err)
	}
	measured := float64(s.Bytes) * scale / (1 << 30)
	if predicted := bill.Calls.DiskGB; predicted < measured || predicted > 1.3*measured {
		t.Errorf("clawd cost predicts %.1f GiB for a store of %.1f", predicted, measured)
	}
}
