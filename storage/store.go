package storage

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
)

// Store is the durable state of one node. It is safe for concurrent use, except for Close,
// which must be the last call, after all Views are closed.
type Store struct {
	Queries
	engine Engine
	low    atomic.Bool
	full   atomic.Bool
	failed atomic.Pointer[error]

	tainted atomic.Bool

	schema        atomic.Uint64 // that the disk has, or that InitSelf will write
	hasAllowances atomic.Bool
	raising       sync.Mutex // is held while the schema changes

	written   atomic.Int64 // bytes since the last call of onWritten
	stride    int64
	onWritten func()

	freed atomic.Int64 // bytes of all values that became tombstones since the store was opened

	deletionRoom atomic.Int64 // bytes that CommitDeletions may still write
	deletions    atomic.Int64 // its commits
}

// New returns a Store on an engine, which the Store then owns. It rejects data of a newer
// schema.
func New(e Engine) (*Store, error) {
	s := &Store{Queries: Queries{reader: e, missing: make(chan string, 1)}, engine: e}
	if err := s.checkSchema(); err != nil {
		return nil, err
	}
	return s, nil
}

// InitSelf durably writes the identity of a new store.
func (s *Store) InitSelf(self Self) error {
	if len(self.Cluster) > maxClusterBytes {
		return fmt.Errorf("storage: cluster name has %d bytes, want at most %d", len(self.Cluster), maxClusterBytes)
	}
	b := NewBatch()
	b.putSelf(self, s.neededSchema())
	return s.Commit(b, true)
}

// Commit makes the whole batch visible, or nothing of it. With sync it returns when the batch,
// and every batch committed before it, is durable; an empty batch with sync thus makes earlier
// commits durable. Without sync, a crash may lose the batch together with all later ones. Reset
// b before you fill it again.
//
// ErrFull changes nothing. After any other error the Store has failed, and only opening it
// again shows whether the batch is on the disk.
func (s *Store) Commit(b *Batch, sync bool) error {
	if err := s.Err(); err != nil {
		return err
	}
	if s.full.Load() && b.Len() > 0 {
		return fmt.Errorf("storage: commit refused: %w", ErrFull)
	}
	if b.Len() == 0 && !sync {
		return nil
	}
	return s.apply(b, sync)
}

func (s *Store) apply(b *Batch, sync bool) error {
	if b.Len() > 0 && s.schema.Load() != s.neededSchema() {
		if err := s.raiseSchema(); err != nil {
			return err
		}
	}
	size := int64(b.Bytes())
	err := s.engine.Apply(b, sync)
	if written := s.written.Add(size); s.onWritten != nil && written >= s.stride && s.written.CompareAndSwap(written, 0) {
		s.onWritten()
	}
	return err
}

// OnWritten sets a function that the committing goroutine calls after every stride bytes,
// because a disk can fill up between two periodic checks of its free space. Set it before the
// first commit.
func (s *Store) OnWritten(stride int64, fn func()) { s.stride, s.onWritten = stride, fn }

// CommitSmaller is Commit for a batch that frees space, or prepares that. It also works
// when the disk is full. It does not wait for the disk: a crash may restore the old values.
func (s *Store) CommitSmaller(b *Batch) error {
	if err := s.Err(); err != nil || b.Len() == 0 {
		return err
	}
	return s.apply(b, false)
}

// CommitDeletions is CommitSmaller within the room of AllowDeletions. A deletion takes space until
// its key is compacted, so many of them could exhaust a full disk.
func (s *Store) CommitDeletions(b *Batch) (fits bool, err error) {
	if b.Len() == 0 {
		return true, nil
	}
	if s.deletionRoom.Add(-int64(b.Bytes())) < 0 {
		return false, nil
	}
	defer s.deletions.Add(1)
	return true, s.CommitSmaller(b)
}

// AllowDeletions sets the bytes that CommitDeletions may write from now on.
func (s *Store) AllowDeletions(bytes int64) { s.deletionRoom.Store(bytes) }

// Deletions counts the batches that CommitDeletions has written.
func (s *Store) Deletions() int64 { return s.deletions.Load() }

// NoteFreed counts the bytes of a value that the next commit replaces by a tombstone.
func (s *Store) NoteFreed(bytes int) { s.freed.Add(int64(bytes)) }

