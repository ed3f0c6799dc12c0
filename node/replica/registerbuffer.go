package replica

import (
	"slices"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/antientropy"
)

// registers has the registers that are not on disk yet. All others are read from the store.
type registers struct {
	mu            sync.Mutex
	pending       map[string]*registerWrite // for the next flush
	flushing      map[string]*registerWrite // of the flush in progress
	pendingBytes  int
	flushingBytes int
	completed     uint64 // newest generation whose registers are on disk, and no longer here
}

// registerWrite is one register on its way to disk.
type registerWrite struct {
	key     string
	reg     crdt.Register
	own     bool // written or republished here: gets a seq of this run
	changed bool // the value is new, not only its place in the index
	drop    bool // collected: to be deleted on disk
	// fresh: the store has nothing under the key, so a flush need not look for its former place
	// in the index.
	fresh bool
}

// bytes is about what the write takes in memory.
func (w *registerWrite) bytes() int { return 256 + len(w.key) + len(w.reg.Value) }

func (s *registers) get(key string) (crdt.Register, bool) {
	if w := s.pending[key]; w != nil {
		return w.reg, true
	}
	if w := s.flushing[key]; w != nil {
		return w.reg, true
	}
	return crdt.Register{}, false
}

// has reports whether a register is on its way to disk.
func (s *registers) has(key string) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, found := s.get(key)
	return found
}

// anyOf reports whether a register that refers to a run is on its way to disk.
func (s *registers) anyOf(o crdt.Origin) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, writes := range []map[string]*registerWrite{s.flushing, s.pending} {
		for _, w := range writes {
			if w.reg.Origin == o && !w.drop {
				return true
			}
		}
	}
	return false
}

func (s *registers) put(w *registerWrite) {
	if s.pending == nil {
		s.pending = make(map[string]*registerWrite)
	}
	if old := s.pending[w.key]; old != nil {
		s.pendingBytes -= old.bytes()
	}
	s.pending[w.key] = w
	s.pendingBytes += w.bytes()
}

// stage puts a write in the place of an earlier one that no flush has taken yet.
func (s *registers) stage(next *registerWrite, run crdt.Origin) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if w := s.pending[next.key]; w != nil {
		next.changed = next.changed || w.changed
		next.own = next.own || w.own && next.reg.Origin == run
		next.fresh = w.fresh
	}
	s.put(next)
}

// take moves the pending registers into the flush in progress, in the order of their keys.
func (s *registers) take() []*registerWrite {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushing, s.pending = s.pending, nil
	s.flushingBytes, s.pendingBytes = s.pendingBytes, 0
	taken := make([]*registerWrite, 0, len(s.flushing))
	for _, key := range sortedKeys(s.flushing) {
		taken = append(taken, s.flushing[key])
	}
	return taken
}

// number gives the own registers of a flush the seqs after seq, and returns the last one.
func (s *registers) number(taken []*registerWrite, run crdt.Origin, seq uint64) uint64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, w := range taken {
		if w.own {
			seq++
			w.reg.Origin, w.reg.Seq = run, seq
		}
	}
	return seq
}

// complete ends a flush that is durable.
func (s *registers) complete(gen uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushing, s.flushingBytes, s.completed = nil, 0, gen
}

// revert makes the registers of a failed flush pending again, unless they were overwritten
// meanwhile.
func (s *registers) revert(taken []*registerWrite) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.flushing, s.flushingBytes = nil, 0
	for _, w := range taken {
		if s.pending[w.key] != nil {
			continue
		}
		if w.own {
			w.reg.Seq = 0
		}
		w.fresh = false // the failed commit may have written it
		s.put(w)
	}
}

// roomToWrite is roomLocked for a call that stores a register.
func (s *registerStore) roomToWrite() error { return s.roomForRegisters(s.opts.WaitingBytes) }

// roomToMerge is roomToWrite for a page of a peer. Its bound is twice as high, since other nodes have answered for these registers
// already. The sender keeps a refused page, and resumes by the version vector.
func (s *registerStore) roomToMerge(p *antientropy.Page) error {
	if !slices.ContainsFunc(p.Entries, func(e crdt.Entry) bool { return e.Kind == crdt.KindRegister }) {
		return nil
	}
	return s.roomForRegisters(2 * s.opts.WaitingBytes)
}

func (s *registerStore) roomForRegisters(most int) error {
	s.regs.mu.Lock()
	defer s.regs.mu.Unlock()
	if s.regs.pendingBytes+s.regs.flushingBytes < most {
		return nil
	}
	s.flushes.requestFlush()
	return errNoWrites
}
