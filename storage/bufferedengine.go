package storage

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"math"
	"sync"

	"github.com/cockroachdb/pebble/v2/vfs"
)

// bufferedEngine puts write buffers in front of an engine. A commit writes journal records
// to the engine. Its cells and index entries stay in the active buffer; when that is full, the
// engine receives the last version of each. Everything else (registers, vectors, runs,
// high-water marks) goes to the engine at once, in the same batch as the journal records, so
// that a commit stays atomic. The batch that completes a drain deletes the drained records.
//
// There are at most two buffers: the active one, which receives commits, and the previous one,
// which is being drained. After a crash, the journal restores both as one.
type bufferedEngine struct {
	engine      Engine
	maxBytes    int // journal bytes at which a buffer is full
	maxRecords  int // journal records at which it is full
	recordBytes int // see defaultRecordBytes
	minDrainOps int // minimum number of operations that a commit drains
	lockBatch   int // see defaultLockBatch

	commitMu   sync.Mutex // one commit at a time
	snapshotMu sync.Mutex // no snapshot while a commit becomes visible; locked after commitMu
	out        Batch
	empty      Batch
	self       []byte          // encoded Self; nil = none yet
	guard      uint64          // schema under which the engine has the Self; 0 = none: see guardSelf
	cursor     *drainCursor    // of draining; nil = nothing to drain
	records    []journalRecord // of the commit in progress
	changes    indexChanges

	mu             sync.RWMutex // guards the contents of the buffers
	active         *writeBuffer
	draining       *writeBuffer // nil if the engine has all of it
	visibleRecords int          // records of active that readers see
}

var _ Engine = (*bufferedEngine)(nil)

// maxBufferRecords limits the journal records of a buffer. If calls wait for the disk, there are
// hundreds of commits per second with a few rows each.
const maxBufferRecords = 10_000

// newBufferedEngine adds a write buffer to an engine and restores the buffer's contents from
// the journal.
func newBufferedEngine(engine Engine, bytes int) (*bufferedEngine, error) {
	buffered := &bufferedEngine{
		engine:      engine,
		maxBytes:    bytes,
		maxRecords:  maxBufferRecords,
		minDrainOps: min(max(bytes/bytesPerDrainOp, 1), defaultDrainOps),
		recordBytes: defaultRecordBytes,
		lockBatch:   defaultLockBatch,
		active:      newWriteBuffer(0),
	}
	val, found, err := engine.Get([]byte(selfKey), nil)
	if err != nil {
		return nil, err
	}
	if found {
		buffered.self, buffered.guard = unguardSelf(val)
	}
	if err := buffered.replay(); err != nil {
		return nil, err
	}
	return buffered, nil
}

// replay restores the active buffer from the journal.
func (e *bufferedEngine) replay() error {
	var failed error
	err := e.engine.Scan([]byte(journalSpace), prefixEnd([]byte(journalSpace)), func(key, value []byte) bool {
		var number uint64
		number, failed = trailingNumber(key, journalKeyLen)
		if failed == nil {
			failed = e.restore(number, bytes.Clone(value))
		}
		return failed == nil
	})
	return firstError(failed, err)
}

// restore adds the next record of a journal to the active buffer, which retains the value.
func (e *bufferedEngine) restore(number uint64, value []byte) error {
	if len(e.active.records) == 0 {
		e.active.firstRecord = number
		e.active.index.replayed = true
	}
	if want := e.active.nextRecord(); number != want {
		return journalError(want, errors.New("missing"))
	}
	record, err := decodeJournal(value)
	if err != nil {
		return journalError(number, err)
	}
	e.insert(record)
	return nil
}

// defaultLockBatch is the maximum number of cells or index entries processed per lock
// acquisition.
const defaultLockBatch = 256

