package replica_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/feature/replica"
	. "github.com/openclaw/clawd/test/replicatest"
)

func TestARestoredNodeReversesADuplicateOnce(t *testing.T) {
	for _, metBefore := range []bool{true, false} {
		for loser := range 2 { // the order in which the runs arrive must not matter
			w := NewWorld(t, 2, PerHour(100))
			a, b := w.Nodes[loser], w.Nodes[1-loser]
			for _, h := range []*Host{b, a} {
				if _, _, err := once(h, "k", 1, 10); err != nil {
					t.Fatal(err)
				}
				h.Flush()
				w.Pass(time.Second)
			}
			b.Crash() // the competitor claim is in an earlier run
			backup := a.Disk.Clone()
			if metBefore {
				w.Settle()
			}
			a.Disk = backup
			a.Configure(func(o *replica.Options) { o.Restored = true })
			w.Settle()
			a.Tick(w.Now)
			w.Settle()
			if total := b.View("bot").Total; total.Consumed.Lo-total.Refunded.Lo != 10*Token {
				t.Errorf("met before: %v, node %d restored: the totals are %+v, expected 10 tokens net", metBefore, a.ID, total)
			}
		}
	}
}

// Two processes run on copies of one store, and both learn that the claim of the older one has lost.
func TestProcessesOnCopiesReverseADuplicateOnce(t *testing.T) {
	for _, olderReverses := range []bool{true, false} {
		w := NewWorld(t, 2, PerHour(100))
		a, older := w.Nodes[0], w.Nodes[1]
		w.Pass(time.Second)
		newer := &Host{World: w, ID: older.ID, Disk: older.Disk.Clone()}
		newer.Start()
		for _, h := range []*Host{a, older} {
			w.Pass(time.Second)
			if _, _, err := once(h, "k", 1, 10); err != nil {
				t.Fatal(err)
			}
			h.Flush()
		}
		newer.Pull(older)
		newer.Pull(a)
		newer.Tick(w.Now)
		if olderReverses {
			older.Pull(a)
			older.Flush()
		}
		newer.Pull(older)

		w.Nodes[1] = newer
		w.Settle()
		w.Pass(10 * time.Second)
		newer.Tick(w.Now)
		w.Settle()
		if total := a.View("bot").Total; total.Consumed.Lo-total.Refunded.Lo != 10*Token {
			t.Errorf("the older process reverses: %v; the totals are %+v, expected 10 tokens net", olderReverses, total)
		}
	}
}
