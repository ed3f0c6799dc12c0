package bucket_test

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
	. "github.com/openclaw/clawd/test/replicatest"
)

// takeWithLimit asks for tokens under a limit in the request, which refills in so many seconds.
func takeWithLimit(h *Host, agent string, tokens, capacity, seconds int64) bool {
	h.World.T.Helper()
	return takeWithNamedLimit(h, agent, "calls", tokens, capacity, seconds)
}

func takeWithNamedLimit(h *Host, agent, limit string, tokens, capacity, seconds int64) bool {
	h.World.T.Helper()
	p := ratelimit.Policy{Name: limit, Capacity: capacity, RefillRate: ratelimit.Whole(capacity), IntervalSeconds: ratelimit.Whole(seconds)}
	var out bucket.Outcome
	if err := h.Buckets.Consume(h.World.Now, &ratelimit.Request{Tenant: "default", Agent: agent, Tokens: tokens * Token, Inline: sent(p)}, &out); err != nil {
		h.World.T.Fatal(err)
	}
	return out.Decision.Allowed
}

// idleFor lets the nodes exchange their pages and collect, once a minute.
func idleFor(w *World, minutes int) {
	w.T.Helper()
	for range minutes {
		w.Pass(time.Minute)
		w.Settle()
		for _, h := range w.Nodes {
			if _, err := h.Collect(w.Now, 1000); err != nil {
				w.T.Fatal(err)
			}
			h.Flush()
		}
	}
}

func TestANewAddressNeedsNoScanAndAStoredOneKeepsItsLevel(t *testing.T) {
	w := NewWorld(t, 1, PerHour(1000))
	h := w.Nodes[0]
	reads := h.CountReads(func(o *replica.Options) { o.ResidentCells = 1 })
	reads.Scans = 0
	for i := range 100 {
		takeWithLimit(h, fmt.Sprint("ip-", i), 10, 10, 86400)
	}
	if reads.Scans != 0 {
		t.Errorf("100 new addresses took %d scans", reads.Scans)
	}
	evict := func() {
		w.Pass(time.Minute)
		h.Flush()
	}
	for i, step := range []func(){evict, h.Crash, func() { idleFor(w, 1) }, func() { idleFor(w, 2) }} {
		step()
		if takeWithLimit(h, fmt.Sprint("ip-", i), 5, 12, 86400) {
			t.Errorf("after step %d, another limit gives the address a second quota", i)
		}
	}
}

func TestARequestCanHaveItsNameForgottenWithinMinutes(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	for _, h := range w.Nodes {
		takeWithLimit(h, "forget-idle:minute", 5, 10, 60)
		takeWithLimit(h, "forget-idle:day", 5, 10, 86400)
		takeWithLimit(h, "ordinary", 5, 10, 60)
	}
	idleFor(w, 20)
	for _, h := range w.Nodes {
		for name, want := range map[string]uint64{"forget-idle:minute": 0, "forget-idle:day": 10, "ordinary": 10} {
			if stored, _ := h.Buckets.HasAgent("default", name); stored != (want > 0) || h.Consumed(name) != want {
				t.Errorf("node %d: %s is stored: %t, with %d tokens; want %d", h.ID, name, stored, h.Consumed(name), want)
			}
		}
		if receipt, _, _ := h.Node.Store.Receipt(a.Node.Run); receipt.Dropped != 0 {
			t.Errorf("node %d would make a returning member rebuild its store: %+v", h.ID, receipt)
		}
	}
	takeWithLimit(a, "forget-idle:minute", 8, 10, 60)
	w.Settle()
	if got := b.Consumed("forget-idle:minute"); got != 8 {
		t.Errorf("the peer counts %d tokens of the returning address, want 8", got)
	}
}

func TestTheNameOfALimitHasItsBucketsForgottenOnceAllMembersAreUpgraded(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	expect := func(when string, want map[string]uint64) {
		t.Helper()
		for _, h := range w.Nodes {
			for agent, tokens := range want {
				if stored, _ := h.Buckets.HasAgent("default", agent); stored != (tokens > 0) || h.Consumed(agent) != tokens {
					t.Errorf("%s, node %d: %s is stored: %t, with %d tokens; want %d", when, h.ID, agent, stored, h.Consumed(agent), tokens)
				}
			}
		}
	}
	for _, h := range w.Nodes {
		h.Buckets.SetHasOlderMember(true)
		takeWithNamedLimit(h, "visitor", "forget-idle:minute", 5, 10, 60)
		takeWithNamedLimit(h, "limited for a day", "forget-idle:day", 5, 10, 86400)
		takeWithNamedLimit(h, "customer", "forget-idle:minute", 5, 10, 60)
		h.Take("customer", 1)
	}
	idleFor(w, 20)
	expect("beside an older member", map[string]uint64{"visitor": 10, "limited for a day": 10, "customer": 12})
	for _, h := range w.Nodes {
		h.Buckets.SetHasOlderMember(false)
	}
	idleFor(w, 20)
	expect("after the upgrade", map[string]uint64{"visitor": 0, "limited for a day": 10, "customer": 2})
}

// A node of 0.6.0 continues its row for a day.
func TestAResumedRowIsNotChargedAgain(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	takeWithLimit(a, "forget-idle:ip", 9, 10, 60)
	w.Settle()
	all := func(crdt.Origin, *crdt.Row) bool { return true }
	keys, err := b.Buckets.Cells.Keys(crdt.KindBucket, crdt.AgentPrefix("default", "forget-idle:ip"))
	w.Pass(time.Minute)
	if err := errors.Join(err, b.Buckets.Collector.DropRows(w.Now, crdt.KindBucket, keys[0], all, all)); err != nil {
		t.Fatal(err)
	}
	b.Flush()
	takeWithLimit(a, "forget-idle:ip", 1, 10, 60)
	w.Settle()
	if !takeWithLimit(b, "forget-idle:ip", 5, 10, 60) {
		t.Error("the tokens of the last minute deny a call")
	}
}
