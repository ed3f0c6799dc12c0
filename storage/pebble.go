package storage

import (
	"bytes"
	"fmt"
	"sync"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/batchrepr"
	"github.com/cockroachdb/pebble/v2/vfs"
)

// pebbleEngine implements Engine with Pebble.
type pebbleEngine struct {
	db        *pebble.DB
	dir       string
	fs        vfs.FS // Options.FS, without failStopFS
	lock      *pebble.Lock
	readOnly  bool
	failure   *failure
	events    *events
	iterators iteratorPool
	tables    tablePools // of iterators that skip the memtables
	memtables memtableFilter
	once      onceFilters
	slow      slowRange
	applyMu   sync.Mutex  // one batch at a time, for the filters
	flushed   atomic.Bool // Pebble has flushed since the filter was trimmed
	retaining atomic.Bool // idle iterators may retain memtables that Pebble has flushed
	scrubbing atomic.Bool // see thriftyFS
	closed    atomic.Bool
}

var _ Engine = (*pebbleEngine)(nil)

// usable returns the error of a closed or failed engine.
func (e *pebbleEngine) usable() error {
	if e.closed.Load() {
		return fmt.Errorf("storage: %s: %w", e.dir, ErrClosed)
	}
	return e.failure.err()
}

// writable reports whether a commit can succeed.
func (e *pebbleEngine) writable() bool { return !e.readOnly && e.usable() == nil }

func (e *pebbleEngine) Get(key, buf []byte) (val []byte, found bool, err error) {
	if err := e.usable(); err != nil {
		return buf, false, err
	}
	if e.retaining.Load() && e.retaining.Swap(false) {
		e.closeIterators()
	}
	if e.once.excludes(key) {
		return buf, false, nil
	}
	pool, it, err := e.iteratorFor(key)
	if err != nil {
		return buf, false, e.readError(err)
	}
	val, found, err = getExact(it.Iterator, key, buf)
	if err = firstError(err, pool.put(it)); err != nil {
		return buf, false, e.readError(err)
	}
	return val, found, nil
}

// iteratorFor returns an iterator that has the present value of a key, and the pool to which it belongs.
func (e *pebbleEngine) iteratorFor(key []byte) (_ *iteratorPool, it pooledIterator, err error) {
	if commit, unchanged := e.memtables.unchangedSince(key); unchanged {
		pool := e.tables.of(key)
		if it, err = e.tableIterator(pool); err != nil || it.commit >= commit {
			return pool, it, err
		}
		if err := it.Close(); err != nil {
			return nil, it, err
		}
	}
	if it = e.iterators.get(); it.Iterator == nil {
		it.Iterator, err = newPointIterator(e.db, false)
	}
	return &e.iterators, it, err
}

// tableIterator returns an iterator that skips the memtables. Pebble promises only that it shows some earlier state of the
// store, so the iterator itself is asked which commit that is.
func (e *pebbleEngine) tableIterator(pool *iteratorPool) (it pooledIterator, err error) {
	if it = pool.get(); it.Iterator != nil {
		return it, nil
	}
	if it.Iterator, err = newPointIterator(e.db, true); err != nil {
		return it, err
	}
	value, _, err := getExact(it.Iterator, []byte(commitKey), nil)
	if err != nil {
		return it, firstError(err, it.Close())
	}
	it.commit = commitNumber(value)
	return it, nil
}

// startFilter continues the numbers of the commits that the store has.
func (e *pebbleEngine) startFilter() error {
	value, _, err := e.Get([]byte(commitKey), nil)
	e.memtables.start(commitNumber(value))
	return err
}

// trimFilter removes the commits that have reached the tables from the filter. If a read fails, the next flush repeats this.
func (e *pebbleEngine) trimFilter() {
	pool := e.tables.of([]byte(commitKey))
	if it, err := e.tableIterator(pool); err == nil && pool.put(it) == nil {
		e.memtables.trim(it.commit)
	}
}

// closeIterators closes the idle iterators, which read an earlier state and retain its files.
func (e *pebbleEngine) closeIterators() {
	e.iterators.invalidate()
	e.tables.invalidate()
}

// flushEnded is called by Pebble, with its lock held, when memtables have become tables. No result depends on it.
func (e *pebbleEngine) flushEnded(pebble.FlushInfo) {
	// Closing an iterator may take Pebble's lock, so the next lookup does it. Until then, the memtables use up the block cache.
	e.retaining.Store(true)
	e.flushed.Store(true)
}

func (e *pebbleEngine) Scan(lower, upper []byte, fn func(k, v []byte) bool) error {
	return e.scan(e.db, lower, upper, fn)
}

// newPointIterator creates an iterator for single keys. Unlike Pebble's Get, it uses the Bloom
// filters of the last level, which has most keys. Without them, a lookup of a missing key, such
// as the idempotency key of a new event, would read an index and a data block.
func newPointIterator(r pebble.Reader, onlyTables bool) (*pebble.Iterator, error) {
	return r.NewIter(&pebble.IterOptions{UseL6Filters: true, OnlyReadGuaranteedDurable: onlyTables})
}

// getExact appends the value of a key to buf, which it returns unchanged if the key is missing.
func getExact(it *pebble.Iterator, key, buf []byte) (val []byte, found bool, err error) {
	if !it.SeekPrefixGE(key) || !bytes.Equal(it.Key(), key) {
		return buf, false, it.Error()
	}
	v, err := it.ValueAndErr()
	return append(buf, v...), true, err
}

