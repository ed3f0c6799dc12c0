package peering

import (
	"slices"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

func pageOfRun(run crdt.Origin) *antientropy.Page {
	return &antientropy.Page{Run: crdt.Run{Origin: run}}
}

func TestAStormOfGapsTriggersAConsistencyCheck(t *testing.T) {
	t.Parallel()
	g := NewGaps(3)
	for i := range int64(3) {
		if len(g.Storm) > 0 {
			t.Fatalf("%d gaps are a storm", i)
		}
		for range 10 { // the pushes behind one gap
			g.add(pageOfRun(1), 1+i)
		}
		if !g.take(1) || g.take(1) {
			t.Error("the gap does not ask for exactly one pull")
		}
	}
	if len(g.Storm) == 0 {
		t.Fatal("3 gaps are no storm")
	}
}

func TestOnlyARunWhosePagesStillWaitNeedsAnotherPull(t *testing.T) {
	t.Parallel()
	g := NewGaps(100)
	g.add(pageOfRun(1), 0)
	g.add(pageOfRun(2), 0)
	g.retry(0, func(p *antientropy.Page) bool { return p.Run.Origin == 2 })
	if runs := g.runs(); !slices.Equal(runs, []crdt.Origin{2}) {
		t.Errorf("these runs need a pull: %v", runs)
	}
}

func TestOnlyANewGapCancelsAPeriodicPull(t *testing.T) {
	t.Parallel()
	g := NewGaps(100)
	for _, isNew := range []bool{true, false} {
		pull, cancel := g.untilGap(t.Context())
		g.add(pageOfRun(1), 0)
		if isCancelled := pull.Err() != nil; isCancelled != isNew {
			t.Errorf("the gap is new: %v; the pull is cancelled: %v", isNew, isCancelled)
		}
		cancel()
	}
}

func TestEarlyPagesAreBoundedInSizeAndAge(t *testing.T) {
	t.Parallel()
	g := NewGaps(100)
	page := pageOfRun(1)
	page.Entries = []crdt.Entry{{Kind: crdt.KindRegister, Register: crdt.Register{Value: make([]byte, 1<<20)}}}
	for range 100 {
		g.add(page, 0)
	}
	if n := len(g.early); n == 0 || n > maxEarlyBytes>>20 {
		t.Errorf("%d pages of 1 MiB wait", n)
	}
	g.retry(earlyLife.Nanoseconds()+1, func(*antientropy.Page) bool {
		t.Error("an expired page was offered")
		return true
	})
	if g.hasPages() || g.bytes != 0 {
		t.Errorf("%d bytes remain", g.bytes)
	}
}
