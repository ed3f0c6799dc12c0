package register

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
)

// cache has copies of what the disk has under some keys, also that it has nothing. A lookup on disk costs ten times as much. The lock
// of the buffer guards it, and a register in the buffer is newer.
type cache struct {
	entries map[string]*cached
	bytes   int
}

type cached struct {
	reg   crdt.Register
	found bool
	used  bool // since eviction last met it
}

// cachedOverhead is about what an entry takes in memory besides its key and value.
const cachedOverhead = 192

func (c *cached) bytes(key string) int { return cachedOverhead + len(key) + cap(c.reg.Value) }

// put replaces the entry of a key. One that would take more than a small part of the cache only removes the old one.
func (c *cache) put(key string, reg *crdt.Register, found bool, most int) {
	next, e := cached{reg: *reg, found: found}, c.entries[key]
	if e != nil {
		c.bytes -= e.bytes(key)
		next.used = true
	}
	if next.bytes(key) > most/maxCachedPart {
		delete(c.entries, key)
		return
	}
	if e == nil {
		e = new(cached)
		if c.entries == nil {
			c.entries = make(map[string]*cached)
		}
		c.entries[key] = e
	}
	*e = next
	if c.bytes += e.bytes(key); c.bytes > most {
		c.shrink(most - most/maxCachedPart)
	}
}

// maxCachedPart bounds one entry, and what one eviction frees, to this fraction of the cache.
const maxCachedPart = 256

// shrink evicts entries in the random order of the map. One that was used gets a second chance.
func (c *cache) shrink(to int) {
	for c.bytes > to {
		for key, e := range c.entries {
			if e.used {
				e.used = false
				continue
			}
			delete(c.entries, key)
			if c.bytes -= e.bytes(key); c.bytes <= to {
				return
			}
		}
	}
}

// CacheBytes returns the size of the cache.
func (s *Store) CacheBytes() int { return s.opts.CachedBytes }

// Prefetch reads registers into the cache, in the order of their keys, until they would fill it.
func (s *Store) Prefetch(keys []string) {
	keys = slices.DeleteFunc(keys, func(key string) bool { return !s.caches(key) })
	slices.Sort(keys)
	for left := s.opts.CachedBytes; left > 0 && len(keys) > 0; keys = keys[1:] {
		reg, _, _ := s.Get(keys[0]) // the read that follows reports an error
		left -= cachedOverhead + len(reg.Value)
	}
}
