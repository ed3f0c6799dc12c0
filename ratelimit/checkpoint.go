package ratelimit

import (
	"math"
	"time"
)

// Mark is the forfeited amount at the last page of a peer.
type Mark struct {
	Peer uint64 // Peer.ID
	Mark uint64
}

// Checkpoint is the part of a bucket that a restart needs.
type Checkpoint struct {
	Level     int64 // µtok at WallMS
	WallMS    int64 // unix ms
	Forfeited uint64
	Base      uint64 // mark of the peers that have none of their own
	Marks     []Mark
	// Used is the consumption that has not been refilled; it is valid if Known is set. It determines the level under
	// another limit, see Bucket.Resize.
	Used  uint64
	Known bool
	// Cut is the debt that the floor has cut off, and CutMS the time of that in unix ms. Refunds do not return it.
	Cut   uint64
	CutMS int64
	// Window is the log of a sliding window; see Bucket.AppendWindow.
	Window []Taken
	// ResetVersion is the version of the last reset that the caller has applied.
	ResetVersion uint64
}

// Checkpoint advances and returns the part of the bucket that a restart needs; wallMS is the same
// instant as now. Marks are appended to marks, which may be nil.
//
// The checkpoint has the level without predictions, L + Σph. The part above the capacity counts as forfeited.
func (b *Bucket) Checkpoint(now, wallMS int64, l *Limit, v *View, marks []Mark) Checkpoint {
	b.Advance(now, l, v)
	level := b.level
	for _, p := range b.states() {
		level += int64(uint64(p.ph) - p.owed)
		if !v.alone() && p.slot < len(v.Peers) && !v.left(p.slot) {
			marks = append(marks, Mark{Peer: v.Peers[p.slot].ID, Mark: p.f})
		}
	}
	over := max(level-l.Capacity, 0)
	level -= over
	ck := Checkpoint{
		Level: level, WallMS: b.checkpointTime(now, wallMS, l), Forfeited: uint64(over), Marks: marks,
		Used: uint64(l.Capacity-level) + b.above(), Known: true,
	}
	if l.Span > 0 {
		ck.Used = b.usedOfWindow()
	}
	if b.others != nil {
		ck.Forfeited += b.forfeited
		ck.Base = b.base.f
		if h := b.hidden; h != nil && h.current(b.last, l) > 0 {
			ck.Cut, ck.CutMS = h.cut, wallMS-(b.last-h.at)/int64(time.Millisecond)
		}
	}
	return ck
}

// HasPredictions reports whether the level includes predicted consumption of peers, which a checkpoint omits. It does not advance.
func (b *Bucket) HasPredictions() bool {
	for _, p := range b.states() {
		if p.ph >= 1 {
			return true
		}
	}
	return false
}

// Undo returns n µtok that peers have consumed to a checkpoint, because their rows are not stored with it and will arrive again after
// a restart. The part above the capacity counts as forfeited.
func (ck *Checkpoint) Undo(n int64, l *Limit) {
	level := max(ck.Level+n, min(ck.Level, -l.Floor))
	ck.Level = min(level, l.Capacity)
	ck.Forfeited += uint64(level - ck.Level)
	ck.Used = uint64(max(int64(ck.Used)-n, 0))
}

// Restore creates a bucket from a checkpoint: L = min(C, level + r·(wallMS − ck.WallMS)). A wall clock that went back
// adds nothing. If the limit has changed, the level is that of Bucket.Resize. The excess is forfeited and the marks are
// kept, so that late consumption from the time in between finds its credit. Marks of peers that are not in v are
// dropped.
//
// The bucket advances from the time of its checkpoint, so an evicted bucket behaves like an idle one.
func Restore(now, wallMS int64, l *Limit, v *View, ck Checkpoint) Bucket {
	at := now - awayNanos(wallMS, ck.WallMS)
	b := Bucket{level: min(max(ck.Level, -l.floor(v)), l.Capacity), last: at, born: at}
	b.Align(at, ck.WallMS, l)
	if ck.Forfeited|ck.Base != 0 || !v.alone() {
		b.others = newOthers(mark{at: at, f: ck.Base})
		b.forfeited = min(ck.Forfeited, maxForfeited)
	}
	switch {
	case l.Span > 0:
		b.restoreWindow(ck.Window, l)
		used := uint64(l.Capacity - b.level)
		if ck.Known {
			used = ck.Used
		}
		b.fitWindow(used, l, v)
	case ck.Known && l.Period > 0: // It may have been a sliding window; see windowchange.go.
		b.fit(ck.usedWithin(time.Duration(b.carry)), l, v)
	case ck.Known:
		b.fit(ck.Used, l, v)
	}
	if ck.Cut > 0 {
		h := b.needHidden()
		h.cut, h.at = min(ck.Cut, maxForfeited), at-awayNanos(ck.WallMS, ck.CutMS)
	}
	if !v.alone() && l.Span == 0 {
		b.restoreMarks(at, v, ck.Marks)
	}
	b.Advance(now, l, v)
	return b
}

func (b *Bucket) restoreMarks(at int64, v *View, marks []Mark) {
	known := min(len(marks), len(v.Peers))
	if known == 0 {
		return
	}
	b.peers = make([]peerState, 0, known)
	for slot, p := range v.Peers {
		for _, m := range marks {
			if m.Peer == p.ID {
				b.peers = append(b.peers, peerState{slot: slot, mark: mark{at: at, f: m.Mark}})
				break
			}
		}
	}
}

// awayNanos is the time between two readings of the wall clock in ns, between 0 and half of the largest int64.
func awayNanos(wallMS, thenMS int64) int64 {
	const msNanos, most = 1_000_000, math.MaxInt64 / 2
	if wallMS <= thenMS {
		return 0
	}
	ms := uint64(wallMS) - uint64(thenMS)
	return int64(min(ms, most/msNanos)) * msNanos
}
