package mlrefill

import "testing"

func TestAStoppedNodeHandsOverItsPartAndGetsNoGrants(t *testing.T) {
	ledgers := []*Ledger{NewLedger(1), NewLedger(2), NewLedger(3)}
	share := func(s Statement) {
		for _, l := range ledgers {
			l.Merge(s)
		}
	}
	for _, l := range ledgers {
		l.Adopt(Chapter{Version: 1, Founders: []uint64{1, 2, 3}, First: true})
		share(l.Announce())
	}
	share(ledgers[2].Stop([]uint64{1, 2}))
	for range 5 {
		for _, l := range ledgers[:2] {
			s, _ := l.Publish(Demand{Forecast: 10}, 200, 0, 0, 0)
			share(s)
		}
	}
	if held := ledgers[0].Held() + ledgers[1].Held(); held != Whole || ledgers[2].Held() != 0 {
		t.Errorf("the running nodes hold %d units and the stopped one %d", held, ledgers[2].Held())
	}
}
