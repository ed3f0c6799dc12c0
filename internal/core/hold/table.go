package hold

import (
	"cmp"
	"container/heap"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// This file has the table in which a node keeps its holds. A hold takes an amount from an agent's
// limits before the cost of a call is known, and the settlement corrects that to the used amount.
// Suppose that A opens a hold of 100 tokens, and B settles it with 60. Each node must then stop
// counting the hold as open, and must remember it for a while, so that a repeated settlement does
// not refund the 40 again.
//
// The invariant is that the parts of a hold end up booking its target charge exactly once. If B and
// C both settle the hold before they hear of each other, the parts have booked 100 − 40 − 40 = 20.
// updateState finds that this differs from 60, and lists the hold in t.corrections. One node then
// books the missing 40; see Correct.
//
// Open adds a hold, and Get finds one. After a change, updateState moves the hold between the open
// and the ended ones. archiveEnded packs ended holds into the archive, which needs less memory.
//
// These details matter below:
//
//   - In the example, the target charge is 60. A correction books its difference from the booked
//     amounts.
//   - A hold has ended when it is settled, cancelled or expired. Its due is when it expires. An
//     expired hold opens again if a part arrives that has extended it.
//   - Beyond MaxEnded, the table evicts the oldest holds that were settled or cancelled, and keeps
//     one bit for each, so that they never open again; see eviction.go.
//   - Marks are bits in the ID of a hold that say how it was opened; see id.go.
//   - A lapsed hold has expired without a settlement. The table remembers it apart from the others,
//     so that a very late report of usage can replace the held amount; see lapsed.go.

// Config is what a Table needs to know of its node.
type Config struct {
	Node  crdt.NodeID
	Run   crdt.Origin
	Times Times
	// Started is when the process began, in unix ms.
	Started int64
	// Max bounds the open holds.
	Max int
	// MaxEnded bounds the ended holds whose details are remembered. Default Max.
	MaxEnded int
	// GroupsOf returns the groups in which an open hold of an agent counts: one for each policy
	// that limits the open holds of all its agents together.
	GroupsOf func(tenant, agent string) []string
	// LimitsPlaces reports whether an agent has a strict limit of concurrency.
	LimitsPlaces func(tenant, agent string) bool
	// OnExpiry gets each hold that this node has opened, when it expires without a settlement. It
	// may be nil.
	OnExpiry func(tenant string, v *View)
	// HasAllParts states that no other node can have a part of the holds on this node's disk. It
	// matters only while they are loaded.
	HasAllParts bool
}

// Table has the holds that one node knows: all open ones, and those that ended lately.
type Table struct {
	Config

	byID    map[ID]*Hold // all but the archived ones
	archive archive

	open    expiryHeap
	agents  map[string]*agentHolds // with open holds, by Owner
	tenants map[string]int         // number of open holds
	groups  map[string]group
	held    map[string]bucketSums
	delay   retryDelay

	ended      endedHeap
	endedCount int
	evicted    map[evictedKey]*evictedPage
	moved      map[ID]bool  // see Moved
	lapsed     map[ID]*Hold // see keepLapsed
	expiries   map[ID]*Hold // see noteExpiry

	retries retryIndex
	pairs   pairList

	contested map[ID]bool // see contested.go
	earlier   []Earlier   // see earlier.go

	dirty       []*Hold
	corrections []*Hold // the holds whose booked amounts differ from the target charge
	archivable  []*Hold // ended holds that the next flush may archive

	lastNumber   uint32           // of the last hold opened here
	lastSegment  uint64           // number of the last segment written
	segmentSpace []byte           // in which the next segment is encoded
	usage        map[string]int64 // see addUsage
	charges      []Charge         // see TakeCharges
	returns      []Return         // see TakeReturns
	loaded       bool             // the holds of earlier runs are known, and their usage was counted by those
	changed      chan struct{}    // closed and replaced when parts arrive from peers

	postponedUntil int64 // see Postpone
	isPostponed    func(bucket string) bool

	forgotten      int64 // unix ms: holds that expired up to here are forgotten
	savedForgotten int64 // the value of forgotten that was last written to the disk

	stats Stats
}

// Stats are the figures of a Table. All but the first three count since the start of the process.
type Stats struct {
	Open, Ended, Archived      int // known now; ended holds include archived ones
	Opened, Settled, Cancelled uint64
	Overrun                    uint64 // µtok that settlements charged beyond the held amounts
	Conflicts                  uint64 // holds that two nodes ended in different ways
	Corrected, Evicted         uint64
}

// agentHolds are the open holds of one agent.
type agentHolds struct {
	owner       string
	count       int
	first, last *Hold // in the order in which this node learnt of them
}

// NewTable returns an empty table. FinishLoading must be called after the segments on disk were
// merged.
func NewTable(c Config) Table {
	c.MaxEnded = cmp.Or(c.MaxEnded, c.Max)
	return Table{
		evicted: make(map[evictedKey]*evictedPage), moved: make(map[ID]bool), lapsed: make(map[ID]*Hold),
		expiries: make(map[ID]*Hold), contested: make(map[ID]bool),
		Config: c, byID: make(map[ID]*Hold), agents: make(map[string]*agentHolds), groups: make(map[string]group),
		tenants: make(map[string]int), held: make(map[string]bucketSums), changed: make(chan struct{}),
	}
}

// Stats returns the present figures.
func (t *Table) Stats() Stats {
	s := t.stats
	s.Open = len(t.open)
	s.Ended = t.endedCount
	s.Archived = t.archive.count
	return s
}

// Full reports whether the table has as many open holds as it may, or far too many that it cannot
// evict: expired holds can still be settled.
func (t *Table) Full() bool { return len(t.open) >= t.Max || t.endedCount >= 2*t.MaxEnded }

// ShareUsed reports whether a tenant has more than nine times as many open holds as the table
// still has room for. One tenant thus leaves about a tenth of the table to the others.
func (t *Table) ShareUsed(tenant string) bool { return t.tenants[tenant] > 9*(t.Max-len(t.open)) }

// Changed returns a channel that is closed when parts arrive from peers.
func (t *Table) Changed() <-chan struct{} { return t.changed }

// Get returns a hold of a tenant, or nil. It also returns nil until the part of the opener has
// arrived, because only that part has booked the held amount.
func (t *Table) Get(now crdt.Instant, tenant string, id ID) *Hold {
	t.Expire(now.Mono)
	if h := t.find(id); h != nil && h.Tenant == tenant && h.part(h.Opener) != nil {
		return h
	}
	return nil
}

// Parts returns the parts of a hold that are known here.
func (t *Table) Parts(id ID) []Part {
	if h := t.find(id); h != nil {
		return h.Parts
	}
	return nil
}

// find returns a hold, or some parts of it, for reading or writing. It moves an archived hold back
// into t.byID.
func (t *Table) find(id ID) *Hold {
	if h := t.byID[id]; h != nil {
		return h
	}
	h := t.archive.take(id)
	if h != nil {
		// h.charged is what this node's rights to strict limits have paid for the hold, and
		// trackCharges charges or returns each later difference from it. The archive does not keep
		// it, but has only ended holds that need no correction. So it is the target charge after
		// the expiry, which the time math.MaxInt64 selects. If a hold of 100 has expired and counts
		// in full, a late settlement with 60 then returns 40.
		h.charged, h.tracked = h.targetCharge(math.MaxInt64), true
		t.byID[id] = h
		t.noteArchivable(h)
	}
	return h
}

// Has reports whether anything is known of a hold.
func (t *Table) Has(id ID) bool { return t.byID[id] != nil || t.archive.has(id) }

// Open adds a hold of this node, whose amount was just taken. Without Terms.Buckets it was taken
// from the given bucket, the agent's own. If ungrouped is set, the hold does not count for any
// group.
func (t *Table) Open(now crdt.Instant, terms Terms, bucket string, ttl time.Duration, ungrouped bool) *Hold {
	t.lastNumber++
	ttl = min(max(ttl, MinTTL), MaxTTL)
	h := &Hold{
		ID:        NewID(now.Wall, t.Run, t.lastNumber&numberMask|uint32(terms.Marks)),
		Terms:     terms,
		onePart:   [1]Part{{Node: t.Node, Version: 1, Expires: now.Wall + ttl.Milliseconds(), Booked: terms.Held}},
		due:       now.Mono + ttl.Nanoseconds(),
		arrived:   now.Mono,
		ungrouped: ungrouped,
		charged:   terms.Held, tracked: true,
	}
	h.ID[0] |= compactBit
	// The marks have moved into the ID.
	h.Opener, h.Marks = t.Node, 0
	h.Parts = h.onePart[:]
	if len(h.Buckets) == 0 {
		h.oneBucket[0] = bucket
		h.Buckets = h.oneBucket[:]
	}
	t.byID[h.ID] = h
	t.begin(h)
	t.markDirty(h)
	t.keepPlace(now.Mono, h)
	// The metrics of usage follow the rows, which now contain the held amount. Nothing is used yet,
	// so the negative amount cancels that until the usage is reported; see usage.go.
	t.addUsage(h, -h.Held.Tokens)
	t.stats.Opened++
	return h
}

// OfAgent returns the open holds of an agent with IDs after the given one, in the order of their
// IDs.
func (t *Table) OfAgent(now crdt.Instant, tenant, agent string, after ID) (list []View) {
	t.Expire(now.Mono)
	if a := t.agents[Owner(tenant, agent)]; a != nil {
		for h := a.first; h != nil; h = h.next {
			if string(h.ID[:]) > string(after[:]) {
				list = append(list, h.View(now.Mono))
			}
		}
	}
	slices.SortFunc(list, func(a, b View) int { return strings.Compare(string(a.ID[:]), string(b.ID[:])) })
	return list
}

// begin adds a hold to the open ones.
func (t *Table) begin(h *Hold) {
	owner := h.owner()
	a := t.agents[owner]
	if a == nil {
		a = &agentHolds{owner: owner}
		t.agents[owner] = a
	}
	h.agent = a
	h.ended = false
	h.at = h.due
	h.prev, h.next = a.last, nil
	if a.last != nil {
		a.last.next = h
	} else {
		a.first = h
	}
	a.last = h
	a.count++
	t.tenants[h.Tenant]++
	t.joinGroups(h)
	h.isEstimate = h.holdsEstimate()
	t.addHeld(h, 1)
	heap.Push(&t.open, h)
}

// end removes a hold from the open ones. It may be forgotten at the given time.
func (t *Table) end(h *Hold, forgetAt int64) {
	heap.Remove(&t.open, h.pos)
	a := h.agent
	if h.prev != nil {
		h.prev.next = h.next
	} else {
		a.first = h.next
	}
	if h.next != nil {
		h.next.prev = h.prev
	} else {
		a.last = h.prev
	}
	h.prev = nil
	h.next = nil
	h.agent = nil
	t.leaveGroups(h)
	t.addHeld(h, -1)
	if t.tenants[h.Tenant]--; t.tenants[h.Tenant] == 0 {
		delete(t.tenants, h.Tenant)
	}
	if a.count--; a.count == 0 {
		delete(t.agents, a.owner)
	}
	h.ended = true
	t.endedCount++
	t.forgetFrom(h, forgetAt)
}

// update follows a change of a hold.
func (t *Table) update(now crdt.Instant, h *Hold) {
	open := !h.ended
	t.updateState(now.Mono, h)
	// The hold was just settled or cancelled, so its age shows how long calls take. The age of an
	// expired hold does not.
	if open && h.ended && h.State(now.Mono) != Expired {
		t.delay.observe(time.Duration(now.Wall-h.ID.Opened()) * time.Millisecond)
	}
	t.forgetExcess(now.Mono)
}

// updateState moves a hold to the open or to the ended ones, as its state requires, and notes
// whether it needs a correction. Parts of other nodes may arrive before that of the opener, or
// after the hold was forgotten.
func (t *Table) updateState(mono int64, h *Hold) {
	open, hadEnded := h.State(mono) == Open, h.ended
	// h.ended says where the table lists the hold, and open says where it belongs. h.at is the time
	// under which it is listed: its expiry, or the time from which an ended hold may be forgotten.
	switch {
	case open && h.ended:
		t.endedCount--
		t.begin(h)
	case open && h.at != h.due:
		h.at = h.due
		heap.Fix(&t.open, h.pos)
	case !open && !h.ended:
		t.end(h, t.mayForgetAt(h))
	case !open && t.mayForgetAt(h) > h.at: // an extension that has expired, too
		t.forgetFrom(h, t.mayForgetAt(h))
	}
	// Only the opener's part has booked the held amount. With B's part alone, the hold would seem
	// to have booked −40 instead of 60, and a correction would charge the 100 a second time.
	// inCorrection keeps a hold from being listed twice.
	if h.uncorrected = h.part(h.Opener) != nil && h.targetCharge(mono) != h.booked(); h.uncorrected && !h.inCorrection {
		h.inCorrection = true
		t.corrections = append(t.corrections, h)
	}
	if h.ended {
		t.noteArchivable(h)
	}
	// A strict limit is paid from the rights of one node, usually the opener. On that node,
	// trackCharges notes the change for the rights: 40 return in the example, however many nodes
	// have settled the hold.
	t.trackCharges(mono, h)
	t.keepLapsed(mono, h)
	t.noteExpiry(mono, h, hadEnded)
	if h.isContested() {
		t.contested[h.ID] = true
	}
}

// markDirty notes that the own part changed.
func (t *Table) markDirty(h *Hold) {
	if !h.dirty {
		h.dirty = true
		t.dirty = append(t.dirty, h)
	}
}

// Dirty reports whether WriteSegments has something to write.
func (t *Table) Dirty() bool { return len(t.dirty) > 0 }

// noteArchivable notes a hold that the next flush may archive.
func (t *Table) noteArchivable(h *Hold) {
	if !h.mayArchive {
		h.mayArchive = true
		t.archivable = append(t.archivable, h)
	}
}

// archiveEnded archives the ended holds that need no flush and no correction. The others are noted
// again later. t.dirty and t.corrections point to the Hold itself, and find would unpack a second
// copy, so a hold must stay while either lists it.
//
// A hold that is no longer in t.byID was dropped after it was noted, and must not come back. The
// archive finds a hold by its run and number, so hasRoom is false if it has another hold with the
// same ones.
func (t *Table) archiveEnded() {
	for i, h := range t.archivable {
		h.mayArchive, t.archivable[i] = false, nil
		if h.ended && !h.dirty && !h.uncorrected && !h.inCorrection && t.byID[h.ID] == h && t.archive.hasRoom(h.ID) {
			delete(t.byID, h.ID)
			t.archive.put(h)
		}
	}
	t.archivable = t.archivable[:0]
}
