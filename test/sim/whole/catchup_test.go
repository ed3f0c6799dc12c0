package whole

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

// load makes decisions for a number of agents in turn, until the test ends.
func (s *site) load(perSecond, agents int) {
	const batchesPerSecond = 20
	go func() {
		next := 0
		_ = task.Every(s.t.Context(), time.Second/batchesPerSecond, func() {
			checks := make([]string, perSecond/batchesPerSecond)
			for i := range checks {
				next = (next + 1) % agents
				checks[i] = fmt.Sprintf(`{"agent":"user-%08x","tokens":1}`, uint32(next)*2654435761)
			}
			s.call("POST /v1/consume", `{"checks":[`+strings.Join(checks, ",")+`]}`)
		})
	}()
}

// delays consumes on one node each second, and returns when the other node knew of each call.
func delays(from, to *site, duration time.Duration) []time.Duration {
	took := make([]time.Duration, duration/time.Second)
	paced(1, duration, func(i int) {
		// A sender waits for an acknowledgement once per second, so the calls sample all parts of a second.
		pass(time.Duration(i) * 300 * time.Millisecond % time.Second)
		began := time.Now()
		agent := fmt.Sprint("probe-", began.UnixNano())
		from.consume(agent, 1)
		for to.consumed(agent) == 0 && time.Since(began) < 30*time.Second {
			pass(max(50*time.Millisecond, time.Since(began)/10))
		}
		took[i] = time.Since(began).Round(10 * time.Millisecond)
	})
	return took
}

func median(list []time.Duration) time.Duration {
	return slices.Sorted(slices.Values(list))[len(list)/2]
}

func TestReplicationRecoversAfterACut(t *testing.T) {
	for _, names := range []string{"eu1-ap1", "eu1-ap1-us1"} {
		t.Run(names, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				w := newWorld(t, weakRate)
				sites := w.cluster(strings.Split(names, "-")...)
				eu, ap := sites[0], sites[1]
				eu.load(1000, 20_000)
				carried := w.Carried("eu", "ap")
				usual := median(delays(eu, ap, 20*time.Second))
				full := 100 * (w.Carried("eu", "ap") - carried) / (20 * weakRate)
				w.Isolate("ap")
				pass(8 * time.Second)
				w.Heal()
				after := delays(eu, ap, time.Minute)
				first := slices.IndexFunc(after, func(d time.Duration) bool { return d < 2*usual })
				t.Logf("the link is %d %% full, and the delay is %v; below twice that after %d s: %v", full, usual, first, after)
				// Lost packets delay single calls, also before the cut.
				if first < 0 || first > 30 || median(after[30:]) >= 2*usual {
					t.Error("the delay has not returned within 30 s")
				}
			})
		})
	}
}

func TestASlowLinkGetsFewerUpdates(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		sites := newWorld(t, weakRate/4).cluster("eu1", "ap1")
		sites[0].load(2000, 300) // four times what the link carries
		took := delays(sites[0], sites[1], 40*time.Second)
		t.Log(took)
		if late := median(took[20:]); late > 3*time.Second {
			t.Errorf("the delay is %v", late)
		}
	})
}

func TestALastingDelayDegradesBothNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		w := newWorld(t, weakRate/4)
		nodes := w.cluster("eu1", "ap1")
		eu, ap := nodes[0], nodes[1]
		eu.load(600, 20_000)
		within(t, 2*time.Minute, "the ready node names the delay", func() bool { return strings.Contains(eu.problem("delay"), "late at ap1") })
		within(t, 2*time.Minute, "the receiver says that it is behind", func() bool { return strings.Contains(ap.problem("delay"), "behind the changes of eu1") })
		w.Connect("eu", "ap", faults.Link{RoundTrip: 250 * time.Millisecond})
		within(t, 30*time.Second, "the status recovers", func() bool { return eu.problem("delay")+ap.problem("delay") == "" })
	})
}
