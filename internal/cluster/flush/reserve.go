package flush

import (
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/storage"
)

// A full disk still has a reserve. A flush may use it to store deletions, because nothing else can
// give the space back. The flush also has all other changes that wait in memory.

const (
	// A batch is written to the log, to a table, and once more by a compaction.
	copiesOfBatch = 3
	// compactionRoom stays free, so that the store can drop the deleted values.
	compactionRoom = 16 << 20
	// Tombstones of small keys are larger than their values, and free space only when they end.
	// They may use the reserve down to tombstoneRoom.
	tombstoneRoom = 64 << 20
)

// reserve is what a Flusher remembers of its flushes on a full disk.
type reserve struct {
	refused int64 // Store.Freed at the last flush that did not fit
	retryAt int64 // mono ns
}

// mayFreeSpace reports whether a flush on a full disk is worth an attempt.
func (f *Flusher) mayFreeSpace(freed, mono int64) bool {
	due := f.reserve.retryAt
	if freed == f.reserve.refused { // the same deletions fit only if the disk has got more room
		due += f.Disk.Interval.Nanoseconds()
	}
	return freed > f.Disk.flushed.Load() && mono >= due
}

// fitsReserve reports whether a flush may be written to a full disk. If not, it frees what the
// deletions of that flush can free without it.
func (f *Flusher) fitsReserve(changes *replication.Flush, freed int64) bool {
	size := int64(changes.Batch.Bytes())
	free, err := storage.FreeBytes(f.Disk.Dir)
	left := int64(free) - copiesOfBatch*size
	freesMore := freed-f.Disk.flushed.Load() > size && left >= compactionRoom
	preparesThat := changes.Registers.MostlyDeletes() && left >= tombstoneRoom
	if err == nil && (freesMore || preparesThat) {
		return true
	}
	if err := f.Replica.Peers.FreeDeleted(changes); err != nil {
		f.Log.Warn("the store could not free deleted values", "error", err)
	}
	began := changes.Began.Mono
	f.reserve = reserve{refused: freed, retryAt: began + 20*(f.Now().Mono-began)} // each attempt repeats the work
	return false
}

// write commits a batch with an fsync.
func (f *Flusher) write(batch *storage.Batch, usesReserve bool) error {
	if !usesReserve {
		return f.Store.Commit(batch, true)
	}
	if err := f.Store.CommitSmaller(batch); err != nil {
		return err
	}
	return f.Store.Commit(storage.NewBatch(), true)
}
