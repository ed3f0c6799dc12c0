package bucket

import (
	"cmp"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// A row sometimes begins a new generation; see rows.go. The own row belongs to this process. A
// capture takes the changes of a bucket into a flush.
//
// A crash loses the consumption since the last flush, and an fsync for each call would be slow. A
// bucket with the durability `reserve` instead stores a high-water mark some way ahead of its
// consumption. The invariant is that it admits only what the mark on disk covers. After a crash,
// the next start charges the part of the mark that no stored row accounts for.
//
// Suppose that a bucket of 1,000 tokens has a step of 10. The first call, for 5 tokens, waits
// until the mark 15 is on disk. A flush then stores the row with 5. A second call for 5 passes
// without waiting, and the node crashes. The next start charges 15 − 5 = 10. That is 5 too many,
// but the second call is not forgotten.
//
// A mark counts from the start of the row's generation, and is stored with the Birth that names
// that generation, or with 0 while there is no row. A flush that begins a generation or deletes the
// row also rewrites the mark, so the stored mark and the stored row always belong together. In the
// example, the first flush stores 15 with the birth 0. The second stores the row with 5, and 15
// again, with the birth of that row.

// reserveMarks are the high-water marks of a bucket whose policy is `reserve`.
type reserveMarks struct {
	mark    uint64 // durable, on the own row; 0 = none
	want    uint64 // asked for in the next flush
	rebirth bool   // the next capture must rewrite the mark, because the row's generation has changed
}

// rebase moves the marks to the next generation of the row, which counts from 0 again. written is
// what the last generation has consumed. Both marks must shrink by that amount, or a crash would
// charge it again: after a row of 5, the mark 15 becomes 10, and covers the same 10 further tokens.
func (m *reserveMarks) rebase(written uint64) {
	m.mark -= min(m.mark, written)
	m.want -= min(m.want, written)
	m.rebirth = true
}

// reserves reports whether there may be a reserve mark for a cell on disk, or in a flush.
func (c *cell) reserves() bool {
	return c.policy != nil && c.limit().Durability == ratelimit.Reserve || c.marks() != (reserveMarks{})
}

// coverLocked reports whether the durable high-water mark covers n more µtok. If not, it asks for
// a higher mark, and the decision has to be made again once that is durable. A request that is
// denied needs no mark.
func (t *Table) coverLocked(sh *shard, c *cell, n int64, out *Outcome) bool {
	need := c.ownConsumed() + uint64(n)
	if need <= c.marks().mark {
		return true
	}
	m := &c.needExtra().marks
	// Only want rises here. It becomes the mark when its flush is durable; see completeShard.
	m.want = max(m.want, need+reserveStep(c.policy)+c.toppedUpStep())
	t.Cells.markDirtyLocked(sh, c)
	out.Wait, out.Again = t.node.RequestFlush(), true
	return false
}

// reserveStep returns how far a new mark lies ahead of the consumption: 1 % of the capacity or one
// second of refill, whichever is more. A budget has no refill.
func reserveStep(p *ratelimit.Compiled) uint64 {
	if p.CountsOnly && p.Plan != nil && !p.Strict {
		return totalStep(p.Plan)
	}
	step := p.Limit.Capacity / 100
	if !p.CountsOnly {
		step = max(step, p.Limit.PerSecond())
	}
	return uint64(step)
}

// defaultTotalStep is totalStep for an agent without a limit of tokens.
const defaultTotalStep = 100_000 * ratelimit.Token

// totalStep is reserveStep for an agent's own bucket if that has no capacity, and only counts the
// agent's total. It is 1 % of the agent's smallest limit of tokens.
func totalStep(plan *ratelimit.Plan) uint64 {
	var smallest int64
	for _, rule := range plan.Rules {
		if rule.Unit == ratelimit.Tokens && (smallest == 0 || rule.Size < smallest) {
			smallest = rule.Size
		}
	}
	return uint64(cmp.Or(smallest/100, defaultTotalStep))
}

// raiseMark writes the reserve mark of a bucket if a call has asked for a higher one, or if
// the row to which the mark refers has begun a new generation.
func (k *capture) raiseMark(c *cell, key string) {
	have := c.marks()
	if have == (reserveMarks{}) || c.kind != crdt.KindBucket {
		return
	}
	m := &c.needExtra().marks
	want := max(have.want, have.mark)
	switch {
	case have.want <= have.mark && !have.rebirth:
		return
	// The row has begun a generation, and nothing is left of the mark. An old mark on disk must go,
	// or the start after a crash would charge it again.
	case want == 0:
		if c.limit().Durability == ratelimit.Reserve {
			k.batch.DeleteHighWater(key)
		}
		m.rebirth = false
		return
	}
	k.batch.PutHighWater(key, storage.HighWater{Birth: c.own.Birth, Mark: want})
	k.marks = append(k.marks, raisedMark{c, c.own.Birth, want})
	m.want, m.rebirth = 0, false
}

// CoverAgain asks for higher marks for a batch that was undone and will be repeated. effects is
// what the batch took. Undoing adds a refund, and does not lower the consumption that the mark
// bounds. If a batch took 10 under a mark of 15, its repetition brings the consumption to 20, and
// would have to wait again. So CoverAgain asks for 25.
func (t *Table) CoverAgain(now crdt.Instant, effects []ratelimit.Effect) error {
	for _, e := range effects {
		if e.Tokens <= 0 {
			continue
		}
		err := t.editor.edit(now, crdt.KindBucket, e.Bucket, lookup{}, func(_ *shard, c *cell) bool {
			if c.policy == nil || c.limit().Durability != ratelimit.Reserve {
				return false
			}
			m := &c.needExtra().marks
			m.want = max(m.want, m.mark) + uint64(e.Tokens)
			return true
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// ChargeMarks charges what the last run may have admitted under reserve marks beyond its flushed
// rows. That is never too little. The excess is what no call has used of a mark, usually at most
// one reserve step. If it has found marks, the next flush must delete them, so that a crash cannot
// charge an agent twice.
func (t *Table) ChargeMarks(now crdt.Instant, last crdt.Origin) (found bool, err error) {
	type mark struct {
		key string
		storage.HighWater
	}
	var marks []mark
	err = t.node.Store.HighWaters(func(key string, hw storage.HighWater) bool {
		marks = append(marks, mark{key, hw})
		return true
	})
	if err != nil {
		return false, err
	}
	for _, hw := range marks {
		var rec storage.Cell
		if _, err := t.node.Store.Cell(crdt.KindBucket, hw.key, &rec); err != nil {
			return false, err
		}
		var flushed uint64
		// A mark with the birth 0 was written while the run had no row, so it is charged in full.
		// Any other mark belongs to the stored row, as the top of the file explains, so the births
		// need no comparison.
		if row := rec.Slot(last); row != nil && hw.Birth != 0 {
			flushed = row.Consumed
		}
		if hw.Mark > flushed {
			if err := t.chargeLost(now, hw.key, hw.Mark-flushed); err != nil {
				return false, err
			}
		}
	}
	return len(marks) > 0, nil
}

// chargeLost books an amount as consumption of this run. It clears the mark that the cell has
// loaded, which belongs to the last run and must cover no call of this one. A bucket with
// CountsOnly has no level, and adjustRights charges only a strict limit.
func (t *Table) chargeLost(now crdt.Instant, key string, amount uint64) error {
	return t.editor.edit(now, crdt.KindBucket, key, lookup{create: true}, func(sh *shard, c *cell) bool {
		if c.marks().mark != 0 {
			c.needExtra().marks.mark = 0
		}
		if !c.policy.CountsOnly {
			c.bucket.Charge(now.Mono, c.limit(), t.View(), int64(min(amount, crdt.MaxCounter)))
		}
		t.adjustRights(now, c, int64(min(amount, crdt.MaxCounter)))
		t.bookLocked(sh, c, now, amount)
		t.Cells.stats.recovered.Add(amount)
		return true
	})
}