// NoteLive takes an upper bound of the bytes that the registers with a prefix need. What they take on the disk beyond that counts as
// freed. Call it once after Open, to find the garbage that earlier processes have left.
func (s *Store) NoteLive(prefix string, bytes int64) {
	if r, ok := s.engine.(reclaimer); ok {
		stored := r.diskBytes(namedRange(registerSpace, prefix, "")) + r.diskBytes(namedRange(largeSpace, prefix, ""))
		s.freed.Add(max(0, int64(stored)-bytes))
	}
}

// DataBytes estimates the size of the tables. It is 0 if that is unknown.
func (s *Store) DataBytes() uint64 {
	if r, ok := s.engine.(reclaimer); ok {
		return r.diskBytes([]byte{0}, []byte{0xff})
	}
	return 0
}

// Freed returns the sum of NoteFreed, which tells the owner when Reclaim is worth its cost.
func (s *Store) Freed() int64 { return s.freed.Load() }

// DrainBuffers writes the write buffers to the engine, and releases their memory. It does nothing on a full disk.
func (s *Store) DrainBuffers() error {
	if buffered, ok := s.engine.(*bufferedEngine); ok && !s.Full() {
		return buffered.drain()
	}
	return nil
}

// Reclaim frees the disk space of deleted and replaced registers and cells at once, by compacting their
// tables. Otherwise, the engine frees it with a later compaction.
func (s *Store) Reclaim(ctx context.Context) error {
	r, ok := s.engine.(reclaimer)
	if !ok {
		return nil
	}
	if err := s.DrainBuffers(); err != nil { // They have deleted cells, over which each scan passes.
		return err
	}
	for _, space := range []string{largeSpace, registerSpace, cellSpace, indexSpace, timerSpace, journalSpace} {
		if err := r.reclaim(ctx, []byte(space), prefixEnd([]byte(space))); err != nil {
			return err
		}
	}
	return nil
}

// reclaimer is an engine with tables, which frees disk space only when it compacts.
type reclaimer interface {
	renewKeyFilter(ctx context.Context) error
	reclaim(ctx context.Context, lower, upper []byte) error
	replaceLogs() error
	compactSlowRange(ctx context.Context) error
	compressMovedClaims(ctx context.Context, lower, upper []byte) error
	// diskBytes estimates what the tables of a range take. It is 0 if that is unknown.
	diskBytes(lower, upper []byte) uint64
}

// Halt makes all later commits return ErrFailed. The owner calls it if it could not read what
// its next writes depend on: the data on the disk is right, but later writes may not be.
func (s *Store) Halt(cause error) {
	err := fmt.Errorf("storage: %w: %w", ErrFailed, cause)
	s.failed.CompareAndSwap(nil, &err)
}

// Fail is Halt for an owner that could not complete a change of its own rows.
func (s *Store) Fail(cause error) {
	s.tainted.Store(true)
	s.Halt(cause)
}

// Tainted reports whether Fail was called. The owner's rows in memory may then be wrong, and must not reach a peer.
func (s *Store) Tainted() bool { return s.tainted.Load() }

// Err returns the first error passed to Halt or Fail, wrapped in ErrFailed, or nil.
func (s *Store) Err() error {
	if err := s.failed.Load(); err != nil {
		return *err
	}
	return nil
}

// SetFull makes all commits return ErrFull, or accepts commits again. Pebble cannot continue
// after a failed write of its log, so it must never reach the end of the disk. The owner calls
// SetFull when the disk level changes to or from DiskCritical.
func (s *Store) SetFull(full bool) { s.full.Store(full) }

// SetLow tells the store whether its disk is running out of space.
func (s *Store) SetLow(low bool) { s.low.Store(low) }

// Low reports whether the disk is running out of space, or is full.
func (s *Store) Low() bool { return s.low.Load() || s.Full() }

// Full returns the value set by SetFull.
func (s *Store) Full() bool { return s.full.Load() }

// View returns a snapshot. It keeps superseded data on the disk until it is closed, so close it
// after one exchange with a peer.
func (s *Store) View() (*View, error) {
	snap, err := s.engine.Snapshot()
	if err != nil {
		return nil, err
	}
	return &View{Queries: Queries{reader: snap, missing: s.missing}, snapshot: snap}, nil
}

// Close makes everything durable and unlocks the directory.
func (s *Store) Close() error { return s.engine.Close() }

// View is a snapshot of a Store. It is safe for concurrent use.
type View struct {
	Queries
	snapshot Snapshot
}

// Close releases the View. Do not call its methods afterwards.
func (v *View) Close() error { return v.snapshot.Close() }
