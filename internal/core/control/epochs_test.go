package control_test

import (
	"fmt"
	"testing"

	. "github.com/openclaw/clawd/test/replicatest"
)

// The cost of a deletion does not grow with the number of earlier ones.
func TestDeletionCostsTheSameAfterMany(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	const agents = 5_000
	deleted := func(i int) {
		if _, err := h.Buckets.Epochs.DeleteAgent(w.Now, "default", fmt.Sprint("agent", i)); err != nil {
			t.Fatal(err)
		}
	}
	deleted(0)
	first := h.Buckets.Epochs.Of("default", "agent0").Deleted
	for i := 1; i < agents; i++ {
		deleted(i)
	}
	h.Flush()
	if took := AllocatedBytes(func() { deleted(agents) }); took > 64<<10 {
		t.Errorf("one more deletion took %d KiB", took>>10)
	}
	if epoch := h.Buckets.Epochs.Of("default", "agent0").Deleted; epoch != first || epoch == 0 {
		t.Errorf("epoch %v of an agent deleted before, want %v", epoch, first)
	}
}
