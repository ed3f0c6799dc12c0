package replica_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/replica"
	. "github.com/openclaw/clawd/test/replicatest"
)

// Two nodes open a hold for one key. The caller has either of them, and ends it before or after the
// nodes have heard of each other. In the end, only the call counts, and no hold is open.
func TestACallWithTwoHoldsCostsOne(t *testing.T) {
	worlds := map[string]func(*testing.T) *World{
		"claims":       worldWithFullIndexes,
		"carried keys": func(t *testing.T) *World { return NewWorld(t, 3, PerHour(1000)) },
	}
	endings := map[string]func(*Host, hold.ID) (used int64, err error){
		"settlement": func(h *Host, id hold.ID) (int64, error) { return 30, settleAs(h, "bot", id, true) },
		"settlement without the agent": func(h *Host, id hold.ID) (int64, error) {
			_, _, err := h.Holds.Settle(h.World.Now, &hold.Settlement{Tenant: "default", ID: id, Used: 30 * Token, Final: true})
			return 30, err
		},
		"cancellation": func(h *Host, id hold.ID) (int64, error) {
			_, _, err := h.Holds.Cancel(h.World.Now, "default", id)
			return 0, err
		},
	}
	for keys, newWorld := range worlds {
		for ending, end := range endings {
			for variant := range 4 {
				opener, isHeardFirst := variant%2, variant >= 2
				t.Run(fmt.Sprintf("%s, %s of hold %d, heard first %v", keys, ending, opener, isHeardFirst), func(t *testing.T) {
					w := newWorld(t)
					ids := openTwice(w)
					at := w.Nodes[opener]
					if isHeardFirst {
						w.Agree()
						at = w.Nodes[2]
					}
					used, err := end(at, ids[opener])
					if err != nil {
						t.Fatal(err)
					}
					w.Agree()
					for i, h := range w.Nodes {
						if open := h.Holds.Count(w.Now, "default", "bot"); open != 0 || int64(net(h)) != used*Token {
							t.Errorf("node %d has %d open holds, and counts %d tokens instead of %d", i, open, net(h)/Token, used)
						}
					}
				})
			}
		}
	}
}

// worldWithFullIndexes has nodes whose holds can carry no further key, so each key gets a claim.
func worldWithFullIndexes(t *testing.T) *World {
	const most = 8
	w := tunedWorld(t, 3, func(o *replica.Options) { o.MaxEndedHolds = most })
	for i := range most {
		reserveOnce(w.Nodes[0], "filler", fmt.Sprint("clawd-retry:filler-", i))
	}
	w.Agree()
	return w
}

// openTwice opens a hold for the same key at the first two nodes, which do not hear of each other.
func openTwice(w *World) (ids [2]hold.ID) {
	for i := range ids {
		ids[i], _, _ = reserveOnce(w.Nodes[i], "bot", retryKey)
		w.Nodes[i].Flush()
		w.Pass(time.Second)
	}
	return ids
}

func TestRenewalsOfAReplacedDuplicateKeepTheOriginalOpen(t *testing.T) {
	w := tunedWorld(t, 3, func(*replica.Options) {})
	ids := openTwice(w)
	w.Agree()
	for range 30 { // The nodes forget the duplicate meanwhile.
		renewal := hold.Settlement{Tenant: "default", ID: ids[1], AsHeld: true, TTL: 2 * time.Minute}
		out, _, err := w.Nodes[2].Holds.Settle(w.Now, &renewal)
		if err != nil || out.Hold.ID != ids[1] {
			t.Fatalf("the renewal answers %+v, %v", out.Hold, err)
		}
		w.Agree()
		w.Pass(time.Minute)
		if _, err := w.Nodes[2].Collect(w.Now, 1000); err != nil {
			t.Fatal(err)
		}
	}
	if known, state := len(w.Nodes[2].Holds.Parts(ids[1])), stateOfHold(w.Nodes[0], ids[0]); known != 0 || state != hold.Open {
		t.Errorf("the original is %v, and the duplicate has %d parts", state, known)
	}
}

// The second node replaces the duplicate. The third one lags, and takes reports for the duplicate
// itself, or does not know it at all. The caller sends its reports to both.
func TestACallThatUsesBothHoldsCostsOne(t *testing.T) {
	type report struct {
		node    int
		used    int64
		isFinal bool
	}
	for name, reports := range map[string][]report{
		"two settlements":                    {{1, 30, true}, {2, 30, true}},
		"a report, and a lagging settlement": {{1, 10, false}, {2, 30, true}},
		"a lagging report, and a settlement": {{2, 10, false}, {1, 30, true}},
	} {
		for variant := range 4 {
			knowsDuplicate, restarts := variant%2 == 0, variant >= 2
			if !knowsDuplicate && reports[0].node == 2 {
				continue // Only a final settlement can do without its hold.
			}
			t.Run(fmt.Sprintf("%s, known %v, restarts %v", name, knowsDuplicate, restarts), func(t *testing.T) {
				w := NewWorld(t, 3, PerHour(1000))
				duplicate := openTwice(w)[1]
				if knowsDuplicate {
					w.Nodes[2].Pull(w.Nodes[1])
				}
				w.Nodes[1].Pull(w.Nodes[0])
				for _, r := range reports {
					var err error
					if at := w.Nodes[r.node]; r.isFinal {
						err = settleAs(at, "bot", duplicate, true)
					} else {
						_, _, err = at.Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: duplicate, Used: r.used * Token})
					}
					if err != nil {
						t.Fatal(err)
					}
				}
				expectOneCall(t, w, true)
				if restarts {
					for _, h := range w.Nodes {
						h.Crash()
					}
					expectOneCall(t, w, true)
				}
			})
		}
	}
}

func TestACallGoesOnWithTheOriginalAfterALaggingReport(t *testing.T) {
	w := NewWorld(t, 3, PerHour(1000))
	ids := openTwice(w)
	w.Nodes[2].Pull(w.Nodes[1])
	w.Nodes[1].Pull(w.Nodes[0])
	if _, _, err := w.Nodes[2].Holds.Settle(w.Now, &hold.Settlement{Tenant: "default", ID: ids[1], Used: 10 * Token}); err != nil {
		t.Fatal(err)
	}
	w.Agree()
	if state := stateOfHold(w.Nodes[0], ids[0]); state != hold.Open {
		t.Errorf("the original of a running call is %v", state)
	}
	if err := settleAs(w.Nodes[0], "bot", ids[1], true); err != nil {
		t.Fatal(err)
	}
	expectOneCall(t, w, true)
}