// insert adds the records of a commit to the active buffer, and makes them visible together.
func (e *bufferedEngine) insert(records ...journalRecord) {
	first := uint32(len(e.active.records))
	for _, r := range records {
		e.insertCells(r)
	}
	e.changes.read(records, first)
	for i := range e.changes {
		e.mu.Lock()
		e.active.index.apply(&e.changes[i])
		e.mu.Unlock()
	}
	e.mu.Lock()
	e.visibleRecords = len(e.active.records)
	e.mu.Unlock()
}

func (e *bufferedEngine) insertCells(r journalRecord) {
	e.mu.Lock()
	record := e.active.addRecord(r)
	e.mu.Unlock()
	for at := r.cells; at < r.index; {
		e.mu.Lock()
		for n := 0; n < e.lockBatch && at < r.index; n++ {
			at = e.active.putCell(record, at)
		}
		e.mu.Unlock()
	}
}

// Apply implements Engine. It waits for the disk after the batch has become visible, so that a
// stalled disk does not block readers.
func (e *bufferedEngine) Apply(b *Batch, sync bool) error {
	e.commitMu.Lock()
	defer e.commitMu.Unlock()
	if b.Len() > 0 {
		if err := e.write(b); err != nil {
			return err
		}
	}
	if !sync {
		return nil
	}
	e.empty.Reset()
	return e.engine.Apply(&e.empty, true)
}

// write makes a batch visible. Called with commitMu held.
func (e *bufferedEngine) write(b *Batch) error {
	e.snapshotMu.Lock()
	defer e.snapshotMu.Unlock()
	if b.Bytes() > maxBatchBytes {
		return fmt.Errorf("storage: batch of %d bytes exceeds the limit of %d", b.Bytes(), maxBatchBytes)
	}
	if b.unbuffered || b.Bytes() > e.maxBytes {
		return e.writeThrough(b)
	}
	e.rotate()
	e.out.Reset()
	e.records = appendJournal(e.records[:0], b, e.recordBytes)
	defer clear(e.records) // only the buffer may retain them
	journaled, addedBytes := len(e.records) > 0, 0
	for i, r := range e.records {
		e.out.putJournal(e.active.nextRecord()+uint64(i), r.value)
		addedBytes += len(r.value)
	}
	next, done := e.drainStep(addedBytes)
	if done {
		e.out.deleteJournal(e.draining.firstRecord, e.draining.nextRecord())
	}
	needsGuard := journaled && e.guard == 0 && e.self != nil // Data without an owner needs none.
	if needsGuard {
		e.out.putMeta(selfKey, guardSelf(e.self, journalSchema))
	}
	e.out.addOthers(b)
	if err := e.engine.Apply(&e.out, false); err != nil {
		return err // the next commit drains the same operations
	}
	if needsGuard {
		e.guard = journalSchema
	}
	if journaled {
		e.insert(e.records...)
	}
	e.finishStep(next, done)
	return nil
}

// While commits often replace its cells, a buffer grows to replaceGrowth times its size. If it
// then still has few versions of each cell, it grows as much again: draining costs the same for
// each cell, however many versions the cell has.
const replaceGrowth = 4

func (e *bufferedEngine) isFull(buffer *writeBuffer) bool {
	maxBytes := e.maxBytes
	if buffer.oftenReplaces() {
		maxBytes *= replaceGrowth
		if buffer.hasFewVersions() {
			maxBytes *= 2
		}
	}
	return buffer.bytes >= maxBytes || len(buffer.records) >= e.maxRecords
}

// rotate starts a new active buffer if the present one is full and the previous one is drained.
func (e *bufferedEngine) rotate() {
	full := e.active
	if e.cursor != nil || !e.isFull(full) {
		return
	}
	e.mu.Lock()
	e.draining, e.active, e.visibleRecords = full, newWriteBuffer(full.nextRecord()), 0
	e.mu.Unlock()
	e.cursor = &drainCursor{buffer: full, recordCount: len(full.records)}
}

