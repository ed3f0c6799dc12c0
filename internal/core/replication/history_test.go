package replication_test

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/feature/replica"
	. "github.com/openclaw/clawd/test/replicatest"
)

const oneDay = 24 * time.Hour

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// only makes some nodes the whole world, in which the others have failed.
func only(w *World, nodes ...*Host) {
	w.Nodes = nodes
	for _, h := range nodes {
		h.SeePeers()
	}
}

// operate lets a time pass, in which the nodes exchange and collect.
func operate(t *testing.T, w *World, d time.Duration) {
	t.Helper()
	w.Pass(d)
	for range 8 {
		w.Settle()
		for _, h := range w.Nodes {
			_, err := h.Collect(w.Now, 1000)
			check(t, err)
		}
		w.Pass(11 * time.Minute)
	}
	w.Settle()
}

func isTooOld(t *testing.T, late, judge *Host, restored bool) bool {
	t.Helper()
	own, err := repair.HistoryOf(late.Replica, late.World.Now)
	check(t, err)
	own.Restored = restored
	theirs, err := repair.HistoryOf(judge.Replica, judge.World.Now)
	check(t, err)
	return repair.Relate(own, theirs).Ahead
}

// withoutThird returns a world in which c has missed the second of a's two tokens, and a restart of a.
func withoutThird(t *testing.T) (w *World, a, b, c *Host) {
	w = NewWorld(t, 3, PerHour(1000))
	a, b, c = w.Nodes[0], w.Nodes[1], w.Nodes[2]
	a.Take("x", 1)
	w.Settle()
	only(w, a, b)
	a.Take("x", 1)
	w.Settle()
	w.Pass(time.Second)
	a.Crash()
	a.Take("y", 1)
	w.Settle()
	return w, a, b, c
}

func TestALateNodeIsTooOldAndChangesNoTotal(t *testing.T) {
	for days, want := range map[time.Duration]bool{2: false, 29: false, 31: true, 59: true, 61: true, 400: true} {
		w, a, b, c := withoutThird(t)
		operate(t, w, days*oneDay)
		b.Crash()
		c.Crash()
		for _, healthy := range []*Host{a, b} {
			if got := isTooOld(t, c, healthy, false); got != want || isTooOld(t, healthy, c, false) {
				t.Errorf("after %d days, the late node is too old: %v", days, got)
			}
			healthy.Pull(c) // as from an earlier release, which serves all the same
			if got := healthy.Consumed("x"); got != 2 {
				t.Errorf("after %d days, a healthy node counts %d of 2 tokens", days, got)
			}
		}
	}
}

func TestAClusterThatWasOffForAYearKeepsAllData(t *testing.T) {
	w, a, b, c := withoutThird(t)
	w.Pass(365 * oneDay)
	only(w, a)
	a.Crash()
	operate(t, w, 2*oneDay) // a minority does not stop waiting
	only(w, a, b, c)
	b.Crash()
	c.Crash()
	if isTooOld(t, c, a, false) {
		t.Error("a node is too old by the calendar")
	}
	operate(t, w, oneDay)
	if got := c.Consumed("x"); got != 2 {
		t.Errorf("the node counts %d of 2 tokens", got)
	}
}

func TestABackupIsTooOldAfterADay(t *testing.T) {
	for age, want := range map[time.Duration]bool{20 * time.Hour: false, 26 * time.Hour: true} {
		w := NewWorld(t, 2, PerHour(1000))
		a, b := w.Nodes[0], w.Nodes[1]
		a.Take("x", 1)
		w.Settle()
		backup := b.Disk.Clone()
		a.Take("x", 1)
		w.Settle()
		operate(t, w, age)
		b.Disk = backup
		b.Crash()
		if got := isTooOld(t, b, a, true); got != want {
			t.Errorf("a backup of %v ago is too old: %v", age, got)
		}
	}
}

func TestPriorityRegistersArriveBeforeThePull(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	a.Take("x", 1)
	a.Flush()
	p := PerHour(5)
	p.Name = "y"
	a.Limit(p)
	a.Flush()
	check(t, a.Peers.AnswerPriority(w.Now, b.Peers.PullRequest(w.Now), replica.PrioritySpaces, func(page *antientropy.Page) error {
		return b.Peers.MergePulled(w.Now, page)
	}))
	if _, _, found := b.Buckets.Policies().Policy("default", "y"); !found || b.Consumed("x") != 0 {
		t.Errorf("the node has the policy: %v, and %d tokens", found, b.Consumed("x"))
	}
	w.Settle()
	w.SameEverywhere("x")
}

func TestAMemberThatCollectsLaterIsNotTooOld(t *testing.T) {
	w, a, b, _ := withoutThird(t)
	w.Pass(70 * oneDay)
	for range 8 {
		_, err := a.Collect(w.Now, 1000)
		check(t, err)
		w.Settle()
		w.Pass(11 * time.Minute)
	}
	if isTooOld(t, b, a, false) {
		t.Error("a member with all rows is too old")
	}
}
