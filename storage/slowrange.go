package storage

import (
	"bytes"
	"context"
	"sync"

	"github.com/cockroachdb/pebble/v2"
)

// Pebble keeps a deleted key until it compacts the key's table, and each scan passes over it. A queue
// that is polled has few such bytes but many such keys, so freed space alone would not compact it.

const (
	// A scan is slow if it passes over minSkipped deleted keys, and skippedPerKey for each result.
	minSkipped    = 1000
	skippedPerKey = 10
	// skippedPerCompaction is the work of slow scans that pays for a compaction.
	skippedPerCompaction = 1_000_000
)

// slowRange has the work of all slow scans, and the range of the last one. Several slow ranges are
// compacted in turn, and a range that is read often is likely to be the first.
type slowRange struct {
	mu           sync.Mutex
	lower, upper []byte
	skipped      int64
}

// note takes a scan that has returned some results, before its iterator is closed.
func (r *slowRange) note(it *pebble.Iterator, lower, upper []byte, results int64) {
	skipped := int64(it.Stats().InternalStats.PointCount) - results
	if skipped < minSkipped+skippedPerKey*results {
		return
	}
	if it.Valid() {
		upper = it.Key()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.skipped += skipped
	r.lower = bytes.Clone(lower)
	r.upper = after(bytes.Clone(upper))
}

// take returns the range if its compaction is due.
func (r *slowRange) take() (lower, upper []byte, due bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.skipped < skippedPerCompaction {
		return nil, nil, false
	}
	r.skipped = 0
	return r.lower, r.upper, true
}

// CompactSlowRange compacts the keys among which scans have passed over many deleted ones, if any.
func (s *Store) CompactSlowRange(ctx context.Context) error {
	if r, ok := s.engine.(reclaimer); ok {
		return r.compactSlowRange(ctx)
	}
	return nil
}

func (e *bufferedEngine) compactSlowRange(ctx context.Context) error {
	if r, ok := e.engine.(reclaimer); ok {
		return r.compactSlowRange(ctx)
	}
	return nil
}

func (e *pebbleEngine) compactSlowRange(ctx context.Context) error {
	if lower, upper, due := e.slow.take(); due {
		return e.reclaim(ctx, lower, upper)
	}
	return nil
}
