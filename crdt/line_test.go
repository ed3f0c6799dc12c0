package crdt_test

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/openclaw/clawd/crdt"
)

func TestALineRowHasTheExactSumOfWhatItHasTaken(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		var total crdt.Total
		var want crdt.Line
		for range rapid.IntRange(1, 30).Draw(t, "events") {
			var more crdt.Line
			for i, bits := range []int{32, 32, 25, 23, 17} {
				more[i] = rapid.Uint64Range(0, 1<<rapid.IntRange(0, bits).Draw(t, "bits")).Draw(t, "amount")
			}
			if delta, fits := total.AddToLine(more); fits {
				total = total.Add(delta)
				for i := range want {
					want[i] += more[i]
				}
			}
			if got := total.Line(); got != want || max(total.Consumed.Uint64(), total.Refunded.Uint64()) >= crdt.MaxCounter {
				t.Fatalf("the row %+v has %v, want %v", total, got, want)
			}
		}
	})
}

func TestTheFormOfALineRowIsStable(t *testing.T) {
	delta, fits := crdt.Total{}.AddToLine(crdt.Line{1, 2, 3, 4, 65_535})
	if want := (crdt.Delta{Consumed: 0x8000_0002, Refunded: 0xc0_0004_ffff}); !fits || delta != want {
		t.Errorf("got %#x and %#x", delta.Consumed, delta.Refunded)
	}
	if _, fits := (crdt.Total{}).Add(delta).AddToLine(crdt.Line{4: 1}); fits {
		t.Error("request 65,536 fits")
	}
	key := crdt.UsageKey{Tenant: "t", Agent: "a", Day: 1, Meter: crdt.LineMeter, Model: "m", Price: "p", From: 2, Run: 3}
	const want = "t\x00a\x00\x00\x00\x00\x01\x20\x00\x00\x00\x00\x00\x00\x00\x02m\x00p\x00\x00\x00\x00\x00\x00\x00\x00\x03"
	if again, err := crdt.ParseUsageKey(want); key.Encode() != want || again != key || err != nil {
		t.Errorf("the key is %q, and is read as %+v, %v", key.Encode(), again, err)
	}
	for cut := range len(want) {
		if _, err := crdt.ParseUsageKey(want[:cut]); err == nil {
			t.Errorf("%q is a key", want[:cut])
		}
	}
}