// Each commit waits for the operations that it drains. A buffer is drained with drainSteps commits,
// or with half as many commits as it received if that is more, but with at least defaultDrainOps
// operations per commit.
const (
	drainSteps      = 16
	defaultDrainOps = 256
	bytesPerDrainOp = 512 // reduces defaultDrainOps for a small buffer
)

// drainStep adds the next operations of the draining buffer to the outgoing batch. A commit that adds many bytes to the active
// buffer drains as many, because the active buffer grows without a limit until the other one is empty.
func (e *bufferedEngine) drainStep(addedBytes int) (next *drainCursor, done bool) {
	if e.cursor == nil {
		return nil, false
	}
	cursor := *e.cursor
	ops := cursor.buffer.opCount()
	steady := ops / max(drainSteps, cursor.recordCount/2)
	asMuchAsAdded := int(int64(ops) * int64(addedBytes) / int64(max(cursor.buffer.bytes, 1)))
	done = cursor.next(&e.out, max(e.minDrainOps, steady, asMuchAsAdded+1))
	return &cursor, done
}

// finishStep stores the progress of a successful drainStep.
func (e *bufferedEngine) finishStep(next *drainCursor, done bool) {
	e.cursor = next
	if done {
		e.cursor = nil
		e.mu.Lock()
		e.draining = nil
		e.mu.Unlock()
	}
}

// writeThrough drains the buffers and then commits b directly to the engine.
func (e *bufferedEngine) writeThrough(b *Batch) error {
	if e.dirty() {
		if err := e.drainAll(); err != nil {
			return err
		}
	}
	err := e.engine.Apply(b, false)
	if err == nil && b.self != nil {
		e.self = b.self
	}
	return err
}

// drain is drainAll between two commits.
func (e *bufferedEngine) drain() error {
	e.commitMu.Lock()
	defer e.commitMu.Unlock()
	e.snapshotMu.Lock()
	defer e.snapshotMu.Unlock()
	if !e.dirty() {
		return nil
	}
	return e.drainAll()
}

// drainAll drains both buffers and deletes the journal. It changes nothing that readers see, so it
// need not be durable.
func (e *bufferedEngine) drainAll() error {
	e.out.Reset()
	next := e.active.nextRecord()
	e.out.deleteJournal(0, next)
	if e.guard != 0 {
		e.out.putMeta(selfKey, e.self)
	}
	if e.cursor != nil {
		d := *e.cursor
		d.next(&e.out, math.MaxInt)
	}
	d := drainCursor{buffer: e.active, recordCount: len(e.active.records)}
	d.next(&e.out, math.MaxInt)
	if err := e.engine.Apply(&e.out, false); err != nil {
		return err
	}
	e.guard, e.cursor = 0, nil
	e.out = Batch{} // It has grown to the size of both buffers, which later commits do not need.
	e.mu.Lock()
	e.draining, e.active, e.visibleRecords = nil, newWriteBuffer(next), 0
	e.mu.Unlock()
	return nil
}

// Close implements Engine. It drains the journal, so that earlier releases can open the data.
func (e *bufferedEngine) Close() error {
	e.commitMu.Lock()
	defer e.commitMu.Unlock()
	var err error
	if w, ok := e.engine.(interface{ writable() bool }); e.dirty() && (!ok || w.writable()) {
		err = e.drainAll() // the engine's Close makes it durable
	}
	return firstError(err, e.engine.Close())
}

func (e *bufferedEngine) dirty() bool {
	return e.guard != 0 || e.cursor != nil || len(e.active.records) > 0
}

// Get implements Engine.
func (e *bufferedEngine) Get(key, buf []byte) (val []byte, found bool, err error) {
	return e.get(e.engine, e, nil, key, buf)
}

