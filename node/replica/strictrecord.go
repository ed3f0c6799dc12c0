package replica

import (
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/rights"
	"github.com/openclaw/clawd/storage"
)

// The rights of a node are in the checkpoint of the bucket: the level, and marks under numbers that are no
// nodes. The first mark names the node: a new member begins with the records of another one. Each transfer
// has two marks under the number of the other node: given and received.
const (
	strictMark    = usedMark - 3
	strictUsed    = usedMark - 4 // of every budget
	strictBefore  = usedMark - 5
	strictPaused  = usedMark - 6
	strictCarried = usedMark - 7
	strictRoster  = usedMark - 8 // of every limit of concurrency
)

// freezeStrict adds the rights of a bucket to its record. A stock stays there while its limit is not strict, or
// does not exist: other nodes still have what this one gave them.
func (t *cellTable) freezeStrict(c *cell, now Instant, k *storage.Checkpoint) {
	s := c.strict()
	if s == nil || s.kind == refilling && !c.policy.Strict {
		return
	}
	mark := func(number crdt.NodeID, value int64) {
		k.Marks = append(k.Marks, storage.Mark{Node: number, Mark: uint64(value)})
	}
	k.Present, k.WallMS, k.Reset = true, now.Wall, c.rares().reset
	mark(strictMark, int64(t.opts.Node))
	switch s.kind {
	case refilling:
		k.Level = t.strictOf(c, now).left(now.Mono)
	case concurrent:
		mark(strictRoster, int64(s.roster))
	case periodic:
		mark(strictUsed, s.stock.Used)
		if s.before != 0 {
			mark(strictBefore, s.before)
		}
		if s.paused {
			mark(strictPaused, s.pausedAt)
		}
		if s.stock.Carried != 0 {
			mark(strictCarried, s.stock.Carried)
		}
	}
	for _, x := range s.stock.Transfers {
		mark(crdt.NodeID(x.Node), x.Given)
		mark(crdt.NodeID(x.Node), x.Received)
	}
}

// thawStrict continues from the rights in a record. It returns false if the record is to be read as the level
// of an eventual limit.
//
// The time since the record was written does not count: the wall clock may have jumped. What counts is the time
// since the start of this process. A bucket that was used since then leaves the memory only when it is full.
func (t *cellTable) thawStrict(c *cell, k *storage.Checkpoint, now Instant) bool {
	at := slices.IndexFunc(k.Marks, func(m storage.Mark) bool { return m.Node == strictMark })
	if at < 0 || !c.policy.Unfolded {
		return false
	}
	if k.Marks[at].Mark == uint64(t.opts.Node) {
		s := emptyStrict(c)
		if s.thawStock(k.Marks[at+1:]); s.kind == refilling {
			s.shares = t.strict.shares.Load()
			s.bucket = s.shares.Resume(t.strict.startMono, k.Level, c.limit(), s.unit, s.seed)
		}
		c.needRare().strict = s
	}
	t.bindRights(c, now)
	return true
}

func (s *strictCell) thawStock(marks []storage.Mark) {
	s.kind = refilling
	for ; len(marks) > 0; marks = marks[1:] {
		switch number, value := marks[0].Node, int64(marks[0].Mark); {
		case number == strictUsed:
			s.kind, s.stock.Used = periodic, value
		case number == strictBefore:
			s.before = value
		case number == strictPaused:
			s.paused, s.pausedAt = true, value
		case number == strictCarried:
			s.stock.Carried = value
		case number == strictRoster:
			s.kind, s.roster = concurrent, uint64(value)
		case len(marks) > 1 && marks[1].Node == number:
			marks = marks[1:]
			s.stock.Transfers = append(s.stock.Transfers, rights.Transfer{Node: uint64(number), Given: value, Received: int64(marks[0].Mark)})
		}
	}
}
