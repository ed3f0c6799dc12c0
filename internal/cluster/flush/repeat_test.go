package flush

import (
	"testing"
	"time"
)

// With 10,000 agents and 30,000 calls a second, each agent calls every 333 ms.
func TestBusyAgentsDivideTheIntervalOnlyBesidePeers(t *testing.T) {
	const interval, betweenCalls, rows = 100 * time.Millisecond, 333 * time.Millisecond, 3000
	for hasPeers, want := range map[bool]int{true: 6, false: 1} {
		repeated := 0
		if betweenCalls <= repeatWindow(interval, hasPeers) {
			repeated = rows
		}
		now := time.Unix(0, 0)
		p := parts{since: now}
		for range countedIntervals {
			now = now.Add(interval)
			p.pushed(now, interval, rows, repeated)
		}
		if p.count != want {
			t.Errorf("with peers %v, an interval has %d flushes, want %d", hasPeers, p.count, want)
		}
	}
}
