package bucket

import (
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// An inline limit is part of its bucket's key, so an agent has one inline bucket for each limit
// that its callers ever sent. A caller must not get a second quota by changing its limit. So each
// of these buckets also counts the consumption of its siblings, which are the limits with the same
// name, or all limits without a name.
//
// Suppose that an agent has used 80 tokens of a limit of 100, and a new version of its program
// sends a limit of 120. The new bucket begins with 40, and not with 120. From then on, a call
// under either limit takes from both buckets.

// inlineBase is the part of a cell key that all inline buckets of an agent share. That is the kind,
// the owner, a zero byte, and the epoch, which is the version of the agent's last deletion. The
// limit's name, if it has one, and its numbers follow.
func inlineBase(key []byte) []byte {
	n := len(ownerOf(key)) + 1
	// The epoch is a varint, whose last byte is the first one below 0x80.
	for n < len(key) && key[n] >= 0x80 {
		n++
	}
	return key[:min(n+1, len(key))]
}

// siblingBase is the part of a cell key that an inline bucket shares with its siblings. For a limit
// without a name, the keys of named limits begin with it, too.
func siblingBase(key []byte) []byte {
	base := inlineBase(key)
	_, numbers := ratelimit.CutInlineName(string(key[len(base):]))
	return key[:len(key)-len(numbers)]
}

// shareLocked charges n to the siblings of an inline bucket.
func (ed *editor) shareLocked(sh *shard, c *cell, now crdt.Instant, n int64) {
	view := ed.binder.view.Load()
	ed.eachSiblingLocked(sh, c, now, func(other *cell) { other.bucket.Charge(now.Mono, other.limit(), view, n) })
}

// shareRefundLocked returns n to the siblings of an inline bucket.
func (ed *editor) shareRefundLocked(sh *shard, c *cell, now crdt.Instant, n, takenAt int64) {
	view := ed.binder.view.Load()
	ed.eachSiblingLocked(sh, c, now, func(other *cell) { other.bucket.RefundTakenAt(now.Mono, other.limit(), view, n, takenAt) })
}

// catchUpLocked charges a loaded inline bucket with what its siblings have counted meanwhile.
//
// It converts the level of each sibling to the limit of c, and lowers c to the least of these
// levels. It does not add them up, because each sibling already counts the consumption of all. A
// sliding window also takes over the log of such a sibling, so that the tokens return at their time.
// reset is the version of the last reset that has filled a bucket. A sibling with an earlier
// version still shows consumption that the reset has forgiven, and does not count.
func (ed *editor) catchUpLocked(sh *shard, c *cell, now crdt.Instant) error {
	view := ed.binder.view.Load()
	l := c.limit()
	reset := c.extra().reset
	lower := func(left int64) {
		if over := c.bucket.Level(now.Mono, l, view) - left; over > 0 {
			c.bucket.Charge(now.Mono, l, view, over)
		}
	}
	adoptLog := func(ck ratelimit.Checkpoint) {
		b := ratelimit.Restore(now.Mono, now.Wall, l, view, ck)
		c.bucket.AdoptWindow(now.Mono, l, view, &b)
	}
	ed.eachSiblingLocked(sh, c, now, func(other *cell) {
		switch {
		case other.extra().reset < reset:
		case c.slides() && other.slides():
			ck := other.bucket.Checkpoint(now.Mono, now.Wall, other.limit(), view, nil)
			ck.Window = other.bucket.AppendWindow(nil)
			adoptLog(ck)
		default:
			lower(relimited(other.bucket.Level(now.Mono, other.limit(), view), other.limit(), l))
		}
	})
	var space [keySpace]byte
	name := c.appendKey(space[:0])
	hash := ed.cells.hashOwner(ownerOf(name))
	if !ed.cells.inlineOnDisk.mayHave(hash) {
		return nil
	}
	own := string(name[1:])
	base := string(inlineBase(name)[1:])
	siblings := string(siblingBase(name)[1:])
	return ed.node.Store.Cells(crdt.KindBucket, siblings, siblings, func(key string, rec *storage.Cell) bool {
		// Skip this bucket, records without a level, levels from before the agent's last reset, and
		// the siblings in memory, which were handled above.
		if key == own || !rec.Check.Present || rec.Check.Reset < reset || sh.find(hash, appendCellKey(nil, crdt.KindBucket, key)) != nil {
			return true
		}
		ck := checkpointOf(&rec.Check)
		old, err := ratelimit.ParseInline(key[len(base):])
		switch {
		case err != nil || !l.CountsWith(&old):
		case c.slides() && old.Span > 0:
			adoptLog(ck)
		default:
			ck.Level = relimited(ck.Level, &old, l)
			b := ratelimit.Restore(now.Mono, now.Wall, l, view, ck)
			lower(b.Level(now.Mono, l, view))
		}
		return true
	})
}

// relimited is the level of a bucket under another limit: what was consumed stays
// consumed.
//
// The change adds no debt beyond the new limit's Floor, which is its largest debt, and keeps a debt
// that is deeper already. Suppose that the old capacity is 100, and the new limit has a capacity
// and a Floor of 30. The level 80 becomes 10. The level 20 becomes −30, and not −50. The level −60
// stays.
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
	name, _ := ratelimit.CutInlineName(k.Inline)
	k.Inline = ""
	prefix := k.Encode()
	limits := make(map[string]int) // by name
	count := func(key string) {
		if other, err := crdt.ParseBucketKey(key); err == nil && other.Inline != "" {
			otherName, _ := ratelimit.CutInlineName(other.Inline)
			limits[otherName]++
		}
	}
	sh.eachOf(hash, appendCellKey(nil, crdt.KindBucket, prefix), func(c *cell) { count(c.key()) })
	err = ed.node.Store.Cells(crdt.KindBucket, prefix, "", func(key string, _ *storage.Cell) bool {
		if sh.find(hash, appendCellKey(nil, crdt.KindBucket, key)) == nil {
			count(key)
		}
		return limits[name] < maxInline
	})
	siblings := limits[name]
	delete(limits, "")
	switch {
	case err != nil:
		return err
	case siblings >= maxInline:
		return fmt.Errorf("%w: at most %d with the same name, or without one; give the limit a new name", ErrTooManyInline, maxInline)
	case name != "" && siblings == 0 && len(limits) >= maxInlineNames:
		return fmt.Errorf("%w: at most %d names; name a limit after its route or purpose, and put the customer into the agent's name",
			ErrTooManyInline, maxInlineNames)
	}
	return nil
}

const (
	// maxInline is how many inline limits of one agent may count each other's consumption.
	maxInline = 8
	// maxInlineNames is how many names the inline limits of one agent may have.
	maxInlineNames = 256
)

// InlineLimits returns the limits that the callers of an agent have sent with their requests, at any node.
func (t *Table) InlineLimits(tenant, agent string) (limits []ratelimit.Limit, err error) {
	keys, err := t.bucketsOf(tenant, agent)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		k, err := crdt.ParseBucketKey(key)
		if err != nil {
			return nil, err
		}
		// This skips the agent's own bucket, and a kind of limit that only a later release knows.
		if limit, err := ratelimit.ParseInline(k.Inline); err == nil {
			limits = append(limits, limit)
		}
	}
	return limits, nil
}
