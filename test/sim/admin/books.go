package admin

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// books is what the administrators were told, in the order of time.
type books struct {
	subjects map[string]*subject // by the name under which their budgets count
	keys     []*key
	prices   []price
	calls    []call
}

// The fields of a team or a member.
const (
	fieldName   = "name"
	fieldParent = "parent"
	fieldBudget = "budget"
	fieldModels = "models"
)

// subject is a team or a member with its confirmed changes.
type subject struct {
	id      string
	isTeam  bool
	changes []*change
}

// change is one confirmed request.
type change struct {
	receipt
	creates, deletes bool
	sets             map[string]string // by field
	// restates reports that the node had the member in that team already.
	restates bool
	// unseen are the earlier changes of the subject that the node may have lacked.
	unseen []*change
}

// receipt is the place of a change on the disk of its node.
type receipt struct {
	at  int64
	run crdt.Origin
	seq uint64
}

// key is an API key for one agent.
type key struct {
	id, agent string
	budgeted  bool // when it was issued
	member    bool
	ended     bool
}

type price struct {
	receipt
	dollars int64 // for one request
}

// call is one entry of the ledger.
type call struct {
	at       int64
	member   *subject
	requests uint64
	// What the node had heard of: all moves of the member, all changes of its team, and all prices.
	knewMoves, knewTeam, knewPrices bool
}

// receiptOf returns the receipt of what a machine has flushed.
func (w *world) receiptOf(m *machine) receipt {
	tx := m.Node.Read()
	defer tx.End()
	return receipt{w.Now, m.Node.Run, m.Peers.Visible(tx)[m.Node.Run]}
}

// knows reports whether it is certain that a machine has a change.
func (w *world) knows(m *machine, r receipt) bool {
	tx := m.Node.Read()
	defer tx.End()
	return m.Peers.Reached(tx, r.run, r.seq)
}

// subject returns the books of a team or a member, which may be empty.
func (b *books) subject(id string) *subject {
	if b.subjects[id] == nil {
		b.subjects[id] = &subject{id: id}
	}
	return b.subjects[id]
}

func (c *change) moves() bool {
	_, setsParent := c.sets[fieldParent]
	return setsParent || c.deletes
}

// last returns the last change for which a function is true, or nil.
func (s *subject) last(is func(*change) bool) *change {
	for _, c := range slices.Backward(s.changes) {
		if is(c) {
			return c
		}
	}
	return nil
}

func (s *subject) lastDeletion() *change { return s.last(func(c *change) bool { return c.deletes }) }

func (s *subject) exists() bool {
	c := s.last(func(c *change) bool { return c.creates || c.deletes })
	return c != nil && c.creates
}

// value returns what a field must be in the end. It is not certain after a change that had not seen the last deletion: that one may
// or may not apply to the subject that was created next.
func (s *subject) value(field string) (value string, certain bool) {
	deletion := s.lastDeletion()
	sawDeletion := func(c *change) bool { return !slices.Contains(c.unseen, deletion) }
	set := s.last(func(c *change) bool {
		_, sets := c.sets[field]
		return sets
	})
	switch {
	case set != nil && (deletion == nil || set.at > deletion.at):
		return set.sets[field], set.creates || sawDeletion(set)
	case deletion == nil:
		return "", true
	}
	return "", s.last(func(c *change) bool { return c.creates && c.at > deletion.at && sawDeletion(c) }) != nil
}

// hadName reports whether a change has given the subject a name.
func (s *subject) hadName(name string) bool {
	return s.last(func(c *change) bool { return c.sets[fieldName] == name }) != nil
}

// teamAt returns the team into which the last move before a time has put a member. That is not certain if the move has raced with a
// removal, or if a node that had not seen the move has restated another team.
func (s *subject) teamAt(at int64) (id string, certain bool) {
	for _, c := range s.changes {
		racesRemoval := slices.ContainsFunc(c.unseen, func(o *change) bool { return o.deletes })
		if c.moves() && !c.deletes && (racesRemoval || c.restates && slices.ContainsFunc(c.unseen, (*change).moves)) {
			return "", false
		}
		if c.moves() && c.at < at {
			id = c.sets[fieldParent]
		}
	}
	return id, true
}
