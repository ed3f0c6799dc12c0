package mlrefill

import (
	"maps"
	"slices"
)

// Chapter is one ledger of a pool from the view of one node: its founders, and the grants of
// this node. Version orders the ledgers of a pool.
type Chapter struct {
	Version  uint64   `json:"version"`
	Founders []uint64 `json:"founders,omitempty"`
	// First reports that its creator knew of no earlier ledger.
	First bool             `json:"first,omitempty"`
	Given map[uint64]Grant `json:"given,omitempty"`
}

// Statement is everything that one node publishes about a pool. Only that node writes it; of
// two statements, the one with the greater Epoch is newer.
type Statement struct {
	Node      uint64  `json:"node"`
	Epoch     uint64  `json:"epoch"`
	Forecast  float64 `json:"forecast"`
	Deviation float64 `json:"deviation"`
	Protected float64 `json:"protected"`
	Offered   float64 `json:"offered"`
	Admitted  float64 `json:"admitted"`
	// Completed is the rate of completed requests that callers reported to this node.
	Completed float64 `json:"completed"`
	// Activity is what this node has seen since its last tick, a second. It is nil in
	// the stored statements of releases up to 0.7.0.
	Activity *Activity `json:"activity,omitempty"`
	// Capacity is Ĝ as estimated by this node, 0 without an estimate.
	Capacity float64 `json:"capacity"`
	// Chapters are the ledgers that may still be in use, in ascending order. A node announces
	// that it knows a new ledger by including it here.
	Chapters []Chapter `json:"chapters"`
	// Awaits lists the members that this node waits for before it first uses the pool. Nodes
	// that receive this also wait for them.
	Awaits []uint64 `json:"awaits,omitempty"`
	// Stopped reports that the node stops in order, and gets no further grants.
	Stopped bool `json:"stopped,omitempty"`
}

func (s *Statement) chapter(version uint64) *Chapter {
	for i := range s.Chapters {
		if s.Chapters[i].Version == version {
			return &s.Chapters[i]
		}
	}
	return nil
}

// maxChapters limits the number of open ledgers. When it is reached, a new ledger has to wait
// until an old one is closed; until then some capacity stays unused, which is safe.
const maxChapters = 16

// Ledger is Shares with changing members. When a founder is gone for good, its part is
// redistributed by a new ledger with a higher version. Nodes learn of it at different times, so
// during the transition each node uses the minimum of its parts in all open ledgers:
//
//	{1} ── learns of 2 ──► {1, 2}: min(held₁, held₂) ── all others announced 2 ──► {2}
//
// While any node may use ledger 1 alone, no node uses more than its part of ledger 1. After
// that, all use at most their part of ledger 2. So the sum of the parts in use never exceeds
// Whole, in whatever order nodes learn of ledgers. A node gives only while one ledger is open:
// then its announcement closes the earlier ledgers, and nothing is given away in two of them.
//
// Before the first ledger there is an implicit one in which no node holds anything. A new pool
// therefore stays closed until all members have announced the same ledger. Several nodes may
// begin a first ledger at once while each knows different members; for this reason nodes also
// wait for the members that others wait for. Only nodes that cannot reach each other at all can
// each open their own. A member that is unreachable and has never published a statement is not
// waited for; otherwise a dead member would keep new pools closed.
//
// The founders of a later ledger must be the founders of the previous one and all members its
// creator knows, except the nodes that are gone or excused; see [Ledger.IsExcused].
type Ledger struct {
	self         uint64
	epoch        uint64
	open         []openLedger         // ascending versions
	statements   map[uint64]Statement // latest of each peer
	gone         map[uint64]bool      // nodes that have left permanently
	members      []uint64             // members
	unreachable  []uint64             // members that cannot be reached
	stoppedPeers []uint64             // members that have stopped in order
	demand       Demand
	capacity     float64
	completed    float64
	stopped      bool
}

type openLedger struct {
	version uint64
	first   bool
	shares  *Shares
}

