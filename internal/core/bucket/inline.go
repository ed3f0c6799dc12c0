package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// The limit that a caller sends is part of its bucket's key, so an agent has one inline bucket for each limit that its callers ever
// sent. Each of these buckets counts the consumption of all of them. A caller that changes its limit therefore keeps its level, and
// does not get a second quota. See ADR 21.

// inlineBase is the part of a cell key that all inline buckets of an agent share: names and epoch.
func inlineBase(key []byte) []byte {
	n := len(placement(key)) + 1
	for n < len(key) && key[n] >= 0x80 {
		n++
	}
	return key[:min(n+1, len(key))]
}

// shareLocked charges n to the siblings of an inline bucket, or refunds it if n is negative.
func (t *Table) shareLocked(sh *shard, c *cell, now crdt.Instant, n int64) {
	view := t.view.Load()
	t.eachSiblingLocked(sh, c, now, func(other *cell) {
		if n >= 0 {
			other.bucket.Charge(now.Mono, other.limit(), view, n)
		} else {
			other.bucket.Refund(now.Mono, other.limit(), view, -n)
		}
	})
}

// catchUpLocked charges a loaded inline bucket with what its siblings have counted meanwhile.
func (t *Table) catchUpLocked(sh *shard, c *cell, now crdt.Instant) error {
	view := t.view.Load()
	l := c.limit()
	reset := c.extra().reset
	lower := func(left int64) {
		if over := c.bucket.Level(now.Mono, l, view) - left; over > 0 {
			c.bucket.Charge(now.Mono, l, view, over)
		}
	}
	t.eachSiblingLocked(sh, c, now, func(other *cell) {
		if other.extra().reset >= reset {
			lower(relimited(other.bucket.Level(now.Mono, other.limit(), view), other.limit(), l))
		}
	})
	name := c.appendKey(nil)
	hash := t.hashOwner(placement(name))
	own := string(name[1:])
	base := string(inlineBase(name)[1:])
	return t.node.Store.Cells(crdt.KindBucket, base, base, func(key string, rec *storage.Cell) bool {
		if key == own || !rec.Check.Present || rec.Check.Reset < reset || sh.find(hash, appendCellKey(nil, crdt.KindBucket, key)) != nil {
			return true
		}
		ck := checkpointOf(&rec.Check)
		if old, err := ratelimit.ParseInline(key[len(base):]); err == nil && l.CountsWith(&old) {
			ck.Level = relimited(ck.Level, &old, l)
			b := ratelimit.Restore(now.Mono, now.Wall, l, view, ck)
			lower(b.Level(now.Mono, l, view))
		}
		return true
	})
}

// relimited is the level of a bucket under another limit: what was consumed stays
// consumed.
func relimited(level int64, old, next *ratelimit.Limit) int64 {
	return max(next.Capacity-(old.Capacity-level), min(level, -next.Floor))
}
