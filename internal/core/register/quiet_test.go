package register_test

import (
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	. "github.com/openclaw/clawd/test/replicatest"
)

// An owner that answers Changed with a quiet write of the same register would otherwise recurse without end.
func TestAQuietWriteAfterAnotherOneDoesNotCallChanged(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1))
	h, calls := w.Nodes[0], 0
	h.Registers.Add(register.Space{ID: '9', Changed: func(commit.Tx, crdt.RegisterKey, crdt.Register) { calls++ }})
	tx := h.Node.Begin(w.Now)
	defer tx.End()
	for _, mode := range []register.Mode{0, register.Quiet} {
		if err := h.Registers.Put(tx, crdt.RegisterKey{Space: '9', Name: "a"}.Encode(), crdt.Register{}, mode); err != nil {
			t.Fatal(err)
		}
	}
	if calls != 1 {
		t.Errorf("Changed was called %d times, expected once", calls)
	}
}
