package replica

import (
	"fmt"
	"testing"

	"github.com/openclaw/clawd/crdt"
)

// The cost of a deletion does not grow with the number of earlier ones.
func TestDeletionCostsTheSameAfterMany(t *testing.T) {
	w := newWorld(t, 1, perHour(1000))
	h := w.nodes[0]
	const agents = 5_000
	deleted := func(i int) {
		if _, err := h.DeleteAgent(w.now, "default", fmt.Sprint("agent", i)); err != nil {
			t.Fatal(err)
		}
	}
	for i := range agents {
		h.registerChanged(w.now, crdt.RegisterKey{Space: crdt.SpaceAgent, Tenant: "default", Name: fmt.Sprint("agent", i)}.Encode(),
			crdt.Register{Version: crdt.HLC(i + 1)})
	}
	if took := allocatedBytes(func() { deleted(agents) }); took > 64<<10 {
		t.Errorf("one more deletion took %d KiB", took>>10)
	}
	if ctl := h.agentEpochs.of(agentName("default", "agent7")); ctl.epoch != 8 {
		t.Errorf("epoch %v of an agent deleted before, want 8", ctl.epoch)
	}
}
