package flush

import (
	"testing"
	"time"
)

const interval = 100 * time.Millisecond

var onTheSecond = time.Unix(1_800_000_000, 0)

func TestNodesWithSmallFlushesBeginThemTogether(t *testing.T) {
	for _, start := range []time.Duration{0, 13 * time.Millisecond, 77 * time.Millisecond} {
		now := onTheSecond.Add(start)
		b := newBeat(now, interval)
		for i, step := range []struct {
			after time.Duration
			rows  int
			phase time.Duration
		}{
			{0, 0, start}, // a node without peers pushes nothing
			{time.Second, largeFlush - 1, 0},
			{time.Second, 0, 0},
			{time.Second, largeFlush, start},
			{ownPhaseFor / 2, 1, start},
			{ownPhaseFor / 2, 1, 0},
		} {
			now = now.Add(step.after)
			b.pushed(now, step.rows, 0)
			if phase := now.Add(b.wait(now)).Sub(onTheSecond) % interval; phase != step.phase {
				t.Errorf("started at %v, step %d: the next flush has the phase %v, want %v", start, i, phase, step.phase)
			}
		}
	}
}

func TestNoWallClockDelaysAFlushOrRepeatsIt(t *testing.T) {
	for _, second := range []time.Time{onTheSecond, time.Unix(0, 0), time.Unix(-5, 0)} {
		b := newBeat(second.Add(42*time.Millisecond), interval)
		for at := time.Duration(0); at < 2*interval; at += 250 * time.Microsecond {
			if wait := b.wait(second.Add(at)); wait <= interval/100 || wait > interval+interval/100 {
				t.Fatalf("%v after %v: the next flush is in %v", at, second, wait)
			}
		}
	}
}
