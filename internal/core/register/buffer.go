package register

import (
	"fmt"
	"slices"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// A write waits in pending until a flush takes it, and then in flushing until that flush is on the
// disk. A read looks in pending, in flushing, in the cache and on the disk, in this order. The
// invariant is that a register leaves the buffer only when the disk has it, so that a read never
// finds an older state than an earlier read did.
//
// The steps of a flush are in flush.go. EndFlush empties flushing and sets completed in one step,
// under the buffer's lock. If the flush fails, RevertFlush returns its writes to pending, except
// where a later write of the key waits there.
//
// A caller can read the disk before it takes the state lock, and confirm the result under the lock
// from memory alone. Suppose that it finds no key k while the next flush is number 8. Any later
// write of k enters flush 8 or a later one, and stays in the buffer until that flush completes. So
// if flush 8 has not completed and the buffer lacks k, k is still absent. Once flush 8 has
// completed, the buffer proves nothing, and the caller must read again. Absence and Seen work in
// this way.
//
// A flush must remove the former entries of a register from the index by sequence and from the
// timers.

// buffer has the registers that are not on disk yet.
type buffer struct {
	mu            sync.Mutex
	pending       map[string]*write // for the next flush
	flushing      map[string]*write // of the flush in progress
	pendingBytes  int
	flushingBytes int
	completed     uint64 // newest generation whose registers are on disk, and no longer here
	cache         cache
}

// write is one register on its way to disk.
type write struct {
	key     string
	reg     crdt.Register
	own     bool // written or republished here: gets a seq of this run
	changed bool // the value is new, not only its listing in the index
	timed   bool // the value gets a timer, if it has an expiry
	drop    bool // collected: to be deleted on disk
	// fresh reports that the disk has nothing under the key, so a flush need not look for its
	// former listing in the index.
	fresh bool
	// former is that listing. If it is zero and fresh is not set, the flush reads it from the disk.
	former listing
	// isFreed reports that FreeDeleted has nothing left to do for this tombstone.
	isFreed bool
}

// listing is where the index by sequence and the timers list a register. The zero value is none.
type listing struct {
	Origin    crdt.Origin
	Seq       uint64
	ExpiresAt int64
	IsLarge   bool // the value has a record of its own
}

func listingOf(key string, reg *crdt.Register) listing {
	return listing{reg.Origin, reg.Seq, reg.ExpiresAt, storage.IsLarge(key, reg)}
}

// bytes is about what the write takes in memory.
func (w *write) bytes() int { return 256 + len(w.key) + len(w.reg.Value) }

// get returns the newest state of a register in the buffer. A register that waits to be dropped is
// still found, until its flush has ended. The caller holds b.mu.
func (b *buffer) get(key string) (crdt.Register, bool) {
	if w := b.pending[key]; w != nil {
		return w.reg, true
	}
	if w := b.flushing[key]; w != nil {
		return w.reg, true
	}
	return crdt.Register{}, false
}

// lookup returns the newest state of a register, if memory knows it.
func (b *buffer) lookup(key string) (reg crdt.Register, found, known bool) {
	if reg, found = b.get(key); found {
		return reg, true, true
	}
	return b.cache.get(key)
}

// has reports whether a register is on its way to disk.
func (b *buffer) has(key string) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	_, found := b.get(key)
	return found
}

func (b *buffer) put(w *write) {
	if b.pending == nil {
		b.pending = make(map[string]*write, len(b.flushing)) // The next flush will probably be as large.
	}
	if old := b.pending[w.key]; old != nil {
		b.pendingBytes -= old.bytes()
	}
	b.pending[w.key] = w
	b.pendingBytes += w.bytes()
}

// stage puts a write in the place of an earlier one that no flush has taken yet.
//
// The disk will never see the earlier write, so next takes over what that write owed: the report of
// a change, the timer, and the removal of the former listing. It also takes over own, unless a
// peer's register has replaced the own write: the flush must not give that register a seq of this
// run. run is the run of this process.
//
// Suppose that the disk lists k under a peer's seq 5, a write with seq 6 waits, and next has seq 7.
// The flush must remove the entry 5, because 6 has never reached the index. So fresh and former
// come from the waiting write, even if next has its own values.
func (b *buffer) stage(next *write, run crdt.Origin) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if w := b.pending[next.key]; w != nil {
		next.changed = next.changed || w.changed
		next.timed = next.timed || w.timed
		next.own = next.own || w.own && next.reg.Origin == run
		next.fresh, next.former = w.fresh, w.former
	} else if !next.fresh && next.former == (listing{}) {
		next.former = b.storedListing(next.key)
	}
	b.put(next)
}

// storedListing returns the listing that a register has on disk after the flush in progress, if
// memory knows it, and otherwise the zero listing. It assumes that this flush succeeds. If the
// flush fails, RevertFlush clears the former listing of the later write.
func (b *buffer) storedListing(key string) listing {
	if w := b.flushing[key]; w != nil {
		if w.drop {
			return listing{}
		}
		return listingOf(key, &w.reg)
	}
	if e := b.cache.find(key); e != nil && e.found() {
		reg, _ := e.read()
		return listingOf(key, &reg)
	}
	return listing{}
}

