package keyvalue

import (
	"hash/maphash"
	"strings"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// edits are sequence locks for the keys, by the hash of their names. A number is odd while a
// transaction or a peer's page changes a key in several steps. A reader takes no lock, unless the
// number was odd or has changed during the read.
type edits struct {
	numbers [4096]atomic.Uint32
	open    []*atomic.Uint32 // the odd numbers; the state lock guards the list
}

var editSeed = maphash.MakeSeed()

func (e *edits) numberOf(key string) *atomic.Uint32 {
	return &e.numbers[maphash.String(editSeed, key)%uint64(len(e.numbers))]
}

// begin precedes the first change of a key.
func (e *edits) begin(_ commit.Tx, key string) {
	if n := e.numberOf(key); n.Load()%2 == 0 {
		n.Add(1)
		e.open = append(e.open, n)
	}
}

// end follows the last change of all keys.
func (e *edits) end(commit.Tx) {
	for _, n := range e.open {
		n.Add(1)
	}
	e.open = e.open[:0]
}

// admit precedes the merging of a peer's page. The row of a whole number alone is one step.
func (s *Store) admit(tx commit.Tx, entries []crdt.Entry) error {
	if err := s.tombstones.admit(tx, entries); err != nil {
		return err
	}
	for i := range entries {
		switch e := &entries[i]; {
		case e.Kind == crdt.KindCounter:
			if k, fraction, err := parseCounterKey(e.Key); err == nil && fraction {
				s.edits.begin(tx, k.Name)
			}
		case e.Kind != crdt.KindRegister:
		case e.Key[0] == crdt.SpaceSet:
			s.edits.begin(tx, e.Register.Meta)
		case e.Key[0] == crdt.SpaceKV, e.Key[0] == crdt.SpaceExpiry, e.Key[0] == crdt.SpaceInitial:
			_, name, _ := strings.Cut(e.Key, "\x00")
			s.edits.begin(tx, name)
		}
	}
	return nil
}
