package replica_test

import (
	"testing"
	"time"

	. "github.com/openclaw/clawd/test/replicatest"
)

func TestAnUnprovenJumpDeletesNothing(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	collect := func() {
		for range 4 {
			w.Pass(11 * time.Minute)
			h.Tick(w.Now)
			h.Flush()
			if _, err := h.Collect(w.Now, 1000); err != nil {
				t.Fatal(err)
			}
		}
		h.Flush()
	}
	event := w.Event("once")
	h.Bill(event)
	h.PutFor("lease", "mine", 5*time.Hour)
	h.Flush()
	want := h.Used()

	const twoYears = 730 * 24 * 3600
	w.Now.Wall += twoYears * 1000
	w.Now.Unproven = twoYears
	h.PutFor("brief", "gone", time.Minute)
	collect()
	w.Now.Wall -= twoYears * 1000
	w.Now.Unproven = 0

	h.Crash()
	if got := h.Used(); got != want {
		t.Errorf("the bill is %+v, want %+v", got, want)
	}
	h.Bill(event)
	if got := h.Used(); got != want {
		t.Errorf("after a repeated event, the bill is %+v, want %+v", got, want)
	}
	if lease, brief := h.Read("lease"), h.Read("brief"); lease != "mine" || brief == "gone" {
		t.Errorf("the values from before and after the jump are %q and %q", lease, brief)
	}
}
