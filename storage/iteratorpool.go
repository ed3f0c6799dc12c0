package storage

import (
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// iteratorPool keeps iterators for lookups of single keys, because creating an iterator and
// opening tables for it takes most of the time of a lookup. An iterator reads the state at its
// creation, so it is valid until the next commit ends.
type iteratorPool struct {
	generation atomic.Uint64 // incremented when existing iterators become outdated
	mu         sync.Mutex
	idle       []pooledIterator
}

// pooledIterator is an iterator with the pool's generation at its creation, or an older one.
type pooledIterator struct {
	*pebble.Iterator
	generation uint64
	commit     uint64 // for an iterator that skips the memtables: the latest commit that it shows
}

// get returns an idle iterator. If there is none, Iterator is nil and the caller creates one.
func (f *iteratorPool) get() pooledIterator {
	f.mu.Lock()
	defer f.mu.Unlock()
	now := f.generation.Load()
	for len(f.idle) > 0 {
		last := f.idle[len(f.idle)-1]
		f.idle = f.idle[:len(f.idle)-1]
		if last.generation == now {
			return last
		}
		_ = last.Close()
	}
	return pooledIterator{generation: now}
}

// put returns an iterator to the pool, or closes it if it is outdated, has failed or exceeds
// the pool's size.
func (f *iteratorPool) put(it pooledIterator) error {
	if it.Error() == nil && f.tryKeep(it) {
		return nil
	}
	return it.Close()
}

func (f *iteratorPool) tryKeep(it pooledIterator) bool {
	f.mu.Lock()
	defer f.mu.Unlock()
	if it.generation != f.generation.Load() || len(f.idle) >= runtime.GOMAXPROCS(0) {
		return false
	}
	f.idle = append(f.idle, it)
	return true
}

// invalidate closes all idle iterators.
func (f *iteratorPool) invalidate() {
	f.generation.Add(1)
	f.mu.Lock()
	defer f.mu.Unlock()
	for i, it := range f.idle {
		_ = it.Close() // its error was reported when it was used
		f.idle[i] = pooledIterator{}
	}
	f.idle = f.idle[:0]
}

// tablePools keeps the iterators that skip the memtables. They outlive commits, because they read
// only keys that no later commit has written; see memtableFilter. Each space of registers and each
// kind of cell has a pool, so that an iterator mostly stays in the tables that it has opened.
type tablePools struct {
	pools  [32]iteratorPool
	closed time.Time // by closeIfOld, which has one caller at a time
}

// tableIteratorLife bounds for how long such iterators keep the tables that a compaction has replaced.
const tableIteratorLife = 100 * time.Millisecond

func (t *tablePools) of(key []byte) *iteratorPool {
	return &t.pools[int(key[len(registerSpace)])%len(t.pools)]
}

func (t *tablePools) closeIfOld() {
	if time.Since(t.closed) >= tableIteratorLife {
		t.closed = time.Now()
		t.invalidate()
	}
}

func (t *tablePools) invalidate() {
	for i := range t.pools {
		t.pools[i].invalidate()
	}
}
