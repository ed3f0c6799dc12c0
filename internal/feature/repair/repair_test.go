package repair_test

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// strangers returns two nodes that have never met.
func strangers(t *testing.T) (w *World, a, b *Host) {
	w = NewWorld(t, 2, PerHour(1000))
	a, b = w.Nodes[0], w.Nodes[1]
	for _, h := range w.Nodes {
		w.Nodes = []*Host{h}
		h.Start()
	}
	w.Nodes = nil
	return w, a, b
}

// age lets a lone node collect its rows.
func age(h *Host) {
	h.Flush()
	h.World.Pass(72 * time.Hour)
	for range 4 {
		h.World.Pass(11 * time.Minute)
		h.Tick(h.World.Now)
		_, err := h.Collect(h.World.Now, 1000)
		must(h.World.T, err)
		h.Flush()
	}
}

func history(h *Host) *repair.History {
	h.Flush()
	own, err := repair.HistoryOf(h.Replica, h.World.Now)
	must(h.World.T, err)
	return own
}

// load imports the snapshot of a donor.
func load(disk storage.Engine, donor *Host) *storage.Store {
	t := donor.World.T
	var snapshot bytes.Buffer
	must(t, donor.Peers.WriteSnapshot(&snapshot))
	loaded, err := storage.New(disk)
	must(t, err)
	must(t, storage.Import(loaded, donor.ID, &snapshot, nil))
	return loaded
}

// rebuild replaces a store whatever that loses.
func rebuild(h, donor *Host) (loss string) {
	t, own := h.World.T, history(h)
	h.Disk = storage.NewMemory()
	loaded := load(h.Disk, donor)
	loss, err := repair.Merge(h.World.Now, repair.Stores{Old: h.Node.Store.Queries, Loaded: loaded, Own: own})
	must(t, err)
	_, err = replica.CarryOver(h.Node.Store, loaded)
	must(t, err)
	h.Start()
	return loss
}

func TestANewcomerGetsTheTotalsAndKeepsItsOwn(t *testing.T) {
	for _, hasCollected := range []bool{false, true} {
		w, old, newcomer := strangers(t)
		old.Incr("n", 100)
		age(old)
		newcomer.Incr("n", 5)
		if hasCollected {
			age(newcomer)
		}
		if got := repair.Relate(history(newcomer), history(old)); got != (repair.Relation{Ahead: true, Behind: hasCollected}) {
			t.Errorf("the relation is %+v", got)
		}
		newcomer.Pull(old) // must not make the vector claim the collected rows
		loss := rebuild(newcomer, old)
		if hasCollected {
			loss += rebuild(old, newcomer)
		}
		w.Nodes = []*Host{old, newcomer}
		w.Settle()
		w.ExpectKV("n", "#105")
		if got := repair.Relate(history(newcomer), history(old)); loss != "" || got != (repair.Relation{}) {
			t.Errorf("the loss is %q, and the relation %+v", loss, got)
		}
	}
}

// unequalTotals returns nodes with equal vectors. Release 0.6.0 lets an empty node pull the vector
// of a run without its collected rows.
func unequalTotals(t *testing.T) (old, newcomer *Host) {
	_, old, newcomer = strangers(t)
	old.Incr("n", 100)
	age(old)
	var b storage.Batch
	b.PutReceipt(old.Node.Run, storage.Receipt{})
	must(t, old.Node.Store.Commit(&b, true))
	newcomer.Pull(old)
	newcomer.Flush()
	return old, newcomer
}

func TestEqualVectorsDoNotHideALowerTotal(t *testing.T) {
	old, newcomer := unequalTotals(t)
	if loss := rebuild(old, newcomer); !strings.Contains(loss, "counters (1)") {
		t.Errorf("the loss is %q", loss)
	}
}

func TestThePlanNeedsEvidenceOrConsent(t *testing.T) {
	peer := func(name string, r repair.Relation) repair.Peer {
		return repair.Peer{Node: crdt.NodeID(name[0]), Name: name, Ready: true, Answered: true, Relation: r}
	}
	empty := repair.Relation{Behind: true, Loss: "bills"}
	copies := []repair.Peer{peer("b", empty), peer("c", empty)}
	whole := []repair.Peer{peer("b", empty), peer("c", repair.Relation{Ahead: true})}
	for _, c := range []struct {
		situation       repair.Situation
		donors, problem string
	}{
		{repair.Situation{Peers: copies}, "", ""},
		{repair.Situation{Peers: copies, Marked: repair.Requested}, "", "b lacks bills, and c lacks bills"},
		{repair.Situation{Peers: copies, Marked: repair.Damaged}, "", "accept-loss"},
		{repair.Situation{Peers: copies, AcceptsLoss: true, From: "c"}, "c", "loads"},
		{repair.Situation{Marked: repair.Damaged}, "", "restore a backup"},
		{repair.Situation{Peers: whole}, "c", "loads"},
		{repair.Situation{Peers: whole, Crowded: true}, "", "store.set-aside-*"},
	} {
		plan, donors := repair.Decide(c.situation), ""
		for _, d := range plan.Donors {
			donors += d.Name
		}
		if donors != c.donors || !strings.Contains(plan.Problem, c.problem) || (plan.Problem == "") != (c.problem == "") {
			t.Errorf("%+v gives %+v", c.situation, plan)
		}
	}
}
