package storage

import (
	"runtime"
	"sync"
	"sync/atomic"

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

// invalidate closes all idle iterators. Every commit calls it before it returns.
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
