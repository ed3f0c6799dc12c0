package replication_test

import (
	"fmt"
	"strings"
	"testing"

	. "github.com/openclaw/clawd/test/replicatest"
)

// The memory of a flush with long values is not kept for the next one.
func TestFlushKeepsNoMemoryOfLongValues(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	value := strings.Repeat("v", 1<<20)
	for i := range h.Peers.SpareBytes()>>20 + 1 {
		h.Put(fmt.Sprint(i), value)
	}
	h.Flush()
	if h.Peers.SpareBatch() != nil {
		t.Errorf("a batch of %d MiB is kept for the next flush", h.Peers.SpareBatch().Bytes()>>20)
	}
	h.Put("k", "v")
	h.Flush()
	if h.Peers.SpareBatch() == nil {
		t.Error("the batch of a small flush is not used again")
	}
}
