package bucket

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/storage"
)

// An evicted bucket must return as it was. But a part of its state is dated by the monotonic clock,
// which means nothing to another process. That part is the run state. A record names the run that
// has written it, and every other run ignores the run state.
//
// Suppose that a strict part of 100 refills 1 token a second, and has 20 tokens at second 500 of
// the process. The same process loads the record at second 530, and has 50. It must count neither
// from its start, which would give 100, nor by the wall clock, which may have jumped. A later
// process knows only for how long the node has provably run since; see readStrict.

// The marks of the run state. They follow the numbers that package escrow uses. No two successive
// marks have the same number, because package escrow would take such a pair for a node.
const (
	runMark       = usedMark - 32 // the run; the other marks follow it
	rightsAtMark  = usedMark - 33 // rights.Saved.At
	entryMark     = usedMark - 34 // rights.Saved.Entry
	shortfallMark = usedMark - 35 // rights.Saved.Shortfall, unless it is 0
	wholeLeftMark = usedMark - 36 // the estimate of what all nodes have left; see strictwhole.go
	deficitsMark  = usedMark - 37 // the bucket keeps a history of deficits, which may be empty
	lowAtMark     = usedMark - 38 // with the next one, an entry of that history
	lowMark       = usedMark - 39
)

// runState is the run state of a record.
type runState struct {
	hasRights bool // to a strict refilling limit
	rights    rights.Saved
	wholeLeft int64
	deficits  *deficits
}

// writeRunState appends the run state of a bucket to its checkpoint, if it has any.
func (bn *binder) writeRunState(c *cell, now crdt.Instant, k *storage.Checkpoint) {
	hasHistory := c.extra().deficits != nil && !c.isWindow()
	s := c.strict()
	hasRights := s != nil && s.Kind() == escrow.Refilling && c.policy.Strict
	if !k.Present || !hasRights && !hasHistory {
		return
	}
	mark := func(number crdt.NodeID, value int64) {
		k.Marks = append(k.Marks, storage.Mark{Node: number, Mark: uint64(value)})
	}
	mark(runMark, int64(bn.node.Run))
	if hasRights {
		saved := s.Save(now.Mono)
		mark(rightsAtMark, saved.At)
		mark(entryMark, int64(saved.Entry))
		if saved.Shortfall != 0 {
			mark(shortfallMark, saved.Shortfall)
		}
		mark(wholeLeftMark, c.wholeLeft(s, now.Mono))
	}
	if hasHistory {
		mark(deficitsMark, 0)
		for _, low := range c.more.deficits.lows {
			mark(lowAtMark, low.at)
			mark(lowMark, low.amount)
		}
	}
}

// runStateOf returns the run state of a checkpoint. It is empty unless this run has written it.
func (bn *binder) runStateOf(k *storage.Checkpoint) (state runState) {
	isOwn := false
	var lowAt int64
	for _, m := range k.Marks {
		if !isOwn {
			isOwn = m.Node == runMark && crdt.Origin(m.Mark) == bn.node.Run
			continue
		}
		switch value := int64(m.Mark); m.Node {
		case rightsAtMark:
			state.hasRights = true
			state.rights.Level = k.Level
			state.rights.At = value
		case entryMark:
			state.rights.Entry = m.Mark
		case shortfallMark:
			state.rights.Shortfall = value
		case wholeLeftMark:
			state.wholeLeft = value
		case deficitsMark:
			state.deficits = new(deficits)
		case lowAtMark:
			lowAt = value
		case lowMark:
			if state.deficits != nil {
				state.deficits.note(lowAt, value)
			}
		}
	}
	return state
}

// readRunState gives a cell the run state of its record. It returns true if that state has rights,
// which then take the place of the checkpoint. If the limit has become eventual meanwhile, the next
// binding turns them into a level, as for a cell that has stayed in memory.
func (bn *binder) readRunState(c *cell, k *storage.Checkpoint, now crdt.Instant) bool {
	state := bn.runStateOf(k)
	if state.deficits != nil {
		c.needExtra().deficits = state.deficits
	}
	if !state.hasRights {
		return false
	}
	c.needExtra().strict = escrow.Continue(c.key(), c.policy, state.rights, bn.shares.Load())
	c.setWholeLeft(state.rights.At, state.wholeLeft)
	bn.bindRights(c, now)
	return true
}
