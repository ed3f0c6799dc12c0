package bucket

import (
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// The limit that a caller sends is part of its bucket's key, so an agent has one inline bucket for each limit that its callers ever
// sent. Each of these buckets counts the consumption of all of them. A caller that changes its limit therefore keeps its level, and
// does not get a second quota.

// inlineBase is the part of a cell key that all inline buckets of an agent share: names and epoch.
func inlineBase(key []byte) []byte {
	n := len(placement(key)) + 1
	for n < len(key) && key[n] >= 0x80 {
		n++
	}
	return key[:min(n+1, len(key))]
}

// shareLocked charges n to the siblings of an inline bucket, or refunds it if n is negative.
func (ed *editor) shareLocked(sh *shard, c *cell, now crdt.Instant, n int64) {
	view := ed.binder.view.Load()
	ed.eachSiblingLocked(sh, c, now, func(other *cell) {
		if n >= 0 {
			other.bucket.Charge(now.Mono, other.limit(), view, n)
		} else {
			other.bucket.Refund(now.Mono, other.limit(), view, -n)
		}
	})
}

// catchUpLocked charges a loaded inline bucket with what its siblings have counted meanwhile.
func (ed *editor) catchUpLocked(sh *shard, c *cell, now crdt.Instant) error {
	view := ed.binder.view.Load()
	l := c.limit()
	reset := c.extra().reset
	lower := func(left int64) {
		if over := c.bucket.Level(now.Mono, l, view) - left; over > 0 {
			c.bucket.Charge(now.Mono, l, view, over)
		}
	}
	ed.eachSiblingLocked(sh, c, now, func(other *cell) {
		if other.extra().reset >= reset {
			lower(relimited(other.bucket.Level(now.Mono, other.limit(), view), other.limit(), l))
		}
	})
	var space [keySpace]byte
	name := c.appendKey(space[:0])
	hash := ed.cells.hashOwner(placement(name))
	if !ed.cells.inlineOnDisk.mayHave(hash) {
		return nil
	}
	own := string(name[1:])
	base := string(inlineBase(name)[1:])
	return ed.node.Store.Cells(crdt.KindBucket, base, base, func(key string, rec *storage.Cell) bool {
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

// hasRoomForInlineLocked reports whether a bucket that is not in memory is certain to be within
// maxInline. It reads no disk.
func (ed *editor) hasRoomForInlineLocked(sh *shard, hash uint64, key []byte) bool {
	resident := 0
	sh.eachOf(hash, inlineBase(key), func(*cell) { resident++ })
	return resident < maxInline && !ed.cells.inlineOnDisk.mayHave(hash)
}

// checkInlineLocked refuses one more inline bucket of an agent that has as
// many as allowed. It runs only when a new bucket is about to be made.
func (ed *editor) checkInlineLocked(sh *shard, hash uint64, key string) error {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Inline == "" {
		return err
	}
	k.Inline = ""
	prefix := k.Encode()
	base := appendCellKey(nil, crdt.KindBucket, prefix)
	live := 0
	sh.each(hash, base, func(c *cell) {
		if !c.is(base) {
			live++
		}
	})
	err = ed.node.Store.Cells(crdt.KindBucket, prefix, "", func(key string, _ *storage.Cell) bool {
		if key != prefix && sh.find(hash, appendCellKey(nil, crdt.KindBucket, key)) == nil {
			live++
		}
		return live < maxInline
	})
	if err != nil {
		return err
	}
	if live >= maxInline {
		return fmt.Errorf("%w: at most %d", ErrTooManyInline, maxInline)
	}
	return nil
}

// maxInline is how many inline policies of one agent may live on a node.
const maxInline = 8
