package flush

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/storage"
)

// Disk checks the free space of the data directory. Pebble does not survive a full disk, so the node stops writing long before
// and continues in memory.
type Disk struct {
	Dir         string
	Monitor     *storage.DiskMonitor
	Interval    time.Duration
	Now         func() crdt.Instant
	Health      *health.Status
	Free, Total interface{ Set(bytes float64) }
	Log         *slog.Logger

	flushed atomic.Int64 // Store.Freed before the last flush that has ended
}

// diskStride is the maximum number of bytes that a store writes between two checks.
const diskStride = 8 << 20

// Watch checks the disk whenever the store has written much.
func (d *Disk) Watch(store *storage.Store) { store.OnWritten(diskStride, func() { d.check(store) }) }

// MakeRoomToOpen frees the ballast of a full disk, because Pebble writes its log to a table when it
// opens. Without any space, Pebble would crash instead of returning an error.
func (d *Disk) MakeRoomToOpen() error {
	const least = 1 << 20
	isBelow := func(bytes uint64) bool {
		free, err := storage.FreeBytes(d.Dir)
		return err == nil && free < bytes
	}
	if !isBelow(compactionRoom) {
		return nil
	}
	state, _ := d.Monitor.Check() // a new directory has no store yet
	if state.Level == storage.DiskCritical && isBelow(least) {
		return fmt.Errorf("the disk of %s has no space left to open the store: free 64 MiB, or extend the disk", d.Dir)
	}
	return nil
}

// OnFull frees reserved space if a write fails on a full disk nevertheless. It runs on a goroutine of Pebble and must
// return at once.
func (d *Disk) OnFull() {
	_ = d.Monitor.ReleaseBallast() // the next check reports what is left
}

// Run checks the disk at an interval, and reclaims space while it is full or after many values were deleted.
func (d *Disk) Run(ctx context.Context, store *storage.Store) error {
	d.check(store)
	var next int64      // when to reclaim again, mono ns
	var nextRange int64 // when to compact a slow range again, mono ns
	nextClaims := d.Now().Mono + compressPause.Nanoseconds()
	var attempted, reclaimed, deletions int64
	scrubs := scrubSchedule{next: d.Now().Mono + firstScrub.Nanoseconds()}
	var idle idleSchedule
	return task.Every(ctx, d.Interval, func() {
		d.check(store)
		if err := store.RenewKeyFilter(ctx); err != nil && ctx.Err() == nil {
			d.Log.Warn("the store could not read its idempotency keys, so calls with a key are slower", "error", err)
		}
		if !store.Low() && !store.Full() && idle.isDue(d.Now().Mono, store.Metrics) {
			d.drainBuffers(store)
		}
		if d.Now().Mono >= nextRange && !store.Low() {
			nextRange = d.compactSlowRange(ctx, store)
		}
		if d.Now().Mono >= nextClaims && !store.Full() {
			nextClaims = d.compressClaims(ctx, store)
		}
		if !store.Full() && scrubs.isDue(d.Now().Mono, store.Metrics) {
			if err := store.Scrub(ctx); err != nil && ctx.Err() == nil {
				d.Log.Warn("the store could not remove deleted data from its files", "error", err)
			}
		}
		flushed := d.flushed.Load()
		isDue := (store.Full() || worthReclaiming(flushed-reclaimed, store)) && d.Now().Mono >= next
		hasGarbage := flushed-attempted >= leastReclaim || store.Deletions() > deletions
		isUrgent := store.Full() && hasGarbage
		if !isDue && !isUrgent {
			return
		}
		attempted = flushed
		deletions = store.Deletions()
		// Values may have expired whose space the store has not given back yet.
		err := store.Reclaim(ctx)
		if err == nil {
			reclaimed = flushed
		} else if ctx.Err() == nil {
			d.Log.Warn("the store could not reclaim space", "error", err)
		}
		d.check(store)
		if store.Full() || err != nil {
			next = d.Now().Mono + reclaimPause.Nanoseconds()
		}
	})
}

const leastReclaim = 16 << 20

// worthReclaiming reports whether deleted values take enough space to rewrite the others. Pebble compacts only after further
// writes, so an idle node would keep that space. The share bounds the cost at four bytes rewritten for each byte freed.
func worthReclaiming(freed int64, store *storage.Store) bool {
	return freed >= leastReclaim && uint64(freed) >= store.Metrics().DiskBytes/4
}

// reclaimPause follows an attempt to reclaim space that was in vain: each rewrites what is
// still needed.
const reclaimPause = time.Minute

func (d *Disk) check(store *storage.Store) {
	state, err := d.Monitor.Check()
	if err != nil {
		d.Log.Warn("cannot read the free space of the data directory", "error", err)
	}
	d.Free.Set(float64(state.Free))
	d.Total.Set(float64(state.Total))
	share := fmt.Sprintf("%d of %d MiB are free on the disk of %s", state.Free>>20, state.Total>>20, d.Dir)
	low, critical := "", ""
	switch state.Level {
	case storage.DiskLow:
		low = share
	case storage.DiskCritical:
		critical = share + "; changes are kept in memory only"
	}
	store.AllowDeletions((int64(state.Free) - compactionRoom) / copiesOfBatch)
	store.SetLow(isNearlyFull(state, store.Metrics))
	store.SetFull(state.Level == storage.DiskCritical)
	d.Health.Note(health.ReasonDisk, low)
	d.Health.Degrade(health.ReasonDisk, critical)
}

// isNearlyFull reports whether the free space justifies deleting data that may still be needed. A
// large disk that other programs have filled to nine tenths has ample room for a small store.
func isNearlyFull(disk storage.DiskState, metrics func() storage.Metrics) bool {
	const ample = 1 << 30
	return disk.Level == storage.DiskLow && disk.Free < max(metrics().DiskBytes, ample)
}

// compactSlowRange returns when to call it again, so that such compactions take a twentieth of the time.
func (d *Disk) compactSlowRange(ctx context.Context, store *storage.Store) (next int64) {
	began := d.Now().Mono
	if err := store.CompactSlowRange(ctx); err != nil && ctx.Err() == nil {
		d.Log.Warn("the store could not compact deleted keys", "error", err)
	}
	return began + 20*(d.Now().Mono-began)
}

// compressPause is the time between two searches for tables of claims that lack their compression.
const compressPause = 10 * time.Minute

// compressClaims returns when to call it again.
func (d *Disk) compressClaims(ctx context.Context, store *storage.Store) (next int64) {
	if err := store.CompressClaims(ctx); err != nil && ctx.Err() == nil {
		d.Log.Warn("the store could not compress the records of calls", "error", err)
	}
	return d.Now().Mono + compressPause.Nanoseconds()
}
