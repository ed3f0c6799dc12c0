package cost

import (
	"math"
	"testing"
)

func TestModelCallsNeedDiskMemoryAndProcessors(t *testing.T) {
	estimate := func(calls float64) Bill {
		t.Helper()
		b, err := Estimate(Load{RPS: 100, ModelCalls: calls}, ListPrices())
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	none, few, many := estimate(0), estimate(100), estimate(2000)
	const disks = 2
	if none.Calls != nil || few.Lines[disks] != none.Lines[disks] || few.Utilisation <= none.Utilisation {
		t.Errorf("100 calls per second: %+v", few)
	}
	// 2,000 calls per second fill 2,000 × (145 B × 48 h + 730 B × 10 min) = 47.5 GiB, so each disk grows from 20 to 53 GiB.
	if math.Abs(many.Calls.DiskGB-47.5) > 0.1 || many.Calls.MemoryMB != 340 || many.Lines[disks].PerDay < 2.6*none.Lines[disks].PerDay {
		t.Errorf("2,000 calls per second: %+v, %+v", many.Calls, many.Lines[disks])
	}
	if _, err := Estimate(Load{RPS: 100, ModelCalls: 10_000}, ListPrices()); err == nil {
		t.Error("a cluster carries more calls than one node can store")
	}
}