// errNoRoom bounds the registers that wait for a flush while the disk hangs.
var errNoRoom = fmt.Errorf("%w: nothing can be stored", commit.ErrBacklog)

// RoomToWrite returns an error if the buffer of registers that wait for the disk is full.
func (s *Store) RoomToWrite() error { return s.room(s.opts.WaitingBytes) }

// fullDiskBytes bounds the new values that wait for a full disk. The flush that stores a deletion
// also has these values, and must fit into the reserve of the disk.
const fullDiskBytes = 4 << 20

// RoomToGrow is a further check beside RoomToWrite, for a write of a value.
func (s *Store) RoomToGrow() error {
	if s.node.Store.Full() && s.room(fullDiskBytes) != nil {
		return fmt.Errorf("%w: %w, so nothing was written: delete keys, or extend the disk", commit.ErrBacklog, storage.ErrFull)
	}
	return nil
}

// RoomToMerge is RoomToWrite for the registers of a peer. Its bound is twice as high, because other
// nodes have already confirmed these writes. This node does not acknowledge a message that it
// refuses, so those registers arrive again later.
func (s *Store) RoomToMerge() error { return s.room(2 * s.opts.WaitingBytes) }

// RoomToShrink is RoomToWrite for a change that frees space. The registers of peers must not take
// all room from the remedy for a full disk.
// So its bound on a full disk lies a quarter of WaitingBytes above the bound of RoomToMerge.
func (s *Store) RoomToShrink() error {
	if !s.node.Store.Full() {
		return s.RoomToWrite()
	}
	return s.room(2*s.opts.WaitingBytes + s.opts.WaitingBytes/4)
}

// Crowded reports whether the buffer is a quarter full. Callers that normally do not wait for the
// disk then do, so that the buffer does not fill up and refuse writes.
func (s *Store) Crowded() bool { return s.room(s.opts.WaitingBytes/4) != nil }

func (s *Store) room(most int) error {
	s.buffer.mu.Lock()
	defer s.buffer.mu.Unlock()
	if s.buffer.pendingBytes+s.buffer.flushingBytes < most {
		return nil
	}
	s.node.RequestFlush()
	return errNoRoom
}

// Unsaved calls fn with the registers that the disk may not have yet, newer states last. fn must
// not call the store.
func (s *Store) Unsaved(fn func(key string, reg *crdt.Register)) {
	s.buffer.mu.Lock()
	defer s.buffer.mu.Unlock()
	for _, writes := range []map[string]*write{s.buffer.flushing, s.buffer.pending} {
		for key, w := range writes {
			if !w.drop {
				fn(key, &w.reg)
			}
		}
	}
}

// HasOwnPending reports whether the next flush takes a register that this node has written.
func (s *Store) HasOwnPending(commit.Tx) bool {
	s.buffer.mu.Lock()
	defer s.buffer.mu.Unlock()
	for _, w := range s.buffer.pending {
		if w.own {
			return true
		}
	}
	return false
}

// IsUnsaved reports whether a register waits for a flush, or for the end of one.
func (s *Store) IsUnsaved(key string) bool { return s.buffer.has(key) }

// Absence is the result of a lookup that found no register under some keys. The lookup has to ask
// the disk, so a caller makes it before it takes the state lock, and confirms it under the lock.
// The zero value confirms nothing.
type Absence struct {
	keys  []string
	flush uint64 // takes what has been staged since the lookup
}

// Proven reports that the keys did not exist at the time of the lookup.
func (a Absence) Proven() bool { return a.keys != nil }

// Absent looks for keys that probably do not exist. It reads memory first: a register that leaves
// memory before the disk is read is on the disk by then.
func (s *Store) Absent(keys []string) Absence {
	// The number is read before the keys. A write that the loop misses is then staged after this
	// line, and so enters this flush or a later one.
	flush := s.node.NextFlush()
	for _, key := range keys {
		if s.buffer.has(key) {
			return Absence{}
		}
		if stored, err := s.node.Store.HasRegister(key); stored || err != nil {
			return Absence{}
		}
	}
	return Absence{keys, flush}
}

// StillAbsent reports whether the keys are proven to be still absent. false means that the caller
// must look again, and not that a key exists.
//
// With a.flush 8 and completed 7, whatever was staged since the lookup is still in the buffer, so
// the buffer decides. With completed 8, a write may have left it for the disk. The zero Absence has
// the flush 0, and so always gives false.
func (s *Store) StillAbsent(_ commit.Tx, a Absence) bool {
	s.buffer.mu.Lock()
	defer s.buffer.mu.Unlock()
	return s.buffer.completed < a.flush && !slices.ContainsFunc(a.keys, func(key string) bool {
		_, found := s.buffer.get(key)
		return found
	})
}