// get reads a key from the buffers or from base, the engine below them. merged is both together.
// A nil at means the buffers as they are now.
func (e *bufferedEngine) get(base, merged Reader, at *layers, key, buf []byte) (val []byte, found bool, err error) {
	switch {
	case hasSpace(key, cellSpace):
		e.mu.RLock()
		if at == nil {
			now := e.layers()
			at = &now
		}
		o, buffered := at.cell(key)
		e.mu.RUnlock()
		if !buffered {
			return base.Get(key, buf)
		}
		if err := e.usable(); err != nil || !o.set {
			return buf, false, err
		}
		return append(buf, o.val...), true, nil
	case string(key) == selfKey:
		return getSelf(base, key, buf)
	case hasSpace(key, indexSpace), hasSpace(key, journalSpace):
		return getByScan(merged, key, buf)
	}
	return base.Get(key, buf)
}

// getSelf reads the Self with or without its schema guard.
func getSelf(r Reader, key, buf []byte) (val []byte, found bool, err error) {
	have := len(buf)
	val, found, err = r.Get(key, buf)
	self, _ := unguardSelf(val[have:])
	return append(val[:have], self...), found, err // This moves it to the beginning, in place.
}

// getByScan is for keys that are rarely read one by one.
func getByScan(r Reader, key, buf []byte) (val []byte, found bool, err error) {
	err = r.Scan(key, after(bytes.Clone(key)), func(_, v []byte) bool {
		buf, found = append(buf, v...), true
		return false
	})
	return buf, found, err
}

// usable returns the error of a failed or closed engine: its buffers must not be read any more.
func (e *bufferedEngine) usable() error {
	if engine, ok := e.engine.(interface{ usable() error }); ok {
		return engine.usable()
	}
	return nil
}

// Scan implements Engine.
func (e *bufferedEngine) Scan(lower, upper []byte, fn func(k, v []byte) bool) error {
	s, err := e.Snapshot()
	if err != nil {
		return err
	}
	return errors.Join(s.Scan(lower, upper, fn), s.Close())
}

// Snapshot implements Engine. It waits for a commit that is becoming visible, because part of
// the commit is in the engine already.
func (e *bufferedEngine) Snapshot() (Snapshot, error) {
	e.snapshotMu.Lock()
	defer e.snapshotMu.Unlock()
	base, err := e.engine.Snapshot()
	if err != nil {
		return nil, err
	}
	return &bufferedSnapshot{engine: e, base: base, layers: e.layers()}, nil
}

// layers returns what is visible now. Called with snapshotMu or mu held.
func (e *bufferedEngine) layers() layers {
	visible := layers{{e.active, e.visibleRecords}}
	if e.draining != nil {
		visible[1] = layer{e.draining, len(e.draining.records)}
	}
	return visible
}

// Optional interfaces of engines with files.

func (e *bufferedEngine) checkpoint(dir string) error {
	c, ok := e.engine.(checkpointer)
	if !ok {
		return ErrUnsupported
	}
	return c.checkpoint(dir)
}

func (e *bufferedEngine) reclaim(ctx context.Context, lower, upper []byte) error {
	if r, ok := e.engine.(reclaimer); ok {
		return r.reclaim(ctx, lower, upper)
	}
	return nil
}

func (e *bufferedEngine) diskBytes(lower, upper []byte) uint64 {
	if r, ok := e.engine.(reclaimer); ok {
		return r.diskBytes(lower, upper)
	}
	return 0
}

func (e *bufferedEngine) fileSystem() vfs.FS { return e.engine.(checkpointer).fileSystem() }

func (e *bufferedEngine) metrics() Metrics {
	files, ok := e.engine.(meter)
	if !ok {
		return Metrics{}
	}
	m := files.metrics()
	m.WriteBufferBytes = e.bufferedBytes()
	return m
}

// bufferedBytes returns the size of the journal records in both buffers.
func (e *bufferedEngine) bufferedBytes() uint64 {
	e.mu.RLock()
	defer e.mu.RUnlock()
	bytes := e.active.bytes
	if e.draining != nil {
		bytes += e.draining.bytes
	}
	return uint64(bytes)
}