// NewLedger returns the ledger of a node that knows no ledger of the pool yet. It holds
// nothing.
func NewLedger(self uint64) *Ledger {
	return &Ledger{self: self, statements: make(map[uint64]Statement), gone: make(map[uint64]bool)}
}

// Adopt opens a newer ledger. It returns false if c is not newer, or if too many ledgers are
// open.
func (l *Ledger) Adopt(c Chapter) bool {
	if c.Version <= l.Version() || len(l.open) >= maxChapters {
		return false
	}
	if len(l.open) == 0 {
		l.begin(Chapter{})
	}
	l.begin(Chapter{Version: c.Version, Founders: c.Founders, First: c.First})
	l.closeOld()
	return true
}

func (l *Ledger) begin(c Chapter) {
	l.open = append(l.open, openLedger{version: c.Version, first: c.First, shares: l.replay(c)})
}

// replay returns the shares that follow from this node's grants in c, and from the peers' statements.
func (l *Ledger) replay(c Chapter) *Shares {
	shares := NewShares(l.self, c.Founders)
	maps.Copy(shares.own.Given, c.Given)
	for _, id := range slices.Sorted(maps.Keys(l.statements)) {
		if e, ok := entryOf(l.statements[id], c.Version); ok {
			shares.Observe(e)
		}
	}
	return shares
}

func entryOf(s Statement, version uint64) (Entry, bool) {
	c := s.chapter(version)
	if c == nil {
		return Entry{}, false
	}
	return Entry{
		Node: s.Node, Epoch: s.Epoch, Forecast: s.Forecast, Deviation: s.Deviation, Protected: s.Protected,
		Offered: s.Offered, Admitted: s.Admitted, Capacity: s.Capacity, Given: c.Given, Stopped: s.Stopped,
	}, true
}

// Version returns the version of the newest ledger, 0 without any.
func (l *Ledger) Version() uint64 {
	if len(l.open) == 0 {
		return 0
	}
	return l.open[len(l.open)-1].version
}

// Epoch returns the epoch of this node's last statement.
func (l *Ledger) Epoch() uint64 { return l.epoch }

// Restore continues from this node's own last statement, read from disk or returned by a peer.
// A statement that is not newer is ignored.
func (l *Ledger) Restore(s Statement) {
	if s.Node != l.self || s.Epoch <= l.epoch {
		return
	}
	l.epoch = s.Epoch
	newest := l.open
	l.open = nil
	for _, c := range s.Chapters {
		l.begin(c)
	}
	for _, v := range newest {
		if v.version > l.Version() {
			l.open = append(l.open, v)
		}
	}
	for _, v := range l.open {
		v.shares.own.Epoch = s.Epoch
	}
}

// Merge records a peer's statement. It returns the tokens (µtok) that came with its grants to
// this node in the newest ledger.
func (l *Ledger) Merge(s Statement) (tokens uint64) {
	if s.Node == l.self || s.Epoch <= l.statements[s.Node].Epoch {
		return 0
	}
	s.Chapters = slices.Clone(s.Chapters)
	l.statements[s.Node] = s
	for i, v := range l.open {
		e, ok := entryOf(s, v.version)
		if !ok {
			continue
		}
		if t := v.shares.Observe(e); i == len(l.open)-1 {
			tokens = t
		}
	}
	l.closeOld()
	return tokens
}

// SetGone adds nodes that have left permanently or were forgotten.
func (l *Ledger) SetGone(nodes []uint64) {
	for _, n := range nodes {
		l.gone[n] = true
	}
	l.closeOld()
}

// SetMembers sets the members known to this node, and those of them that it cannot reach.
func (l *Ledger) SetMembers(known, away []uint64) {
	l.members, l.unreachable = slices.Clone(known), slices.Clone(away)
	l.closeOld()
}

// SetStopped sets the members that have stopped in order.
func (l *Ledger) SetStopped(nodes []uint64) {
	l.stoppedPeers = slices.Clone(nodes)
	l.closeOld()
}

