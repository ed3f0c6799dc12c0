package storage

import (
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// events counts what Pebble's event listener reports and its metrics lack.
type events struct {
	stalls          atomic.Uint64
	stallNanos      atomic.Int64
	stallStart      atomic.Int64 // unix ns; 0 = no stall
	slow            atomic.Uint64
	backgroundErrs  atomic.Uint64
	lastErr         atomic.Int64  // unix ns of the last background error
	stalledFailures atomic.Uint64 // background errors since writes stalled
}

// maxStalledFailures is how often background work may fail while commits wait for it. Pebble
// retries a failed table write forever, once per tableRetryDelay, and the commits would wait as
// long. A full disk does not count, because space may become available.
const maxStalledFailures = 20

// writesStuck reports whether commits wait for background work that keeps failing.
func (e *events) writesStuck(err error) bool {
	return e.stallStart.Load() != 0 && !errors.Is(err, syscall.ENOSPC) && e.stalledFailures.Add(1) >= maxStalledFailures
}

// recentlyFailed reports whether background work has failed within the last second.
func (e *events) recentlyFailed() bool {
	return time.Now().UnixNano()-e.lastErr.Load() < int64(time.Second)
}

func (e *events) listener(logger *slog.Logger, f *failure, flushEnd func(pebble.FlushInfo), dir string) *pebble.EventListener {
	return &pebble.EventListener{
		BackgroundError: func(err error) {
			e.backgroundErrs.Add(1)
			e.lastErr.Store(time.Now().UnixNano())
			if f.unarmed() { // Pebble would retry forever while Open or Close waits for it
				f.set(err)
				return
			}
			if e.writesStuck(err) {
				f.set(err)
				f.disarm() // from now on, table writes are discarded, which ends the stall
				return
			}
			logger.Warn("background work of the store failed, it will be retried", "dir", dir, "error", err)
		},
		DataCorruption: func(info pebble.DataCorruptionInfo) {
			f.set(fmt.Errorf("%s: %w: %w", info.Path, ErrCorrupt, info.Details))
		},
		DiskSlow: func(info pebble.DiskSlowInfo) {
			e.slow.Add(1)
			logger.Warn("the disk is slow", "path", info.Path, "op", info.OpType.String(), "took", info.Duration)
		},
		FlushEnd: flushEnd,
		WriteStallBegin: func(info pebble.WriteStallBeginInfo) {
			e.stalls.Add(1)
			e.stalledFailures.Store(0)
			e.stallStart.Store(time.Now().UnixNano())
			logger.Warn("storage writes are stalled until flushes and compactions catch up", "dir", dir, "reason", info.Reason)
		},
		WriteStallEnd: func() {
			if start := e.stallStart.Swap(0); start != 0 {
				e.stallNanos.Add(time.Now().UnixNano() - start)
			}
		},
	}
}
