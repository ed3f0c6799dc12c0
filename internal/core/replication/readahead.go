package replication

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/storage"
)

// Pages are in the order of seqs, which number the changes of a run, and the disk is in the order
// of keys. In a long pull, each lookup would read and decompress a block of its own. So both sides
// read many entries ahead, in the order of their keys.
//
// Reading ahead never changes an answer. Suppose that the index, which lists a run's changes by
// seq, has the keys c, a and b. The sender reads a, b and c, and sends c, a and b. If its memory or
// its time runs out after a, it reads c and b when it sends them.

// aheadEntryBytes is about what an entry that was read ahead takes beside its key and its value.
const aheadEntryBytes = 200

// AheadPatience is the longest time for which one side of a pull reads ahead while the other side
// waits. Without this bound, the pulls of a node with a slow disk could time out.
const AheadPatience = 5 * time.Second

// SetStopwatch sets the clock by which answers measure AheadPatience. Call it before the first
// answer.
func (s *State) SetStopwatch(now func() crdt.Instant) { s.stopwatch = now }

// ReadAhead lends the memory for reading ahead to one pull at a time, and returns its size. While
// the memory is lent, other callers get 0 bytes. The caller must call release.
func (s *State) ReadAhead() (bytes int, release func()) {
	if s.readingAhead.Swap(true) {
		return 0, func() {}
	}
	return s.regs.PrefetchBytes() * 2 / 3, func() { s.readingAhead.Store(false) }
}

// AheadBytes returns what a page counts for in that memory.
func AheadBytes(p *antientropy.Page) (bytes int) {
	bytes = 2 * aheadEntryBytes // its head
	for i := range p.Entries {
		bytes += aheadEntryBytes + len(p.Entries[i].Key) + len(p.Entries[i].Register.Value)
	}
	return bytes
}

// Prefetch reads the registers that some pages will replace.
func (s *State) Prefetch(pages []*antientropy.Page) {
	var keys []string
	for _, p := range pages {
		for i := range p.Entries {
			if e := &p.Entries[i]; e.Kind == crdt.KindRegister && e.Key != "" {
				keys = append(keys, e.Key)
			}
		}
	}
	s.regs.Prefetch(keys)
}

// change is an entry of the index.
type change struct {
	seq   uint64
	kind  crdt.Kind
	key   string
	entry *crdt.Entry // if it was read ahead
}

// add pages the changes of a run after g.Head.FromSeq: those of one kind, or all if kind is 0.
func (a *answer) add(g *antientropy.Pager, only crdt.Kind) (found bool, err error) {
	budget, release := a.s.ReadAhead()
	defer release()
	var window []change
	var failed error
	listed := 0
	send := func() {
		sent, err := a.addWindow(g, window, budget)
		found = found || sent
		failed = cmp.Or(failed, err)
		window = window[:0]
		listed = 0
	}
	err = a.view.Index(g.Head.Run.Origin, g.Head.FromSeq, func(seq uint64, kind crdt.Kind, key string) bool {
		if only == 0 || kind == only {
			window = append(window, change{seq: seq, kind: kind, key: key})
			listed += aheadEntryBytes + len(key)
		}
		if listed > budget/2 { // the other half is for values
			send()
		}
		return failed == nil
	})
	send()
	return found, cmp.Or(err, failed)
}

// addWindow pages some changes. It reads ahead until their values have used up half of the budget.
func (a *answer) addWindow(g *antientropy.Pager, window []change, budget int) (found bool, err error) {
	var rec storage.Cell
	read := func(c *change) error {
		e, err := entryAt(a.view.Queries, &rec, g.Head.Run.Origin, c.seq, c.kind, c.key)
		c.entry = &e
		return err
	}
	byKey := make([]*change, len(window))
	for i := range window {
		byKey[i] = &window[i]
	}
	slices.SortFunc(byKey, func(x, y *change) int { return cmp.Or(cmp.Compare(x.kind, y.kind), strings.Compare(x.key, y.key)) })
	left, until := budget/2, a.s.stopwatch().Mono+AheadPatience.Nanoseconds()
	for _, c := range byKey {
		if left <= 0 || a.s.stopwatch().Mono > until {
			break
		}
		if err := read(c); err != nil {
			return false, err
		}
		left -= len(c.entry.Register.Value)
	}
	for i := 0; i < len(window) && err == nil; i++ {
		c := &window[i]
		if c.entry == nil {
			err = read(c)
		}
		if err == nil && c.entry.Kind != 0 {
			found = true
			err = g.Add(*c.entry)
		}
		c.entry = nil
	}
	return found, err
}

// entryAt reads the row or register of an index entry. The entry is empty if a later version has
// replaced it, or if it was collected.
func entryAt(
	v storage.Queries, rec *storage.Cell, o crdt.Origin, seq uint64, kind crdt.Kind, key string,
) (e crdt.Entry, err error) {
	if kind == crdt.KindRegister {
		reg, found, err := v.Register(key)
		if err != nil || !found || reg.Origin != o || reg.Seq != seq {
			return crdt.Entry{}, err
		}
		return crdt.Entry{Kind: kind, Key: key, Register: reg}, nil
	}
	found, err := v.Cell(kind, key, rec)
	if err != nil || !found {
		return crdt.Entry{}, err
	}
	row := rec.Slot(o)
	if row == nil || row.Seq != seq {
		return crdt.Entry{}, nil
	}
	return crdt.Entry{Kind: kind, Key: key, Row: *row}, nil
}
