package storage

import (
	"bytes"
	"cmp"
	"context"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/openclaw/clawd/crdt"
)

// A compaction keeps its inputs until it has written all its outputs. So the engine compacts a
// large range in slices, each of which gives its space back before the next one begins.

// sliceShare is the part of the free space that the tables of one slice take. Pebble adds the tables
// that overlap them, and the disk must not become critical meanwhile.
const sliceShare = 32

func (e *pebbleEngine) reclaim(ctx context.Context, lower, upper []byte) error {
	if err := e.shrinkLogs(); err != nil {
		return err
	}
	for bytes.Compare(lower, upper) < 0 {
		if err := cmp.Or(e.usable(), ctx.Err()); err != nil {
			return err
		}
		end, err := e.endOfSlice(lower, upper)
		if err != nil {
			return err
		}
		err = e.db.Compact(ctx, lower, end, false)
		if err == nil {
			err = e.compressMovedClaims(ctx, lower, end)
		}
		if err == nil {
			err = e.rewriteLastLevel(ctx, lower, end, keepsDeletedData)
		}
		e.closeIterators() // idle iterators keep the old tables until the next commit
		if err != nil {
			return err
		}
		lower = after(bytes.Clone(end))
	}
	return nil
}

// CompressClaims rewrites the tables of claims that have reached the last level without its compression.
// Call it regularly, because that is the usual fate of claims whose keys sort by time.
func (s *Store) CompressClaims(ctx context.Context) error {
	r, ok := s.engine.(reclaimer)
	if !ok {
		return nil
	}
	claims := registerSpace + string(crdt.SpaceClaim)
	return r.compressMovedClaims(ctx, []byte(claims), prefixEnd([]byte(claims)))
}

func (e *bufferedEngine) compressMovedClaims(ctx context.Context, lower, upper []byte) error {
	if r, ok := e.engine.(reclaimer); ok {
		return r.compressMovedClaims(ctx, lower, upper)
	}
	return nil
}

// compressMovedClaims is CompressClaims for a range. Pebble moves a table that overlaps no other to
// the last level as it is. With Snappy, it takes half as much space again as with Zstandard, and
// without compression three times as much.
func (e *pebbleEngine) compressMovedClaims(ctx context.Context, lower, upper []byte) error {
	if !bytes.HasPrefix(lower, []byte(registerSpace)) {
		return nil
	}
	return e.rewriteLastLevel(ctx, lower, upper, func(table *pebble.SSTableInfo) bool {
		hasClaims := hasSpace(table.Smallest.UserKey, registerSpace+string(crdt.SpaceClaim))
		return hasClaims && table.Properties.CompressionName != sstable.ZstdCompression.Name
	})
}

// keepsDeletedData reports whether a table has records that were deleted or replaced, but that an
// open View could still read when the table was written.
func keepsDeletedData(table *pebble.SSTableInfo) bool { return table.Properties.SnapshotPinnedKeys > 0 }

// rewriteLastLevel rewrites some tables of the last level in a range. A manual compaction touches
// such a table only if a newer table overlaps it.
func (e *pebbleEngine) rewriteLastLevel(ctx context.Context, lower, upper []byte, isChosen func(*pebble.SSTableInfo) bool) error {
	if err := e.usable(); err != nil {
		return err
	}
	levels, err := e.db.SSTables(pebble.WithKeyRangeFilter(lower, upper), pebble.WithProperties())
	if err != nil {
		return err
	}
	last := levels[len(levels)-1]
	for i := range last {
		if !isChosen(&last[i]) {
			continue
		}
		if err := cmp.Or(e.usable(), ctx.Err()); err != nil {
			return err
		}
		// The deletion makes a new table overlap this one. It deletes only Pebble's range keys, of
		// which the store has none.
		first := last[i].Smallest.UserKey
		next := after(bytes.Clone(first))
		if err := e.db.RangeKeyDelete(first, next, pebble.NoSync); err != nil {
			return err
		}
		err := e.db.Compact(ctx, first, next, false)
		e.closeIterators() // idle iterators keep the old table until the next commit
		if err != nil {
			return err
		}
	}
	return nil
}

// keptLogs is the number of flushes after which Pebble has replaced all logs that it keeps for reuse.
const keptLogs = memTablesStop + 2

// shrinkLogs frees the logs that Pebble keeps for reuse, if the disk has little space. Each flush
// makes thriftyFS replace the oldest log by an empty file.
func (e *pebbleEngine) shrinkLogs() error {
	const negligibleBytes = 1 << 20
	if (thriftyFS{e.fs, e.dir, &e.scrubbing}).reusesLogs() {
		return nil
	}
	for range keptLogs {
		if err := e.usable(); err != nil {
			return err
		}
		if logs := e.db.Metrics().WAL; logs.PhysicalSize+logs.ObsoletePhysicalSize < negligibleBytes {
			return nil
		}
		if err := e.db.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// Scrub removes the content of deleted and replaced records from the files of the store. It may rewrite
// all tables. It does not overwrite the blocks that the file system gets back. A record that an open View
// can read stays until the first call after the end of that View.
func (s *Store) Scrub(ctx context.Context) error {
	r, ok := s.engine.(reclaimer)
	if !ok {
		return nil
	}
	if err := s.Reclaim(ctx); err != nil {
		return err
	}
	return r.replaceLogs()
}

func (e *bufferedEngine) replaceLogs() error {
	if r, ok := e.engine.(reclaimer); ok {
		return r.replaceLogs()
	}
	return nil
}

// replaceLogs replaces the current log, and those that Pebble keeps for reuse, by new files.
func (e *pebbleEngine) replaceLogs() error {
	e.scrubbing.Store(true)
	defer e.scrubbing.Store(false)
	for range keptLogs {
		if err := e.usable(); err != nil {
			return err
		}
		if err := e.db.Flush(); err != nil {
			return err
		}
	}
	return nil
}

// endOfSlice returns the last key of the first slice of a range.
func (e *pebbleEngine) endOfSlice(lower, upper []byte) ([]byte, error) {
	levels, err := e.db.SSTables(pebble.WithKeyRangeFilter(lower, upper))
	if err != nil {
		return nil, err
	}
	tables := slices.Concat(levels...)
	slices.SortFunc(tables, func(a, b pebble.SSTableInfo) int { return bytes.Compare(a.Largest.UserKey, b.Largest.UserKey) })
	free, _, _ := diskUsage(e.fs, e.dir) // unknown space gets the smallest slices
	var size uint64
	for i := range tables {
		end := tables[i].Largest.UserKey
		size += tables[i].Size
		isInside := bytes.Compare(lower, end) < 0 && bytes.Compare(end, upper) < 0
		if isInside && size >= free/sliceShare {
			return end, nil
		}
	}
	return upper, nil
}
