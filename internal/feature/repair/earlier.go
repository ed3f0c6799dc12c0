package repair

import (
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/storage"
)

// Releases up to 0.6.0 keep no receipts. This file estimates what they have dropped, and speaks
// their version of the protocol.

// The times, in ms, after which those releases drop an idle row, and forget a sealed run.
const (
	idleRows  = int64(24 * time.Hour / time.Millisecond)
	runMemory = 60 * idleRows
)

// mayLackIdleRows reports whether another store may have dropped rows of a run without a receipt,
// and without waiting for this store. It has waited for its members, but not for a backup, and not
// for a node that has no earlier change of the run's node.
func (x *indexed) mayLackIdleRows(other *indexed, r run) bool {
	first := x.byNode[r.Node].firstRows
	isStranger := first == 0 || first > r.Started
	idleSince := max(x.of(r).Stable, r.Started.WallMS())
	wereIdle := min(r.Stable, other.Since)-idleSince >= idleRows
	return wereIdle && (x.Restored || isStranger)
}

// Judge answers the history of a node of 0.6.0. The verdict counts no missing entries, because that
// node would delete its store if they were many.
func Judge(own, asked *History, now crdt.Instant) *antientropy.Verdict {
	theirs := new(*asked)
	theirs.Runs = slices.Clone(asked.Runs)
	theirs.Since = now.Wall
	for i, r := range theirs.Runs {
		theirs.Runs[i] = withReceipt(r, storage.Receipt{}, math.MaxInt64)
	}
	relation := Relate(theirs, own)
	isMember := !slices.Contains(own.Former, theirs.From) // else its first push tells it to start anew
	v := &antientropy.Verdict{TooOld: isMember && relation.Ahead && !relation.Behind, Have: make(crdt.VersionVector)}
	x := index(own)
	for _, r := range slices.Concat(own.Runs, theirs.Runs) {
		if has := x.of(r); has.Collected {
			v.Have[r.Origin] = math.MaxUint64
		} else if has.Seq > 0 {
			v.Have[r.Origin] = has.Seq
		}
	}
	return v
}

// AskEarlier returns as much of the history of a peer of 0.6.0 as its verdicts show, and whether
// that peer is ahead.
func AskEarlier(own *History, peer crdt.Run, judge func(*History) (*antientropy.Verdict, error)) (theirs *History, ahead bool, err error) {
	question := *own
	question.WithReceipts = false
	question.Runs = slices.DeleteFunc(slices.Clone(own.Runs), func(r run) bool { return r.Forgotten })
	v, err := judge(&question)
	if err != nil {
		return nil, false, err
	}
	x := index(own)
	theirs = &History{From: peer.Node}
	hasUnknownRuns := false
	for o, seq := range v.Have {
		r := run{Run: x.runs[o].Run, Collected: seq == math.MaxUint64, Estimated: seq == math.MaxUint64}
		r.Origin = o
		if !r.Collected {
			r.Seq = seq
		}
		theirs.Runs = append(theirs.Runs, r)
		hasUnknownRuns = hasUnknownRuns || x.runs[o].Seq == 0
	}
	for _, r := range own.Runs {
		if r.Forgotten { // the peer would have forgotten it, too; Merge checks that
			theirs.Runs = append(theirs.Runs, r)
		}
	}
	// The peer allows for dropped idle rows only if it takes the store for a backup.
	hasMet := slices.ContainsFunc(own.Runs, func(r run) bool { return r.Node == peer.Node && r.Origin != peer.Origin && r.Seq > 0 })
	if !v.TooOld && hasUnknownRuns && !hasMet {
		question.Restored = true
		if v, err = judge(&question); err != nil {
			return nil, false, err
		}
	}
	return theirs, v.TooOld, nil
}
