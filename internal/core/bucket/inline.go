package bucket

import (
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// An inline limit is part of its bucket's key, so an agent has one inline bucket for each limit
// that its callers ever sent. A caller must not get a second quota by changing the numbers of a named
// limit. So each of these buckets also counts the consumption of its siblings, which are the limits
// with the same name; ratelimit.Limit.CountsWith has the rule for limits without a name.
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
	wanted, err := ratelimit.ParseInline(k.Inline)
	if err != nil {
		return err
	}
	wanted.IsBeside = false
	k.Inline = ""
	prefix := k.Encode()
	limits := make(map[ratelimit.Limit]bool) // The two buckets of one limit count once.
	note := func(key string) {
		if limit, ok := inlineLimitOf(key); ok {
			limit.IsBeside = false
			limits[limit] = true
		}
	}
	sh.eachOf(hash, appendCellKey(nil, crdt.KindBucket, prefix), func(c *cell) { note(c.key()) })
	err = ed.node.Store.Cells(crdt.KindBucket, prefix, "", func(key string, _ *storage.Cell) bool {
		note(strings.Clone(key)) // The name of the limit is a part of the key.
		return true
	})
	if err != nil || limits[wanted] {
		return err
	}
	return refuseSurplusLimit(&wanted, limits)
}

// refuseSurplusLimit returns ErrTooManyInline if an agent with some limits may not have a further one.
func refuseSurplusLimit(wanted *ratelimit.Limit, limits map[ratelimit.Limit]bool) error {
	counts := make(map[ratelimit.Count]int) // of the limits with a name, or of those without one
	for limit := range limits {
		if (limit.Name == "") == (wanted.Name == "") {
			counts[limit.Count()]++
		}
	}
	switch siblings := counts[wanted.Count()]; {
	case siblings >= maxInline:
		return fmt.Errorf("%w: at most %d with the same name, or fixed windows of one length without a name; give the limit a new name",
			ErrTooManyInline, maxInline)
	case siblings > 0 || len(counts) < maxInlineCounts:
		return nil
	case wanted.Name == "":
		return fmt.Errorf("%w: at most %d without a name; send the same numbers with each call, or name the limit",
			ErrTooManyInline, maxInlineCounts)
	}
	return fmt.Errorf("%w: at most %d names; name a limit after its route or purpose, and put the customer into the agent's name",
		ErrTooManyInline, maxInlineCounts)
}

const (
	// maxInline is how many inline limits of one agent may count each other's consumption.
	maxInline = 8
	// maxInlineCounts is how many names the inline limits of one agent may have, and how many limits
	// without a name may count apart.
	maxInlineCounts = 256
)

// inlineLimitOf returns the limit in the key of a bucket. ok is false for any other bucket, and for a
// kind of limit that only a later release knows.
func inlineLimitOf(key string) (limit ratelimit.Limit, ok bool) {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Inline == "" {
		return limit, false
	}
	limit, err = ratelimit.ParseInline(k.Inline)
	return limit, err == nil
}

// InlineLimits returns the limits that the callers of an agent have sent with their requests, at any node.
func (t *Table) InlineLimits(tenant, agent string) (limits []ratelimit.Limit, err error) {
	keys, err := t.bucketsOf(tenant, agent)
	if err != nil {
		return nil, err
	}
	for _, key := range keys {
		limit, ok := inlineLimitOf(key)
		limit.IsBeside = false
		if ok && !slices.Contains(limits, limit) {
			limits = append(limits, limit)
		}
	}
	return limits, nil
}
