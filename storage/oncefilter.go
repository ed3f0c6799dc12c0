package storage

import (
	"context"
	"math/bits"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
)

// Nearly every idempotency key is new, so a Bloom filter of all stored ones spares most reads from Pebble. The filter must
// never lack a stored key, or a repeated call would be billed twice.
//
// Every write passes pebbleEngine.apply, whether it comes from a call, a peer or a restore. That adds the key before
// Pebble has it. A filter is installed between two commits, and then filled by a scan. So each key is in a commit that the
// scan sees, or in one that adds it. Lookups use the filter only after the scan has ended.

// onceKeys begins the keys of the claims of idempotency keys.
const onceKeys = registerSpace + string(crdt.SpaceOnce)

const (
	// With keysPerWord, about 1 in 200 new keys matches a filter.
	keysPerWord = 4
	// A filter has 32 KiB to 32 MiB. The largest has room for 16 million keys.
	leastFilterWords = 1 << 12
	mostFilterWords  = 1 << 22
)

// onceFilters are the filters of one engine.
type onceFilters struct {
	complete atomic.Pointer[keyFilter] // nil until the first scan has ended
	filling  atomic.Pointer[keyFilter] // of the scan in progress
}

type keyFilter struct {
	words []atomic.Uint64 // a power of two
	room  atomic.Int64    // further keys until the filter is replaced, because it cannot forget the expired ones
}

func newKeyFilter(stored int) *keyFilter {
	words := min(max(1<<bits.Len(uint(2*stored/keysPerWord)), leastFilterWords), mostFilterWords)
	f := &keyFilter{words: make([]atomic.Uint64, words)}
	// Even an overfull filter waits for as many keys as it has begun with, so that scans cost the same for each key.
	f.room.Store(int64(max(words*keysPerWord, 2*stored)))
	return f
}

func (f *keyFilter) place(key []byte) (word *atomic.Uint64, mask uint64) {
	h := xxh3.Hash(key)
	return &f.words[h&uint64(len(f.words)-1)], wordMask(h >> 32)
}

func (f *keyFilter) add(key []byte) {
	if f != nil {
		word, mask := f.place(key)
		word.Or(mask)
		f.room.Add(-1)
	}
}

// add notes a key that a commit is about to write. The caller holds applyMu.
func (o *onceFilters) add(key []byte) {
	if hasSpace(key, onceKeys) {
		o.complete.Load().add(key)
		o.filling.Load().add(key)
	}
}

// excludes reports that the engine certainly lacks a key.
func (o *onceFilters) excludes(key []byte) bool {
	f := o.complete.Load()
	if f == nil || !hasSpace(key, onceKeys) {
		return false
	}
	word, mask := f.place(key)
	return word.Load()&mask != mask
}

// RenewKeyFilter builds the filter of the idempotency keys, if there is none or it is full. That reads all those keys twice.
// Call it regularly, from one goroutine. Without it, lookups are only slower.
func (s *Store) RenewKeyFilter(ctx context.Context) error {
	if r, ok := s.engine.(reclaimer); ok {
		return r.renewKeyFilter(ctx)
	}
	return nil
}

func (e *bufferedEngine) renewKeyFilter(ctx context.Context) error {
	if r, ok := e.engine.(reclaimer); ok {
		return r.renewKeyFilter(ctx)
	}
	return nil
}

func (e *pebbleEngine) renewKeyFilter(ctx context.Context) error {
	if f := e.once.complete.Load(); f != nil && f.room.Load() > 0 {
		return nil
	}
	stored := 0
	if err := e.scanOnceKeys(ctx, func([]byte) { stored++ }); err != nil {
		return err
	}
	next := newKeyFilter(stored)
	e.applyMu.Lock()
	e.once.filling.Store(next)
	e.applyMu.Unlock()
	err := e.scanOnceKeys(ctx, next.add)
	e.applyMu.Lock()
	defer e.applyMu.Unlock()
	if err == nil {
		e.once.complete.Store(next)
	}
	e.once.filling.Store(nil)
	return err
}

func (e *pebbleEngine) scanOnceKeys(ctx context.Context, fn func(key []byte)) error {
	err := e.Scan([]byte(onceKeys), prefixEnd([]byte(onceKeys)), func(key, _ []byte) bool {
		fn(key)
		return ctx.Err() == nil
	})
	return firstError(err, ctx.Err())
}