func (e *pebbleEngine) scan(r pebble.Reader, lower, upper []byte, fn func(k, v []byte) bool) error {
	if err := e.usable(); err != nil {
		return err
	}
	it, err := r.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return e.readError(err)
	}
	var results int64
	for ok := it.First(); ok; ok = it.Next() {
		results++
		if string(it.Key()) == commitKey {
			continue
		}
		v, err := it.ValueAndErr()
		if err != nil || !fn(it.Key(), v) {
			break // the iterator keeps the error
		}
	}
	e.slow.note(it, lower, upper, results)
	err = it.Error()
	if err := firstError(err, it.Close()); err != nil {
		return e.readError(err)
	}
	return e.failure.err() // the scan may have skipped keys if Pebble reported a fatal error
}

// readError classifies an error of Pebble.
func (e *pebbleEngine) readError(err error) error {
	if pebble.IsCorruptionError(err) {
		return fmt.Errorf("storage: %s: %w: %w", e.dir, ErrCorrupt, err)
	}
	return fmt.Errorf("storage: %s: %w", e.dir, err)
}

func (e *pebbleEngine) Apply(b *Batch, sync bool) error {
	if err := e.usable(); err != nil {
		return err
	}
	opts := pebble.NoSync
	if sync {
		opts = pebble.Sync
	}
	if b.Len() == 0 {
		return e.committed(e.db.LogData(nil, opts)) // Pebble skips empty batches, synced ones too
	}
	e.applyMu.Lock()
	defer e.applyMu.Unlock()
	e.memtables.number(b)
	repr, err := b.encode()
	if err != nil {
		return err
	}
	return e.committed(e.apply(b, repr, opts))
}

// committed returns the result of a write, given what Pebble has answered.
func (e *pebbleEngine) committed(err error) error {
	if err != nil {
		e.failure.set(fmt.Errorf("%s: commit: %w", e.dir, err))
	}
	return e.failure.err() // Pebble does not know that its log has failed: see failStopFS
}

func (e *pebbleEngine) diskBytes(lower, upper []byte) uint64 {
	if e.usable() != nil {
		return 0
	}
	size, _ := e.db.EstimateDiskUsage(lower, upper) // without the estimate, the next compaction frees the space
	return size
}

// apply passes the buffer of b to Pebble without copying it. The pebble.Batch belongs to no DB,
// because Pebble would otherwise pool it together with the buffer.
func (e *pebbleEngine) apply(b *Batch, repr []byte, opts *pebble.WriteOptions) error {
	var pb pebble.Batch
	if err := pb.SetRepr(repr); err != nil {
		return err
	}
	e.addToFilters(repr)
	err := e.db.Apply(&pb, opts)
	e.iterators.invalidate()
	e.tables.closeIfOld()
	if e.flushed.Swap(false) {
		e.tables.invalidate()
		e.trimFilter()
	}
	if err != nil || pb.Empty() {
		b.releaseBuffer() // Pebble retains a large batch until it is flushed
	}
	return err
}

// addToFilters notes the keys of a batch. Batches delete ranges only in the index and in the journal, which no filter covers.
func (e *pebbleEngine) addToFilters(repr []byte) {
	for r := batchrepr.Read(repr); ; {
		kind, key, _, ok, _ := r.Next() // Pebble rejects a malformed batch
		if !ok {
			return
		}
		e.memtables.add(key)
		if kind != pebble.InternalKeyKindDelete {
			e.once.add(key)
		}
	}
}

func (e *pebbleEngine) Snapshot() (Snapshot, error) {
	if err := e.usable(); err != nil {
		return nil, err
	}
	return &pebbleSnapshot{engine: e, snap: e.db.NewSnapshot()}, nil
}

// Close flushes the memtable, so that the log is empty and damage to it cannot go unnoticed,
// and unlocks the directory. It does not change the directory of a failed engine.
func (e *pebbleEngine) Close() error {
	if e.closed.Swap(true) {
		return fmt.Errorf("storage: %s: %w", e.dir, ErrClosed)
	}
	e.closeIterators()
	failed := e.failure.err()
	var flushErr error
	if failed == nil && !e.readOnly {
		flushErr = e.flush()
	}
	closeErr := firstError(e.db.Close(), e.lock.Close())
	if failed != nil {
		return failed // later errors of Pebble are consequences of it
	}
	if err := firstError(e.failure.err(), flushErr, closeErr); err != nil {
		return fmt.Errorf("storage: close %s: %w", e.dir, err)
	}
	return nil
}

// flush writes the memtable as the last operation before the engine closes. It avoids Pebble's
// Flush, which retries until it succeeds, on a full disk forever; with many memtables to write,
// even its start waits for that. If flush fails, no data is lost, because the log has
// everything.
func (e *pebbleEngine) flush() error {
	if err := e.db.LogData(nil, pebble.Sync); err != nil {
		return err
	}
	e.failure.disarm()
	done, err := e.db.AsyncFlush()
	if err != nil {
		return err
	}
	<-done
	return nil
}

type pebbleSnapshot struct {
	engine    *pebbleEngine
	snap      *pebble.Snapshot
	iterators iteratorPool
}

func (s *pebbleSnapshot) Get(key, buf []byte) (val []byte, found bool, err error) {
	if err := s.engine.usable(); err != nil {
		return buf, false, err
	}
	it := s.iterators.get()
	if it.Iterator == nil {
		if it.Iterator, err = newPointIterator(s.snap, false); err != nil {
			return buf, false, s.engine.readError(err)
		}
	}
	val, found, err = getExact(it.Iterator, key, buf)
	if err = firstError(err, s.iterators.put(it)); err != nil {
		return buf, false, s.engine.readError(err)
	}
	return val, found, nil
}

func (s *pebbleSnapshot) Scan(lower, upper []byte, fn func(k, v []byte) bool) error {
	return s.engine.scan(s.snap, lower, upper, fn)
}

func (s *pebbleSnapshot) Close() error {
	s.iterators.invalidate()
	return s.snap.Close()
}
