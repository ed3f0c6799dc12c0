package bucket_test

import (
	"bytes"
	"errors"
	"testing"

	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
)

func TestARebuiltNodeKeepsExactlyItsRights(t *testing.T) {
	w := newStrictWorld(t, 2, daily(100))
	a, b := w.Nodes[0], w.Nodes[1]
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	w.tokens(b, "before", 30)
	w.Settle()
	last, err := b.Peers.BeginLastFlush(w.Now)
	must(errors.Join(err, b.Node.Store.Commit(last.Batch, true), b.Node.Store.InitSelf(storage.Self{Node: b.ID})))
	w.cut[a.ID], w.cut[b.ID] = true, true
	w.tokens(a, "meanwhile", 40)
	a.Flush()

	var snapshot bytes.Buffer
	b.Disk = storage.NewMemory()
	loaded, err := storage.New(b.Disk)
	must(errors.Join(err, a.Peers.WriteSnapshot(&snapshot), storage.Import(loaded, a.ID, &snapshot, nil)))
	if wentBack, err := replica.CarryOver(b.Node.Store, loaded); wentBack || err != nil {
		t.Fatalf("the store went back: %v, %v", wentBack, err)
	}
	b.Start()
	for agent, want := range map[string]int{"before": 20, "meanwhile": 50} {
		if got := w.admitAll(b, agent); got != want {
			t.Errorf("the node admits %d tokens for %s, want %d", got, agent, want)
		}
	}
}
