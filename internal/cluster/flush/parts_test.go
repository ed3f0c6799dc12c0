package flush

import (
	"math/rand/v2"
	"testing"
	"time"
)

// traffic is what a node with peers flushes in some seconds of random calls.
type traffic struct {
	flushes, rows int
	longestGap    time.Duration
}

// follow lets a beat choose the flushes for five seconds of calls.
func follow(b *beat, now *time.Time, perSecond, agents int) (seen traffic) {
	random := rand.New(rand.NewPCG(1, 2))
	written := map[int]time.Time{}
	for end := now.Add(5 * time.Second); now.Before(end); {
		gap := b.wait(*now)
		*now = now.Add(gap)
		rows, repeated := 0, 0
		for range int(float64(perSecond) * gap.Seconds()) {
			agent := random.IntN(agents)
			age := now.Sub(written[agent])
			if age == 0 {
				continue
			}
			written[agent] = *now
			rows++
			if age <= b.interval {
				repeated++
			}
		}
		b.pushed(*now, rows, repeated)
		seen.flushes++
		seen.rows += rows
		seen.longestGap = max(seen.longestGap, gap)
	}
	return seen
}

func TestTheIntervalIsDividedWhileThatAddsFewRows(t *testing.T) {
	now := onTheSecond
	b := newBeat(now, interval)
	for _, c := range []struct {
		name                     string
		perSecond, agents, parts int
	}{
		{"few calls", 5_000, 1_000_000, 1},
		{"many calls of different agents", 20_000, 1_000_000, 4},
		{"so many that the number of parts is bounded", 80_000, 1_000_000, maxParts},
		{"many calls of the same agents", 80_000, 5_000, 1},
		{"different agents again", 10_000, 1_000_000, 2},
		{"no calls", 0, 1, 1},
	} {
		change := follow(&b, &now, c.perSecond, c.agents)
		steady := follow(&b, &now, c.perSecond, c.agents)
		if got := (steady.flushes + 25) / 50; got != c.parts {
			t.Errorf("%s: %d flushes in an interval, want %d", c.name, got, c.parts)
		}
		if gap := max(change.longestGap, steady.longestGap); gap > interval+interval/100 {
			t.Errorf("%s: %v between two flushes", c.name, gap)
		}
	}
}

func TestPartsAddAtMostAQuarterToTheRows(t *testing.T) {
	for _, agents := range []int{3_000, 6_000, 8_000, 10_000, 30_000} {
		now := onTheSecond
		b := newBeat(now, interval)
		divided := follow(&b, &now, 30_000, agents)
		whole := 0.0 // the agents with a call in one interval
		for range 3_000 {
			whole += 1 - whole/float64(agents)
		}
		if got := float64(divided.rows) / (50 * whole); got > 1.25 {
			t.Errorf("%d agents: %.2f times the rows of whole intervals", agents, got)
		}
	}
}

func TestAShortIntervalIsNotDivided(t *testing.T) {
	now := onTheSecond
	b := newBeat(now, shortestPart)
	b.pushed(now.Add(time.Second), 1_000_000, 0)
	if got := b.parts.of(shortestPart); got != shortestPart {
		t.Errorf("%v between two flushes, want %v", got, shortestPart)
	}
}
