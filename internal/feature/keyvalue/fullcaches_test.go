package keyvalue_test

import (
	"errors"
	"strconv"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	. "github.com/openclaw/clawd/test/replicatest"
)

func addNumbers(h *Host, set string, from, count int) error {
	members := make([]string, count)
	for i := range members {
		members[i] = strconv.Itoa(from + i)
	}
	_, err := h.KV.Update(h.World.Now, "default", func(t *keyvalue.Txn) error {
		_, err := t.Add(set, members, 0)
		return err
	})
	h.Flush()
	return err
}

func TestAFullSetStaysFullWhenTheCacheOfSizesOverflows(t *testing.T) {
	h := NewWorld(t, 1, PerHour(1)).Nodes[0]
	err := addNumbers(h, "full", 0, keyvalue.MaxMembers)
	for i := 0; i < 1<<14 && err == nil; i++ {
		err = addNumbers(h, strconv.Itoa(i), 0, 1)
	}
	if err != nil {
		t.Fatal(err)
	}
	if addNumbers(h, "full", keyvalue.MaxMembers, 1) == nil {
		t.Error("the full set takes a member")
	}
}

// One transaction removes the members of only two full sets.
func TestCollectionRemovesTheMembersThatADeletionLeaves(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1))
	h := w.Nodes[0]
	err := errors.Join(addNumbers(h, "a", 0, keyvalue.MaxMembers), addNumbers(h, "b", 0, keyvalue.MaxMembers), addNumbers(h, "c", 0, 5))
	_, errDelete := h.KV.Update(w.Now, "default", func(t *keyvalue.Txn) error {
		_, _, err := t.DeletePrefix("", 0)
		return err
	})
	h.Flush()
	_, errCollect := h.Collect(w.Now, 1)
	h.Flush()
	errScan := h.Node.Store.Heads(string(crdt.SpaceSet), "", func(name string, member crdt.Register) bool {
		if !member.Deleted {
			t.Errorf("%q stays", name)
		}
		return member.Deleted
	})
	if err := errors.Join(err, errDelete, errCollect, errScan); err != nil {
		t.Fatal(err)
	}
}