// IsExcused reports whether a member has stopped, and holds nothing in any ledger that it could use
// after its return. A new ledger need not wait for such a member.
func (l *Ledger) IsExcused(node uint64) bool {
	if !slices.Contains(l.stoppedPeers, node) {
		return false
	}
	usable := slices.Clone(l.statements[node].Chapters)
	for i := range l.open {
		if n := len(usable); n == 0 || l.open[i].version > usable[n-1].Version {
			usable = append(usable, l.open[i].chapter())
		}
	}
	return !slices.ContainsFunc(usable, func(c Chapter) bool { return l.sharesOf(c).held(node) > 0 })
}

// sharesOf returns what this node knows of a ledger, which need not be open here.
func (l *Ledger) sharesOf(c Chapter) *Shares {
	for _, v := range l.open {
		if v.version == c.Version {
			return v.shares
		}
	}
	return l.replay(Chapter{Version: c.Version, Founders: c.Founders})
}

// unopened reports whether this node has not used the pool yet.
func (l *Ledger) unopened() bool { return len(l.open) > 0 && l.open[0].version == 0 }

// awaits returns the members that must announce the first ledger before it is used.
func (l *Ledger) awaits() []uint64 {
	if !l.unopened() {
		return nil
	}
	return slices.DeleteFunc(slices.Clone(l.members), func(id uint64) bool { return slices.Contains(l.unreachable, id) })
}

// closeOld closes the ledgers before the newest, once every node that may use one of them has
// announced the newest.
func (l *Ledger) closeOld() {
	if len(l.open) < 2 {
		return
	}
	newest := &l.open[len(l.open)-1]
	for id := range l.holders() {
		s, known := l.statements[id]
		switch {
		case id == l.self || l.gone[id]:
		case !known && newest.first && l.unopened() && slices.Contains(l.unreachable, id):
		case s.chapter(newest.version) == nil && !l.IsExcused(id):
			return
		}
	}
	l.open = slices.Clone(l.open[len(l.open)-1:])
}

// holders returns all nodes that may hold a part in an open ledger.
func (l *Ledger) holders() map[uint64]bool {
	holders := make(map[uint64]bool)
	all := func(ids []uint64) {
		for _, id := range ids {
			holders[id] = true
		}
	}
	note := func(c *Chapter) {
		all(c.Founders)
		for id := range c.Given {
			holders[id] = true
		}
	}
	for _, v := range l.open {
		c := v.chapter()
		note(&c)
	}
	all(l.awaits())
	for id, s := range l.statements {
		holders[id] = true
		all(s.Awaits)
		for i := range s.Chapters {
			note(&s.Chapters[i])
		}
	}
	return holders
}

func (v *openLedger) chapter() Chapter {
	return Chapter{Version: v.version, Founders: v.shares.founders, First: v.first, Given: maps.Clone(v.shares.own.Given)}
}

// Held returns the part that this node may use, in units of Whole.
func (l *Ledger) Held() uint64 {
	if len(l.open) == 0 {
		return 0
	}
	held := uint64(Whole)
	for _, v := range l.open {
		held = min(held, v.shares.Held())
	}
	return held
}

// Part returns this node's part of a capacity; see Shares.Part.
func (l *Ledger) Part(capacity float64, minority bool, n int) float64 {
	return partOf(capacity, l.Held(), minority, n)
}

// Settled reports whether only one ledger is open.
func (l *Ledger) Settled() bool { return len(l.open) == 1 && l.open[0].version > 0 }

// NeedsSuccessor reports whether a node that is gone still holds a part in the newest ledger,
// so that a new one must begin.
func (l *Ledger) NeedsSuccessor() bool {
	if len(l.open) == 0 {
		return false
	}
	s := l.open[len(l.open)-1].shares
	for id := range l.gone {
		if s.held(id) > 0 {
			return true
		}
	}
	return false
}

