package hold

import (
	"iter"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// This file counts the open holds. A limit of concurrency bounds their number for one agent, or for
// a group, which is all agents below one policy. The table keeps the counts up to date, so that a
// decision need not visit all holds.
//
// The counts include the holds of other nodes. If A has opened 2 holds of an agent and knows of 3
// that B has opened, AgentOpen returns 5. A strict limit divides the number among the nodes, and so
// asks with AgentOpenedBy only for the holds of certain openers. AgentDelay and GroupDelay estimate
// when a denied caller should try again.

// group is the open holds of all agents below a policy that limits them together.
type group struct {
	holds   map[*Hold]struct{}
	openers map[crdt.NodeID]int
}

func (t *Table) joinGroups(h *Hold) {
	// ungrouped means that this node has just opened the hold, and found the agent in no group.
	// That saves only the first lookup: if the hold ends and opens again, the policy may have
	// changed.
	if t.GroupsOf == nil || h.ungrouped {
		h.ungrouped = false
		return
	}
	h.groups = t.GroupsOf(h.Tenant, h.Agent)
	for _, name := range h.groups {
		if t.groups[name].holds == nil {
			t.groups[name] = group{make(map[*Hold]struct{}), make(map[crdt.NodeID]int)}
		}
		t.groups[name].holds[h] = struct{}{}
		t.groups[name].openers[h.Opener]++
	}
}

func (t *Table) leaveGroups(h *Hold) {
	for _, name := range h.groups {
		g := t.groups[name]
		g.openers[h.Opener]--
		delete(g.holds, h)
		if len(g.holds) == 0 {
			delete(t.groups, name)
		}
	}
	h.groups = nil
}

// bucketSums describes the open holds of one bucket.
type bucketSums struct {
	held                 int64
	calls, unreserved    int64 // of those with Terms.IsOpenCall
	estimates, estimated int64 // of those with Hold.isEstimate
}

// LongestCall is the longest lifetime of a hold whose model call is running. A longer one is for a
// batch or a response in the background.
const LongestCall = time.Hour

// holdsEstimate reports whether a hold takes the guessed cost of a running model call. Only the opener
// knows Terms.IsOpenCall, so the other nodes go by the model and the lifetime.
func (h *Hold) holdsEstimate() bool {
	return h.IsOpenCall || h.Model != "" && h.expires()-h.ID.Opened() <= LongestCall.Milliseconds()
}

// maxUnreserved keeps the sum of a million holds within an int64. It is $8,796, or 8 million tokens.
const maxUnreserved = 1 << 43

// addHeld adds what an open hold takes of its buckets to their sums, or subtracts it.
func (t *Table) addHeld(h *Hold, sign int64) {
	// oneBucket is set if this node has opened the hold on the agent's own bucket, and on no other.
	// A decision about such an agent lists no states of limits, and so needs no sum.
	if h.oneBucket[0] != "" {
		return
	}
	add := func(bucket string, held, unreserved int64) {
		sums := t.held[bucket]
		sums.held += sign * held
		if h.IsOpenCall && held+unreserved > 0 {
			sums.calls += sign
			sums.unreserved += sign * min(unreserved, maxUnreserved)
		}
		if h.isEstimate && held > 0 {
			sums.estimates += sign
			sums.estimated += sign * held
		}
		if sums == (bucketSums{}) {
			delete(t.held, bucket)
		} else {
			t.held[bucket] = sums
		}
	}
	for _, bucket := range h.Buckets {
		add(bucket, h.Held.Tokens, h.Unreserved.Output)
	}
	for _, bucket := range h.MoneyBuckets {
		add(bucket, h.Held.Money, h.Unreserved.Money)
	}
	// A weighted bucket counts each class of tokens, such as input and output, with its own factor.
	for i := range h.Weighted {
		w := &h.Weighted[i]
		add(w.Bucket, w.Factors.Of(h.Held.split.value()), h.Unreserved.Amount(ratelimit.Tokens, &w.Factors))
	}
}

// HeldIn returns how much of a bucket the open holds take. It leaves out the holds that this node
// has opened on an agent's own bucket alone.
func (t *Table) HeldIn(bucket string) int64 { return t.held[bucket].held }

// CallsIn returns how many model calls this node has open under a bucket, and how much of the bucket
// they may use beyond their holds.
func (t *Table) CallsIn(bucket string) (calls, unreserved int64) {
	sums := t.held[bucket]
	return sums.calls, sums.unreserved
}

// EstimatesIn returns how many running model calls of all nodes have reserved a guess in a bucket, and
// how much they have reserved.
func (t *Table) EstimatesIn(bucket string) (calls, reserved int64) {
	sums := t.held[bucket]
	return sums.estimates, sums.estimated
}

// TenantOpen is the number of open holds of a tenant.
func (t *Table) TenantOpen(tenant string) int { return t.tenants[tenant] }

// AgentOpen is the number of open holds of an agent, which [Owner] names.
func (t *Table) AgentOpen(owner string) int {
	if a := t.agents[owner]; a != nil {
		return a.count
	}
	return 0
}

// AgentDelay is the time until an agent with open holds can probably open another one.
func (t *Table) AgentDelay(mono int64, owner string) time.Duration {
	a := t.agents[owner]
	if a == nil {
		return time.Millisecond
	}
	return t.delay.of(a.count, time.Duration(a.firstExpiry()-mono))
}

// GroupOpen is the number of open holds in a group.
func (t *Table) GroupOpen(name string) int { return len(t.groups[name].holds) }

// AgentOpenedBy is AgentOpen for the holds that some nodes have opened.
func (t *Table) AgentOpenedBy(owner string, counts func(crdt.NodeID) bool) (n int) {
	if a := t.agents[owner]; a != nil {
		for h := a.first; h != nil; h = h.next {
			if counts(h.Opener) {
				n++
			}
		}
	}
	return n
}

// GroupOpenedBy is AgentOpenedBy for a group.
func (t *Table) GroupOpenedBy(name string, counts func(crdt.NodeID) bool) (n int) {
	for opener, open := range t.groups[name].openers {
		if counts(opener) {
			n += open
		}
	}
	return n
}

// OpenedHere yields the open holds that this node has opened.
func (t *Table) OpenedHere() iter.Seq[*Hold] {
	return func(yield func(*Hold) bool) {
		for _, h := range t.open {
			if h.Opener == t.Node && !yield(h) {
				return
			}
		}
	}
}

// GroupDelay is AgentDelay for a group.
func (t *Table) GroupDelay(mono int64, name string) time.Duration {
	g := t.groups[name]
	return t.delay.of(len(g.holds), time.Duration(g.firstExpiry()-mono))
}

// examined is the number of holds among which firstExpiry looks for the earliest expiry.
const examined = 64

// firstExpiry is an upper bound of when the next hold of the agent expires. Holds that were opened
// first mostly expire first, so a few of them are enough.
func (a *agentHolds) firstExpiry() int64 {
	h := a.first
	at := h.due
	for n := 0; h != nil && n < examined; n++ {
		at = min(at, h.due)
		h = h.next
	}
	return at
}

func (g group) firstExpiry() (at int64) {
	n := 0
	for h := range g.holds {
		if at == 0 || h.due < at {
			at = h.due
		}
		if n++; n == examined {
			break
		}
	}
	return at
}
