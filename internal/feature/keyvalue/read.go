package keyvalue

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
)

// A counter or a set is stored in parts, and a read must return a state that has existed:
//
//   - It sees all or nothing of a transaction, and of a peer's page; see edits.
//   - A counter begins to exist when a session with one of its rows has ended, because the
//     register with its expiry may come in a later page. That session has the register, whichever
//     peer sends it; see Txn.precedeFirstRow.
//   - A reference whose rows come in a later page stands for the first number of its counter.

// Get reads a key.
func (s *Store) Get(now crdt.Instant, tenant, key string) (Entry, error) {
	e, found, err := s.Read(now, tenant, key, nil)
	if err == nil && !found {
		err = notFound(key)
	}
	return e, err
}

// Read reads a key, with the members of a set. It adds what it has seen to p, unless that is nil.
func (s *Store) Read(now crdt.Instant, tenant, key string, p *Position) (e Entry, found bool, err error) {
	r := reading{now: now, key: Key(tenant, key), position: p, withMembers: true}
	err = s.read(&r)
	return r.entry, r.found, err
}

// ReadHead is Read without a large value, and without the members of a set.
func (s *Store) ReadHead(now crdt.Instant, tenant, key string, p *Position) (e Entry, found bool, err error) {
	r := reading{now: now, key: Key(tenant, key), position: p, headOnly: true}
	err = s.read(&r)
	return r.entry, r.found, err
}

// reading is one read of a key.
type reading struct {
	now         crdt.Instant
	key         crdt.RegisterKey
	position    *Position // may be nil
	withMembers bool
	headOnly    bool // a large value is not needed

	locked bool
	tx     commit.Tx // if locked

	name string // of the register
	seen register.Seen
	keyState
}

// keyState is what a key is at one instant.
type keyState struct {
	entry   Entry
	found   bool
	ownRow  bool  // this process has counted under the key
	refusal error // why this node cannot count under the key now
}

// errNeedsLock ends an attempt to read without the state lock.
var errNeedsLock = errors.New("the read needs the state lock")

// read fills in the result of r.
func (s *Store) read(r *reading) error {
	r.name = r.key.Encode()
	edit := s.edits.numberOf(r.key.Name)
	if before := edit.Load(); before%2 == 0 {
		if err := s.readParts(r); edit.Load() == before && !errors.Is(err, errNeedsLock) {
			return err
		}
	}
	r.tx = s.node.Begin(r.now)
	defer r.tx.End()
	r.locked = true
	r.keyState = keyState{}
	return s.readParts(r)
}

func (s *Store) readParts(r *reading) (err error) {
	if r.headOnly {
		r.seen, err = s.regs.SeeHead(r.name)
	} else {
		r.seen, err = s.regs.See(r.name)
	}
	if err != nil {
		return err
	}
	reg := &r.seen.Register
	r.position.noteRegister(reg)
	switch {
	case IsValue(reg, r.now.Wall):
		r.entry = EntryOf(r.key.Name, *reg)
	case isSet(reg, r.now.Wall):
		r.entry = Entry{Key: r.key.Name, Set: true, ExpiresAt: reg.ExpiresAt}
		if r.withMembers {
			err = s.readSet(r.key.Tenant, r.key.Name, OldestEpoch(reg), r.position).fill(&r.entry)
		}
	default:
		if err = s.counter(r); err == nil && r.position != nil && s.mayAwaitMoves(r.now, reg) {
			err = s.addUnmoved(r)
		}
		return err
	}
	r.found = true
	return err
}

// counter reads a key that is neither a value nor a set.
func (s *Store) counter(r *reading) error {
	key, reg := r.key.Name, &r.seen.Register
	epoch := EpochOf(reg, r.now.Wall)
	cell := counterKey(r.key.Tenant, key, epoch)
	r.entry = Entry{Key: key}
	if !s.counters.mayHave(key) {
		r.refusal = s.buckets.Counters.RoomFor(cell)
		return s.readFirstNumber(r)
	}
	var arriving crdt.Total
	isKnown := reg.Visible(r.now.Wall)
	tally, err := s.buckets.Counters.Tally(cell, func(run crdt.Origin, row crdt.Row) {
		r.position.noteRow(run, row)
		r.ownRow = r.ownRow || run == s.node.Run
		isKnown = isKnown || r.ownRow || s.hasArrived(r, run, row.Birth)
		if !isKnown {
			arriving = addRow(arriving, &row)
		}
	})
	r.refusal = tally.Refusal
	r.ownRow = r.ownRow || tally.Unsaved
	isArriving := !isKnown && arriving == tally.Total && arriving != crdt.Total{}
	switch {
	case err != nil:
		return err
	case !tally.Found:
		return s.readFirstNumber(r)
	case isArriving && !r.locked:
		return errNeedsLock
	case isArriving:
		return nil
	}
	if r.position != nil && tally.Unsaved {
		r.position.unsaved = true
	}
	n, exact := tally.Total.Int64()
	if !exact {
		r.refusal = bucket.ErrOverflow
	}
	r.setCounter(Decimal{Whole: n})
	if !s.counters.mayHaveFraction(key) {
		return nil
	}
	fractions, err := s.buckets.Counters.Tally(fractionKey(r.key.Tenant, key, epoch), r.position.noteRow)
	if fractions.Found && (!r.entry.addFractions(fractions.Total) || fractions.Refusal != nil) {
		r.refusal = bucket.ErrOverflow
	}
	return err
}

func (r *reading) setCounter(n Decimal) {
	r.found = true
	r.entry.Counter = true
	r.entry.Number = n.Whole
	r.entry.Fraction = n.Fraction
	r.entry.ExpiresAt = CounterExpiry(&r.seen.Register, r.now.Wall)
}

// hasArrived reports whether the session with a change has ended, or may never end. Without the
// state lock, it knows that only of older changes.
func (s *Store) hasArrived(r *reading, run crdt.Origin, seq uint64) bool {
	if !r.locked {
		return !s.Clustered() || seq <= (*s.settled.Load())[run]
	}
	if s.peers.Reached(r.tx, run, seq) {
		return true
	}
	senders := append(s.peers.Awaited(r.tx), s.peers.NodeOf(r.tx, run))
	return slices.ContainsFunc(senders, func(n crdt.NodeID) bool {
		_, alive, _ := s.peers.Heard(r.tx, n)
		return !alive
	})
}

// readFirstNumber reads a key without rows.
func (s *Store) readFirstNumber(r *reading) error {
	if !r.seen.Visible(r.now.Wall) {
		return nil
	}
	n, wasNumber, err := s.formerNumber(r.key, &r.seen.Register)
	if wasNumber {
		r.setCounter(n)
	}
	return err
}