// Publish records this node's demand and estimates, gives surplus units in the newest ledger to
// other nodes, and returns the statement to send, with the tokens that went with the grants;
// see Shares.Publish. capacity is the agreed capacity of the pool; own is this node's estimate,
// 0 without one.
func (l *Ledger) Publish(d Demand, capacity, own, completed float64, level int64) (s Statement, tokens uint64) {
	l.epoch++
	for _, x := range []*float64{&d.Forecast, &d.Deviation, &d.Protected, &d.Offered, &d.Admitted, &own, &completed} {
		if !isValid(*x) {
			*x = 0 // JSON cannot represent NaN or infinity
		}
	}
	l.demand = d
	l.capacity = own
	l.completed = completed
	for _, v := range l.open {
		v.shares.own.Epoch, v.shares.own.Stopped = l.epoch-1, l.stopped
		if _, t := v.shares.publish(d, capacity, level, l.Settled()); t > 0 {
			tokens = t
		}
	}
	return l.Statement(), tokens
}

// Stop asks the other nodes for no further grants, and divides this node's part among the recipients, if there are any. It returns the
// statement to send. After a restart, the node gets a part like a new member.
func (l *Ledger) Stop(recipients []uint64) Statement {
	l.stopped = true
	l.demand = Demand{}
	l.capacity = 0
	if l.Settled() {
		s := l.open[0].shares
		for i, id := range recipients {
			g := s.own.Given[id]
			g.Units += s.Held() / uint64(len(recipients)-i)
			s.own.Given[id] = g
		}
	}
	return l.Announce()
}

// Announce repeats the last statement with the ledgers that are open now. Other nodes wait for
// it to close theirs.
func (l *Ledger) Announce() Statement {
	l.epoch++
	for _, v := range l.open {
		v.shares.own.Epoch = l.epoch
	}
	return l.Statement()
}

// Statement returns the last published statement.
func (l *Ledger) Statement() Statement {
	s := Statement{
		Node: l.self, Epoch: l.epoch, Forecast: l.demand.Forecast, Deviation: l.demand.Deviation, Protected: l.demand.Protected,
		Offered: l.demand.Offered, Admitted: l.demand.Admitted, Completed: l.completed, Capacity: l.capacity, Awaits: l.awaits(),
		Stopped: l.stopped,
	}
	for i := range l.open {
		s.Chapters = append(s.Chapters, l.open[i].chapter())
	}
	return s
}

// Peers lists the statements of the other nodes in ascending order of node.
func (l *Ledger) Peers() []Statement {
	list := make([]Statement, 0, len(l.statements))
	for _, id := range slices.Sorted(maps.Keys(l.statements)) {
		if !l.gone[id] {
			list = append(list, l.statements[id])
		}
	}
	return list
}

// HasStatements reports whether any node, even one that is gone now, has published a statement.
// If so, a ledger exists, even if this node has not received its beginning.
func (l *Ledger) HasStatements() bool { return len(l.statements) > 0 }

// Valid reports whether a received statement has valid numbers and a valid list of ledgers.
func (s *Statement) Valid() bool {
	for _, x := range []float64{s.Forecast, s.Deviation, s.Protected, s.Offered, s.Admitted, s.Completed, s.Capacity} {
		if !isValid(x) {
			return false
		}
	}
	if s.Activity != nil && !s.Activity.Valid() {
		return false
	}
	if s.Node == 0 || len(s.Chapters) > maxChapters {
		return false
	}
	for i := range s.Chapters {
		c := &s.Chapters[i]
		if (c.Version == 0) != (len(c.Founders) == 0) || i > 0 && c.Version <= s.Chapters[i-1].Version {
			return false
		}
	}
	return true
}

// Founders returns the founders of the newest ledger.
func (l *Ledger) Founders() []uint64 {
	if len(l.open) == 0 {
		return nil
	}
	return slices.Clone(l.open[len(l.open)-1].shares.founders)
}
