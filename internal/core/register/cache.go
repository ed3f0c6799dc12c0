package register

import (
	"hash/maphash"
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// cache has copies of what the disk has under some keys, and remembers keys under which the disk
// has nothing. A lookup on disk costs ten times as much. The lock of the buffer guards the cache,
// and a register in the buffer is newer than its copy here.
//
// Entries are bytes in large segments, because the garbage collector would otherwise follow
// millions of pointers. A new state replaces an entry in place if it fits. A full cache drops its
// oldest segment.
type cache struct {
	seed         maphash.Seed
	maxBytes     int
	segmentBytes int

	index    map[uint64]cacheLocation // by the hash of the key; of two keys with one hash, the later stays
	segments [][]byte                 // the oldest first
	dropped  uint32                   // the number of segments before these
	lastMeta string                   // saves the allocation of a repeated content type
}

type cacheLocation struct{ segment, offset uint32 }

const (
	maxSegmentBytes = 1 << 20
	minSegments     = 16
	// An entry takes at most this fraction of a segment.
	maxEntryPart = 16
	// indexBytes is about what an entry takes in the index.
	indexBytes = 32
)

func newCache(maxBytes int) cache {
	return cache{
		seed: maphash.MakeSeed(), maxBytes: maxBytes, segmentBytes: min(maxBytes/minSegments, maxSegmentBytes),
		index: make(map[uint64]cacheLocation),
	}
}

func (c *cache) bytes() int { return len(c.segments)*c.segmentBytes + len(c.index)*indexBytes }

// find returns the entry of a key, or nil. The next put may change the entry.
func (c *cache) find(key string) cacheEntry {
	at, listed := c.index[maphash.String(c.seed, key)]
	if !listed {
		return nil
	}
	e := entryAt(c.segments[at.segment-c.dropped], int(at.offset))
	if string(e.key()) != key {
		return nil
	}
	return e
}

// get returns a copy of what the cache knows of a key.
func (c *cache) get(key string) (reg crdt.Register, found, known bool) {
	e := c.find(key)
	if e == nil || !e.found() {
		return reg, false, e != nil
	}
	reg, meta := e.read()
	reg.Value = append([]byte(nil), reg.Value...)
	if c.lastMeta != string(meta) {
		c.lastMeta = string(meta)
	}
	reg.Meta = c.lastMeta
	return reg, true, true
}

// put replaces the entry of a key. A register that is too large only removes the old entry.
func (c *cache) put(key string, reg *crdt.Register, found bool) {
	size := entrySize(key, reg)
	if e := c.find(key); len(e) >= size {
		e.write(key, reg, found)
		return
	}
	hash := maphash.String(c.seed, key)
	if size > c.segmentBytes/maxEntryPart {
		delete(c.index, hash)
		return
	}
	last := len(c.segments) - 1
	if last < 0 || len(c.segments[last])+size > c.segmentBytes {
		c.segments = append(c.segments, make([]byte, 0, c.segmentBytes))
		last++
	}
	offset := len(c.segments[last])
	c.segments[last] = c.segments[last][:offset+size]
	cacheEntry(c.segments[last][offset:]).write(key, reg, found)
	c.index[hash] = cacheLocation{c.dropped + uint32(last), uint32(offset)}
	for c.bytes() > c.maxBytes {
		c.dropOldest()
	}
}

func (c *cache) dropOldest() {
	segment := c.segments[0]
	for offset := 0; offset < len(segment); {
		e := entryAt(segment, offset)
		if hash := maphash.Bytes(c.seed, e.key()); c.index[hash].segment == c.dropped {
			delete(c.index, hash)
		}
		offset += len(e)
	}
	c.segments = slices.Delete(c.segments, 0, 1)
	c.dropped++
}

// PrefetchBytes returns how much one call of Prefetch reads at most.
func (s *Store) PrefetchBytes() int { return min(s.opts.CachedBytes, s.opts.WaitingBytes/3) }

// Prefetch reads registers into the cache, in the order of their keys.
func (s *Store) Prefetch(keys []string) {
	keys = slices.DeleteFunc(keys, func(key string) bool { return !s.caches(key) })
	slices.Sort(keys)
	for left := s.PrefetchBytes(); left > 0 && len(keys) > 0; keys = keys[1:] {
		reg, _, _ := s.Head(keys[0]) // the read that follows reports an error
		left -= indexBytes + entrySize(keys[0], &reg)
	}
}
