package bucket

import (
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// To collect a row is to delete it, and to keep its amount only in the total of its key. A row
// stays for Options.Idle, a day by default, after its last change, and until all members have it.
//
// A row is short-lived if it may go sooner. That needs a limit that callers send with their requests,
// and ratelimit.ForgetIdlePrefix at the beginning of the limit's name or of the agent's. Such a bucket
// keeps no lifetime total, so the row means nothing once the bucket has refilled. If a bucket of
// 600 tokens refills 1 token a second, its rows stay for 20 minutes. Only the key decides, because
// nodes that disagreed about a policy would collect at different times. For the same reason, the name
// of a limit counts only when no member runs the previous release.

const shortestRowLife = time.Minute

// RowLife returns the time without changes after which the rows of a key are collected.
func (cs *Cells) RowLife(kind crdt.Kind, key string) time.Duration {
	usual := cs.opts.Idle
	if kind != crdt.KindBucket || !strings.Contains(key, ratelimit.ForgetIdlePrefix) {
		return usual
	}
	limit, isInline := inlineLimitOf(key)
	_, agent, _ := strings.Cut(key, "\x00")
	isMarked := strings.HasPrefix(agent, ratelimit.ForgetIdlePrefix) || cs.forgetsLimit(limit.Name)
	if !isInline || !isMarked {
		return usual
	}
	// Only a limit that callers send with their requests (inline) is part of the key. Its rows stay
	// for one time to fill the bucket, and a second one to repay a debt of the same size.
	withDebt := 2 * min(limit.TimeToFill(), usual)
	return min(max(withDebt, shortestRowLife), usual)
}

// forgetsLimit reports whether the name of an inline limit asks the nodes to forget its idle buckets.
func (cs *Cells) forgetsLimit(name string) bool {
	return strings.HasPrefix(name, ratelimit.ForgetIdlePrefix) && !cs.hasOlderMember.Load()
}

// Outdated is the one rule by which an idle row may be collected, and after which its run must
// begin a new generation. stable is the stable time of that run.
//
// A run announces its stable time to all nodes, and keeps it less than idle past every row that
// some member lacks. A new generation counts from 0, so peers add it in full whether or not they
// have deleted the old row.
func Outdated(stable int64, row *crdt.Row, idle time.Duration) bool {
	return stable >= row.TS+idle.Milliseconds()
}

func (cs *Cells) rowLife(c *cell) time.Duration { return cs.RowLife(c.kind, c.borrowKey()) }

func (cs *Cells) isShortLived(c *cell) bool { return cs.rowLife(c) < cs.opts.Idle }

// noteDropped records that only the total of a cell still contains a row. This node cannot send
// that row any more, so a node that lacks it is too far behind for a pull. Short-lived rows are
// left out: a node that lacks one has lost nothing, and must not rebuild its store for that row.
func (cs *Cells) noteDropped(c *cell, run crdt.Origin, seq uint64) {
	if !cs.isShortLived(c) {
		cs.dropped.note(run, seq)
	}
}
