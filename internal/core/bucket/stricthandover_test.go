package bucket_test

import (
	"math"
	"slices"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// stopInOrder ends a process as SIGTERM does, and lets the others follow.
func (w *strictWorld) stopInOrder(h *Host) { w.stop(h, false) }

// leaveForGood is stopInOrder for clawd members leave, which also hands over to the last node.
func (w *strictWorld) leaveForGood(h *Host) { w.stop(h, true) }

func (w *strictWorld) stop(h *Host, permanent bool) {
	w.T.Helper()
	if _, err := h.Rights.Stop(w.Now, permanent); err != nil {
		w.T.Fatal(err)
	}
	w.tickRights()
	h.Replica = nil
	w.tickRights()
}

func (w *strictWorld) tickRights() {
	w.T.Helper()
	running := slices.DeleteFunc(slices.Clone(w.Nodes), func(h *Host) bool { return h.Replica == nil })
	for range 5 {
		for _, h := range running {
			for _, from := range running {
				if from != h {
					h.Pull(from)
				}
			}
			h.SeePeers()
			if _, err := h.Rights.Tick(w.Now); err != nil {
				w.T.Fatal(err)
			}
			h.Flush()
		}
	}
}

func (w *strictWorld) admitAll(h *Host, agent string) (admitted int) {
	for admitted < 1000 && w.tokens(h, agent, 1) {
		admitted++
	}
	return admitted
}

func TestStoppedNodesHandOverTheirBudgets(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	w.tickRights()
	w.tokens(w.Nodes[0], "used", 40)
	w.stopInOrder(w.Nodes[0])
	w.leaveForGood(w.Nodes[1])
	for agent, want := range map[string]int{"used": 50, "new": 90} {
		if got := w.admitAll(w.Nodes[2], agent); got != want {
			t.Errorf("the last node admits %d tokens of agent %s, expected %d", got, agent, want)
		}
	}
	w.Nodes[0].Crash() // starts it
	w.cut[w.Nodes[0].ID] = true
	if got := w.admitAll(w.Nodes[0], "used") + w.admitAll(w.Nodes[0], "new"); got != 0 {
		t.Errorf("a node that returns admits %d tokens that it had handed over", got)
	}
}

func TestTheLastOfThreeNodesInheritsOnlyAfterTheClusterHasShrunk(t *testing.T) {
	for pause, want := range map[time.Duration]int{time.Minute: 45, 61 * time.Minute: 90} {
		w := newStrictWorld(t, 3, daily(90))
		w.scaleIn(w.Nodes[0])
		w.Pass(pause)
		w.tickRights()
		w.stopInOrder(w.Nodes[1])
		if got := w.admitAll(w.Nodes[2], "a"); got != want {
			t.Errorf("with %v between the stops, the last node admits %d tokens, expected %d", pause, got, want)
		}
		if _, part := w.Nodes[2].Buckets.Shares().Largest(w.Now.Wall); math.Round(90*part) != float64(want) {
			t.Errorf("with %v between the stops, the status would report the part %v", pause, part)
		}
	}
}

func TestRestartKeepsTheRefillOfTheTimeInWhichTheNodeRan(t *testing.T) {
	w := newStrictWorld(t, 1, strictPerMinute(60))
	h := w.Nodes[0]
	w.tokens(h, "a", 60)
	h.Flush()
	for range 2 {
		w.Pass(20 * time.Second)
		w.stopInOrder(h)
		w.Pass(time.Hour)
		h.Crash() // starts it
		w.tickRights()
	}
	if got := w.admitAll(h, "a"); got < 39 || got > 41 {
		t.Errorf("the node admits %d tokens after it has run for 40 s, expected 40", got)
	}
}

func TestDenialNamesTheForgottenNodeThatHadTheRest(t *testing.T) {
	w := newStrictWorld(t, 3, daily(90))
	h, lost := w.Nodes[0], w.Nodes[2]
	lost.Replica = nil
	if _, err := h.Peers.Forget(w.Now, lost.ID); err != nil {
		t.Fatal(err)
	}
	w.tickRights()
	got := w.admitAll(h, "a")
	l := w.consume(h, ratelimit.Request{Agent: "a", Tokens: Token}).Limits[0]
	if got != 60 || len(l.Elsewhere) != 1 || l.Elsewhere[0].Node != uint64(lost.ID) || !l.Elsewhere[0].Forgotten || l.RetryAfter != l.Reset {
		t.Errorf("after %d tokens, the denial is %+v", got, l)
	}
}

func TestAnswersOfASlowPeerLoseNoTokens(t *testing.T) {
	endings := map[string]func(*strictWorld, *escrow.Transfer, rights.Answer){
		"the answer comes late": func(w *strictWorld, g *escrow.Transfer, answer rights.Answer) {
			h, far := w.Nodes[0], w.Nodes[1]
			late := g.ExpectLate()
			h.Buckets.EndTransfer(w.Now, g, []escrow.Result{{Node: far.ID, Silent: true}})
			h.Buckets.EndTransfer(w.Now, late, []escrow.Result{{Node: far.ID, Answer: answer}})
		},
		"the peer answers the first round, and misses the second": func(w *strictWorld, g *escrow.Transfer, answer rights.Answer) {
			answer.Left = 0 // as Collect notes for a silent peer
			w.Nodes[0].Buckets.EndTransfer(w.Now, g, []escrow.Result{{Node: w.Nodes[1].ID, Silent: true, Answer: answer}})
		},
	}
	for name, end := range endings {
		t.Run(name, func(t *testing.T) {
			w := newStrictWorld(t, 2, strictPerMinute(60))
			h, far := w.Nodes[0], w.Nodes[1]
			w.tokens(h, "a", 29) // only a small call asks ahead
			for again := true; again; h.Flush() {
				var out bucket.Outcome
				if err := h.Buckets.Consume(w.Now, &ratelimit.Request{Tenant: "default", Agent: "a", Tokens: Token}, &out); err != nil {
					t.Fatal(err)
				}
				again = out.Again
			}
			g := h.Buckets.Requests.Transfers()[0]
			answer, _, err := far.Buckets.GiveRights(w.Now, h.ID, &rights.Ask{Bucket: []byte(g.Bucket), Need: g.Room})
			if err != nil || answer.Given == 0 {
				t.Fatalf("the other node answers %+v, %v", answer, err)
			}
			end(w, g, answer)
			w.cut[h.ID] = true
			if got := w.admitAll(h, "a") + w.admitAll(far, "a"); got != 30 {
				t.Errorf("the nodes admit %d further tokens, expected 30", got)
			}
		})
	}
}
