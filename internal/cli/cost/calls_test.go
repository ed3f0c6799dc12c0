package cost

import (
	"errors"
	"math"
	"testing"
	"time"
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
	// 2,000 calls per second leave 2,000 × (115 B × 48 h + 730 B × 10 min × 1.125) × 1.11 = 42.1 GiB beside their bills.
	if math.Abs(many.Calls.DiskGB-many.Calls.BillsGB-fixedGiB-42.1) > 0.1 || many.Calls.MemoryMB != 340 {
		t.Errorf("2,000 calls per second: %+v, %+v", many.Calls, many.Lines[disks])
	}
	// With the bills, they fill 43.7 GiB. That is nine tenths of 49 GiB, where the default disk has 20.
	if growth := many.Lines[disks].PerDay / none.Lines[disks].PerDay; math.Abs(growth-49.0/20) > 0.01 {
		t.Errorf("the disks for 2,000 calls per second cost %.2f times the default ones", growth)
	}
	if _, err := Estimate(Load{RPS: 100, ModelCalls: 10_000}, ListPrices()); err == nil {
		t.Error("a cluster carries more calls than one node can store")
	}
}

func TestMeteredCallsNeedBillsKeysAndTraffic(t *testing.T) {
	estimate := func(l Load) Bill {
		t.Helper()
		b, err := Estimate(l, ListPrices())
		if err := errors.Join(err, l.WithDefaults().Validate()); err != nil {
			t.Fatal(err)
		}
		return b
	}
	usual := estimate(Load{MeteredCalls: 50, Agents: 20_000})
	// The stores of bench/aged take 10.6 GiB for 200,000 customers, nearly all of it for bills.
	if wide := estimate(Load{MeteredCalls: 50, Agents: 200_000}); usual.Calls.NeededGB > 5 || wide.Calls.DiskGB < 10.6 {
		t.Errorf("20,000 customers need %+v, and 200,000 need %+v", usual.Calls, wide.Calls)
	}
	const requests, replication = 4, 5
	keyed := estimate(Load{MeteredCalls: 50, Agents: 20_000, OwnKeys: true})
	if usual.Lines[requests].PerDay == 0 || keyed.Lines[replication].PerDay <= usual.Lines[replication].PerDay {
		t.Errorf("the traffic costs %+v, and with own keys %+v", usual.Lines, keyed.Lines)
	}
	if keyed.Calls.Fit >= usual.Calls.Fit {
		t.Errorf("keys that last a day take no disk: %+v", keyed.Calls)
	}
	for more, want := range []float64{20, 21} {
		if c := estimate(Load{MeteredCalls: usual.Calls.Fit + float64(more), Agents: 20_000}).Calls; c.NeededGB != want {
			t.Errorf("%v calls per second fit on 20 GiB, but %v need %v", usual.Calls.Fit, c.PerSecond, c.NeededGB)
		}
	}
}

func TestABusyAgentHas37DetailsADay(t *testing.T) {
	var day time.Duration
	for _, part := range dayParts {
		day += time.Duration(part.count) * part.length
	}
	if sums, details := (Load{Agents: 1}).sumsPerDay(1); sums != 1 || details != 37 || day != 24*time.Hour {
		t.Errorf("%v sums and %v details in %v", sums, details, day)
	}
}

func TestCallsTakeTheMeasuredProcessorTime(t *testing.T) {
	const measured = 500 * 0.84 * 2224e-6 // the processors of three nodes at 500 calls a second
	if got := (Load{MeteredCalls: 500, Zones: 3}).processors(3, 0); math.Abs(got-measured) > 0.01 {
		t.Errorf("the estimate is %.2f processors, and the benchmark took %.2f", got, measured)
	}
}
