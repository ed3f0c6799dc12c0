package replication

import (
	"time"

	"github.com/openclaw/clawd/crdt"
)

// All nodes delete a row of a live run when it has been idle for Options.Idle, 24 hours by
// default. If each node judged that by its own clock, one could delete a row that another still
// lacks, or that its run is about to continue.
//
// So the writer decides. It announces a stable time in its pages, and every node deletes a row
// only when that time is Idle past the row's last change; see bucket.Outdated. By the same test,
// the writer begins a new generation of the row instead of continuing it. The invariant is that
// the stable time stays less than Idle ahead of every row that some member has not acknowledged.
//
// Suppose that A raises a row from 3 to 5 tokens on Monday at 10:00, while C is cut off. A's
// stable time follows its flushes until one millisecond before Tuesday 10:00, and stops there. A
// and B thus keep the row, and C gets it when it returns on Friday. If they had deleted it on
// Tuesday, their totals would be 5, and C's total would stay 3.

// ownRun is what a replica keeps of the run that it writes. The state lock guards it.
type ownRun struct {
	seq        uint64 // last seq given out
	pushed     uint64 // upto of the last page handed to the push queues
	ackedByAll uint64 // last seq that all members have for certain
	rowTime    int64  // of the last rows: the wall clock, but never going back
	stable     int64  // largest stable time in any page so far
	flushStart int64  // row time when the last completed flush began
	uncertain  bool   // a flush failed whose rows no peer has, and which may be on the disk
	unstored   bool   // rows were published that are not on the disk yet
	partial    uint64 // the last seq in pages that moved no vector
	unacked    []writtenRows
	candidates []stableCandidate // at intervals, oldest first

	flushBegan   int64     // mono ns of the last flush
	followed     flushTime // a flush that not all members have acknowledged yet
	acknowledged int64     // mono ns of the last flush that all have acknowledged
}

// flushTime is up to which seq a flush went, and when it began.
type flushTime struct {
	upto  uint64
	began int64 // mono ns
}

// writtenRows are the own rows up to a seq, with the earliest time that they carry.
type writtenRows struct {
	upto uint64
	ts   int64
}

// stableCandidate is a stable time that the acknowledgements at some instant allowed.
type stableCandidate struct {
	at     int64 // mono ns
	stable int64
	acked  uint64 // by all members
}

// maxUnacked bounds the memory of rows that a member has not acknowledged.
const maxUnacked = 1024

// written notes that members have to acknowledge the rows up to the seq upto, which carry the time
// ts. Every flush and every complete publication calls it, so unacked lists all such rows. It adds
// nothing if the run has no rows, or no new ones.
func (o *ownRun) written(upto uint64, ts int64) {
	n := len(o.unacked)
	if n > 0 && o.unacked[n-1].upto == upto || upto == 0 {
		return
	}
	// Rows with later seqs were published while this flush ran. Their entry covers the rows of the
	// flush, too, and takes the earlier time.
	if n > 0 && o.unacked[n-1].upto > upto {
		o.unacked[n-1].ts = min(o.unacked[n-1].ts, ts)
		return
	}
	if o.unacked = append(o.unacked, writtenRows{upto, ts}); len(o.unacked) > maxUnacked {
		o.mergeUnacked()
	}
}

// mergeUnacked joins pairs of entries. A pair keeps the later seq and the earlier time, so it holds
// the stable time back at least as far, and for at least as long, as its two entries.
func (o *ownRun) mergeUnacked() {
	kept := o.unacked[:0]
	for i := 0; i < len(o.unacked); i += 2 {
		pair := o.unacked[i]
		if i+1 < len(o.unacked) {
			next := o.unacked[i+1]
			pair = writtenRows{next.upto, min(pair.ts, next.ts)}
		}
		kept = append(kept, pair)
	}
	o.unacked = kept
}

// advance moves the stable time as far as the invariant allows. acked is the last seq that all
// members have acknowledged. There are two bounds:
//
//   - An entry of unacked beyond acked allows at most ts + idle − 1 ms, the last time at which its
//     rows are not idle. In the example, that is one millisecond before Tuesday 10:00.
//   - The start of the last completed flush covers the rows that are not in unacked yet, because
//     they carry that time or a later one.
//
// A new stable time takes effect only after it has been a candidate for the lifetime of a message.
// When a partition heals, the known members may acknowledge everything before this node learns of
// a member that has joined on the other side, and that lacks the rows.
func (o *ownRun) advance(now crdt.Instant, acked uint64, idle, messageLife time.Duration) {
	stable := o.flushStart
	for _, w := range o.unacked {
		if w.upto > acked {
			stable = min(stable, w.ts+idle.Milliseconds()-1)
		}
	}
	life := messageLife.Nanoseconds()
	// About 16 candidates cover the lifetime of a message. The first one is the newest that is old
	// enough, if there is any.
	if n := len(o.candidates); n == 0 || now.Mono-o.candidates[n-1].at >= life/16 {
		o.candidates = append(o.candidates, stableCandidate{now.Mono, stable, acked})
	}
	for len(o.candidates) > 1 && o.candidates[1].at <= now.Mono-life {
		o.candidates = o.candidates[1:]
	}
	first := o.candidates[0]
	if first.at > now.Mono-life {
		return
	}
	// The acknowledgements must allow a value both a message's lifetime ago (first) and at present.
	// Suppose that all members had seq 20 then, and that a member with seq 15 has appeared since.
	// ackedByAll is 15, so the entries for 16 to 20 stay in unacked and bound the stable time. The
	// stable time never goes back, because peers may have deleted rows by it.
	o.ackedByAll = min(first.acked, acked)
	o.stable = max(o.stable, min(first.stable, stable))
	for len(o.unacked) > 0 && o.unacked[0].upto <= o.ackedByAll {
		o.unacked = o.unacked[1:]
	}
}

// followAcks returns the start of a flush that all members have acknowledged, or 0 before the first
// one. acked is the last seq that they all have. followAcks follows one flush until they have its
// seq, and then turns to the latest flush, so the result may be older than necessary.
func (o *ownRun) followAcks(acked uint64) (mono int64) {
	if acked >= o.followed.upto {
		o.acknowledged, o.followed = o.followed.began, flushTime{o.seq, o.flushBegan}
	}
	return o.acknowledged
}
