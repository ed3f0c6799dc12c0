package bucket

import (
	"math"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// After a partition or a restart, one row brings all that a peer has consumed in that time. Such a
// row is late. A token bucket and a fixed window set it against the refill that they have forfeited
// meanwhile. A sliding window and a reset need to know when the consumption happened.
//
// A row has only a sum, and the time of its flush. The consumption lies between the row's previous
// time and its new one, and after the last complete page of its peer. Suppose that B had A's row of
// 12:00, heard A until 12:05, and at 12:10 receives the row of 12:08. The new tokens were then taken
// between 12:05 and 12:08.
//
// The times of a row are from its peer's clock. They can only move the consumption within the
// silence, so a wrong clock has no effect on connected nodes.

// lateAfter is the silence from which the rows of a peer are late. An idle peer sends a page each
// second.
const lateAfter = 3 * time.Second

// rowTime says when the new consumption of a row happened.
type rowTime struct {
	flushedMS   int64 // by the clock of its run, unix ms
	isLate      bool
	from, until int64 // mono ns, of a late row
}

// timeOf returns the time of the difference between two versions of a row.
func (bn *binder) timeOf(now crdt.Instant, from *Source, before, joined *crdt.Row) rowTime {
	silentSince := bn.silentSince(now, from.Peer)
	if silentSince >= now.Mono-lateAfter.Nanoseconds() {
		return rowTime{flushedMS: joined.TS}
	}
	previousMS := before.TS
	if before.Seq == 0 {
		previousMS = from.Started
	}
	until := max(monoOf(now, joined.TS), silentSince)
	began := max(monoOf(now, previousMS), silentSince)
	return rowTime{flushedMS: joined.TS, isLate: true, from: min(began, until), until: until}
}

// silentSince returns the instant up to which this node knows all consumption of a peer, in mono
// ns. The peer is -1 for an earlier run of this node.
func (bn *binder) silentSince(now crdt.Instant, peer int) int64 {
	if peers := bn.view.Load().Peers; peer >= 0 && peer < len(peers) {
		if heard := peers[peer].Heard.Load(); heard != 0 {
			return heard
		}
	}
	if bn.absence.fromWall != 0 {
		return monoOf(now, bn.absence.fromWall)
	}
	return math.MinInt64
}

// monoOf converts a time in unix ms to mono ns. A time in the future counts as the present.
func monoOf(now crdt.Instant, wallMS int64) int64 {
	const longestMS = math.MaxInt64 / 4 / int64(time.Millisecond)
	ageMS := now.Wall - max(min(wallMS, now.Wall), now.Wall-longestMS)
	return now.Mono - ageMS*int64(time.Millisecond)
}
