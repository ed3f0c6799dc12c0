package replication_test

import (
	"bytes"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

func compare(t *testing.T, h, peer *Host) (all replication.Findings) {
	t.Helper()
	now := h.World.Now
	for _, r := range h.Peers.Ranges() {
		for more := true; more; more = r.After != "" {
			st, err := h.Peers.BeginStep(now, r)
			check(t, err)
			theirs, err := peer.Peers.AnswerStep(now, &st.Comparison)
			check(t, err)
			found, err := h.Peers.EndStep(now, st, peer.ID, theirs, nil)
			check(t, err)
			all.Repaired += found.Repaired
			all.Unequal = append(all.Unequal, found.Unequal...)
			all.HasMore = all.HasMore || found.HasMore
			all.HasLess = all.HasLess || found.HasLess
			r.After = st.Upto
		}
	}
	return all
}

func TestHealthyNodesCompareEqualAtAnyMoment(t *testing.T) {
	for seed := range uint64(10) {
		w, random := NewWorld(t, 3, PerHour(1000)), Seeded(seed)
		for step := range 400 {
			order := random.Perm(3)
			h, other, name := w.Nodes[order[0]], w.Nodes[order[1]], fmt.Sprint(random.IntN(4))
			switch random.IntN(12) {
			case 0, 1, 2:
				h.Take(name, 1)
				h.Incr("counter"+name, int64(random.IntN(9)-4))
				h.Put(name, fmt.Sprint(step))
			case 3, 4:
				h.FlushTo(other)
			case 5, 6:
				h.Pull(other)
			case 7:
				w.Settle()
				w.Pass(13 * time.Hour)
			case 8:
				_, err := h.Collect(w.Now, 3)
				check(t, err)
			case 9:
				if random.IntN(5) == 0 {
					h.Crash()
				}
			default:
				if found := compare(t, h, other); found.Repaired > 0 || len(found.Unequal) > 0 {
					t.Fatalf("seed %d, step %d: %+v", seed, step, found)
				}
			}
		}
	}
}

func TestAComparisonFindsWrongTotalsUnderTraffic(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("busy", 5)
	operate(t, w, 0)
	operate(t, w, 2*oneDay) // only the total remains
	a.Take("lost", 7)
	a.Put("key", "value")
	w.Settle()

	busy := crdt.BucketKey{Tenant: "default", Agent: "busy"}.Encode()
	batch := storage.NewBatch()
	batch.DeleteCell(crdt.KindBucket, busy)
	batch.DeleteCell(crdt.KindBucket, crdt.BucketKey{Tenant: "default", Agent: "lost"}.Encode())
	batch.DeleteRegister(crdt.RegisterKey{Space: crdt.SpaceKV, Tenant: "default", Name: "key"}.Encode())
	check(t, b.Node.Store.Commit(batch, true))
	b.Crash()
	for i := range antientropy.MaxCompared + 10 { // so many that the peer shortens the step
		a.Take(fmt.Sprint("agent-", i), 1)
	}
	a.Take("busy", 1)
	b.Take("busy", 6) // both totals are 6 now
	a.Flush()
	b.Flush()

	if found := compare(t, b, a); found.Repaired != 2 || b.Consumed("lost") != 7 || b.Read("key") != "value" {
		t.Errorf("the repair of a row and a register: %+v", found)
	}
	b.Flush()
	for _, found := range []replication.Findings{compare(t, b, a), compare(t, a, b)} {
		if found.Repaired != 0 || !slices.Equal(found.Unequal, []string{busy}) {
			t.Errorf("a total that no row explains: %+v", found)
		}
	}
}

func TestAClockThatGoesBackMakesNothingLookLost(t *testing.T) {
	// After a long downtime, a node deletes nothing by its own clock for a day. Its store may still lack what was deleted before.
	flushWithUnprovenTime := func(h *Host) {
		h.World.Now.Unproven = uint32((60 * oneDay).Seconds())
		h.Flush()
		h.World.Now.Unproven = 0
	}
	for name, checker := range map[string]func(t *testing.T, collector *Host) *Host{
		"the node that has collected": func(_ *testing.T, collector *Host) *Host { return collector },
		"that node, after a downtime": func(_ *testing.T, collector *Host) *Host {
			collector.Crash()
			flushWithUnprovenTime(collector)
			return collector
		},
		"a node that has loaded its state": func(t *testing.T, collector *Host) *Host {
			h := &Host{World: collector.World, ID: 3, Disk: storage.NewMemory()}
			store, err := storage.New(h.Disk)
			check(t, err)
			var snapshot bytes.Buffer
			check(t, collector.Peers.WriteSnapshot(&snapshot))
			check(t, storage.Import(store, collector.ID, &snapshot, nil))
			h.Start()
			flushWithUnprovenTime(h)
			return h
		},
	} {
		t.Run(name, func(t *testing.T) {
			w := NewWorld(t, 2, PerHour(1000))
			a, b := w.Nodes[0], w.Nodes[1]
			a.Put("key", "value")
			var always keyvalue.Condition
			_, err := a.KV.Delete(w.Now, "default", "key", always)
			check(t, err)
			operate(t, w, 0)
			began := w.Now.Wall
			w.Pass(39 * oneDay)
			w.Settle()
			_, err = b.Collect(w.Now, 1000)
			check(t, err)
			w.Settle()
			h := checker(t, b)
			w.Now.Wall = began
			if found := compare(t, h, a); found.Repaired > 0 {
				t.Errorf("%+v", found)
			}
		})
	}
}

// clocksGoneBack returns two nodes whose clocks went back by 40 days, just after the second node forgot a usage sum.
func clocksGoneBack(t *testing.T) (w *World, a, b *Host) {
	t.Helper()
	w = NewWorld(t, 2, PerHour(1000))
	a, b = w.Nodes[0], w.Nodes[1]
	a.Bill(w.Event("old"))
	operate(t, w, 0)
	operate(t, w, billing.UsageLife-oneDay)
	for range 3 * 24 {
		w.Pass(time.Hour)
		w.Settle()
	}
	_, err := b.Collect(w.Now, 1000)
	check(t, err)
	w.Settle()
	w.Now.Wall -= (40 * oneDay).Milliseconds()
	return w, a, b
}

func TestAClockThatGoesBackMakesNoForgottenTotalDiffer(t *testing.T) {
	w, a, b := clocksGoneBack(t)
	for restarts := range 3 {
		for _, found := range []replication.Findings{compare(t, b, a), compare(t, a, b)} {
			if found.Repaired > 0 || len(found.Unequal) > 0 {
				t.Errorf("after %d restarts, %d rows were repaired, and these totals differ: %q", restarts, found.Repaired, found.Unequal)
			}
		}
		for _, n := range w.Nodes {
			n.Crash()
		}
		w.Settle()
	}
}

// After a day, the earlier time counts as the right one. The sum is then 40 days short of its end, and one node's bills lack it.
func TestATotalThatWasForgottenTooEarlyDiffersIfTheClocksStayBack(t *testing.T) {
	w, a, b := clocksGoneBack(t)
	w.Pass(2 * oneDay)
	w.Settle()
	if found := compare(t, b, a); len(found.Unequal) == 0 || !found.HasLess || found.HasMore {
		t.Errorf("the node that forgot the sum finds %+v", found)
	}
}

// After a pause of two months, a node forgets an ended run as soon as it has collected it. Its peer
// may have just begun to delete the rows of that run.
func TestRowsOfARunThatThePeerHasForgottenMakeNoTotalDiffer(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	for i := range 50 {
		a.Take(fmt.Sprint("agent-", i), 5)
	}
	w.Settle()
	a.Crash()
	w.Settle()
	w.Pass(61 * oneDay)
	for range 6 {
		w.Settle()
		_, err := a.Collect(w.Now, 1000)
		check(t, err)
		_, err = b.Collect(w.Now, 1)
		check(t, err)
		w.Pass(11 * time.Minute)
		w.Settle()
		for _, found := range []replication.Findings{compare(t, a, b), compare(t, b, a)} {
			if found.Repaired > 0 || len(found.Unequal) > 0 {
				t.Fatalf("%d repairs, and %d totals differ", found.Repaired, len(found.Unequal))
			}
		}
	}
}
