package replica

import (
	"bytes"
	"math"
	"math/bits"
	"unsafe"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/refill"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// cell is the resident state of one key: its record in the store, the bucket computed from it, and changes that were not flushed yet.
//
// It has the size of three cache lines. The first identifies the key, a decision changes only the second, and a flush the third. State
// that few agents have is in more.
type cell struct {
	kind    crdt.Kind // 0 = this cell is free
	nameLen uint8     // longName: the key is in more
	short   [shortName]byte
	dirty   flushGeneration
	present bool   // the bucket was ever set up (counters of the store have none)
	void    bool   // its agent or counter was deleted
	resend  bool   // the own row was in pages that were never sent
	order   uint32 // position in the dirty list
	bound   uint32 // generation of the policies that policy was looked up in
	used    uint32 // when it was last used here, see tickOf

	bucket          ratelimit.Bucket
	policy          *ratelimit.Compiled
	pendingConsumed uint64 // own increment since the last capture
	consumed        uint64 // low half of the total of everything ever applied, pending included

	refunded uint64   // likewise
	own      crdt.Row // this run's row; Birth 0 = none
	ownDisk  uint64   // seq under which the by-seq index on disk lists it, 0 = not listed
	more     *more
}

const (
	shortName = 46 // a UUID in the tenant "default" still fits
	longName  = 255
)

// flushGeneration distinguishes the dirty cells that the flush in progress has yet to capture from those of the next
// flush.
type flushGeneration uint8

const (
	clean flushGeneration = 0
	// deferred: only rows of peers are new, and they wait for a full flush.
	deferred flushGeneration = 3
)

// generationOf is never clean.
func generationOf(epoch uint64) flushGeneration { return flushGeneration(1 + epoch&1) }

// changed reports whether the next flush takes the cell anyway: more of it costs
// nothing more.
func (c *cell) changed() bool { return c.dirty != clean && c.dirty != deferred }

// more is the state of an agent that other nodes serve, too, or that was used before this run.
type more struct {
	slots []slot // rows of other origins
	*rare
}

// rare is the state that few cells have.
type rare struct {
	name            string // if it is long
	pendingRefunded uint64
	consumedHi      uint64
	refundedHi      uint64
	reset           crdt.HLC // newest reset that was applied
	marks           reserveMarks
	side            *refill.Agent // of a policy with a pool or an adaptive rate
	strict          *strictCell   // of a strict limit
	warnings        warnings
	trend           *ratelimit.Trend         // of a budget with warnings
	sessions        map[string]*sessionCount // of an agent, by the limit that counts them
}

// reserveMarks are the high-water marks of a bucket whose policy is `reserve`.
type reserveMarks struct {
	mark    uint64 // durable, on the own row; 0 = none
	want    uint64 // asked for in the next flush
	rebirth bool   // the own row began a generation since the last capture
}

// rebase moves the marks to the next generation of the row. It moves both, or a crash would charge again what the last generation has
// written.
func (m *reserveMarks) rebase(written uint64) {
	m.mark -= min(m.mark, written)
	m.want -= min(m.want, written)
	m.rebirth = true
}

// slot is one origin's row of a cell.
type slot struct {
	origin    crdt.Origin
	row       crdt.Row
	disk      uint64 // seq under which the by-seq index on disk lists it, 0 = not listed
	collected bool   // the next flush deletes it
}

// is reports whether the cell is that of a key.
func (c *cell) is(key []byte) bool {
	if crdt.Kind(key[0]) != c.kind {
		return false
	}
	if c.nameLen == longName {
		return c.more.name == string(key[1:])
	}
	return bytes.Equal(c.short[:c.nameLen], key[1:])
}

// begin assigns a free cell to a key.
func (c *cell) begin(kind crdt.Kind, key string, now Instant) {
	c.kind, c.used = kind, tickOf(now.Mono)
	if len(key) > shortName {
		c.nameLen = longName
		c.needRare().name = key
		return
	}
	c.nameLen = uint8(copy(c.short[:], key))
}

// key is a copy of the key without its kind: callers may use it after the cell was evicted.
func (c *cell) key() string {
	if c.nameLen == longName {
		return c.more.name
	}
	return string(c.short[:c.nameLen])
}

// borrowKey is key without the copy. The result is valid while the caller holds the lock of the shard.
func (c *cell) borrowKey() string {
	if c.nameLen == longName {
		return c.more.name
	}
	return unsafe.String(&c.short[0], c.nameLen)
}

// appendKey appends kind and key.
func (c *cell) appendKey(b []byte) []byte {
	b = append(b, byte(c.kind))
	if c.nameLen == longName {
		return append(b, c.more.name...)
	}
	return append(b, c.short[:c.nameLen]...)
}

func (c *cell) limit() *ratelimit.Limit { return &c.policy.Limit }

func (c *cell) needMore() *more {
	if c.more == nil {
		c.more = new(more)
	}
	return c.more
}

func (c *cell) needRare() *rare {
	m := c.needMore()
	if m.rare == nil {
		m.rare = new(rare)
	}
	return m.rare
}

// noRare is the rare part of all cells without one. It never changes.
var noRare rare

// rares is the rare part, for reading.
func (c *cell) rares() *rare {
	if c.more == nil || c.more.rare == nil {
		return &noRare
	}
	return c.more.rare
}

func (c *cell) marks() reserveMarks { return c.rares().marks }

// slots are the rows of other origins, collected ones included.
func (c *cell) slots() []slot {
	if c.more == nil {
		return nil
	}
	return c.more.slots
}

// slotOf finds the row of another origin.
func (c *cell) slotOf(o crdt.Origin) *slot {
	slots := c.slots()
	for i := range slots {
		if slots[i].origin == o && !slots[i].collected {
			return &slots[i]
		}
	}
	return nil
}

// listedSlot is slotOf for a row that is in the by-seq index on disk, even if it was collected since.
func (c *cell) listedSlot(o crdt.Origin) *slot {
	slots := c.slots()
	for i := range slots {
		if slots[i].origin == o && slots[i].disk != 0 {
			return &slots[i]
		}
	}
	return nil
}

// needSlot finds the row of another origin or begins it.
func (c *cell) needSlot(o crdt.Origin) *slot {
	if s := c.slotOf(o); s != nil {
		return s
	}
	m := c.needMore()
	m.slots = append(m.slots, slot{origin: o})
	return &m.slots[len(m.slots)-1]
}

func (c *cell) hasOwn() bool { return c.own.Birth != 0 }

// rows counts the rows, collected ones included.
func (c *cell) rows() int {
	n := len(c.slots())
	if c.hasOwn() {
		n++
	}
	return n
}

// total is the sum of everything ever applied.
func (c *cell) total() crdt.Total {
	r := c.rares()
	return crdt.Total{
		Consumed: crdt.Uint128{Hi: r.consumedHi, Lo: c.consumed},
		Refunded: crdt.Uint128{Hi: r.refundedHi, Lo: c.refunded},
	}
}

func (c *cell) setTotal(t crdt.Total) {
	c.consumed, c.refunded = t.Consumed.Lo, t.Refunded.Lo
	if t.Consumed.Hi|t.Refunded.Hi != 0 || c.more != nil && c.more.rare != nil {
		r := c.needRare()
		r.consumedHi, r.refundedHi = t.Consumed.Hi, t.Refunded.Hi
	}
}

// consume books n as consumed by this node.
func (c *cell) consume(n uint64) {
	c.pendingConsumed += n
	sum, carry := bits.Add64(c.consumed, n, 0)
	if carry != 0 {
		c.setTotal(c.total().Add(crdt.Delta{Consumed: n}))
		return
	}
	c.consumed = sum
}

// giveBack books n as refunded by this node.
func (c *cell) giveBack(n uint64) {
	c.needRare().pendingRefunded += n
	c.setTotal(c.total().Add(crdt.Delta{Refunded: n}))
}

// pending is what this node did since the last capture.
func (c *cell) pending() (consumed, refunded uint64) {
	return c.pendingConsumed, c.rares().pendingRefunded
}

// spent is what was consumed and not refunded.
func (c *cell) spent() int64 {
	m := c.rares()
	return ratelimit.Spent(m.consumedHi, c.consumed, m.refundedHi, c.refunded)
}

// refundable is the lifetime consumption that was not refunded.
func (c *cell) refundable() uint64 {
	t := c.total()
	if t.Refunded.Cmp(t.Consumed) >= 0 {
		return 0
	}
	d := t.Consumed.Sub(t.Refunded)
	if d.Hi > 0 {
		return math.MaxUint64
	}
	return d.Lo
}

// lookupLocked finds the cell of a key, and loads it from the store if it is not resident. With create, an unknown key gets a new cell;
// else the result is nil.
func (t *cellTable) lookupLocked(sh *shard, hash uint64, key []byte, now Instant, create bool) (*cell, error) {
	if c := sh.find(hash, key); c != nil {
		return c, nil
	}
	return t.loadLocked(sh, hash, key, now, create)
}

// appendCellKey appends kind and key, by which a shard finds a cell.
func appendCellKey(b []byte, kind crdt.Kind, key string) []byte {
	return append(append(b, byte(kind)), key...)
}

func (t *cellTable) loadLocked(sh *shard, hash uint64, name []byte, now Instant, create bool) (*cell, error) {
	kind, key := crdt.Kind(name[0]), string(name[1:])
	if c := sh.revive(hash, name); c != nil {
		return c, nil
	}
	found, err := t.store.Cell(kind, key, &sh.scratch)
	if err != nil {
		return nil, err
	}
	if !found && !create {
		return nil, nil
	}
	number, c := sh.slab.alloc()
	c.begin(kind, key, now)
	if found {
		t.thaw(c, &sh.scratch, now)
	}
	if kind == crdt.KindBucket {
		t.bindLocked(c, now)
		if err := t.loadMark(c); err != nil {
			sh.slab.release(number)
			return nil, err
		}
		t.applyReset(c, now)
		if c.policy.Inline {
			if err := t.catchUpLocked(sh, c, now); err != nil {
				sh.slab.release(number)
				return nil, err
			}
		}
	}
	sh.index.insert(tagOf(hash), number)
	t.counters.resident.Add(1)
	return c, nil
}

// thaw fills a cell from its record in the store.
func (t *cellTable) thaw(c *cell, rec *storage.Cell, now Instant) {
	c.setTotal(rec.Total)
	for _, s := range rec.Slots {
		if s.Origin == t.run {
			c.own, c.ownDisk = s.Row, s.Row.Seq
			continue
		}
		m := c.needMore()
		if m.slots == nil {
			m.slots = make([]slot, 0, len(rec.Slots))
		}
		m.slots = append(m.slots, slot{origin: s.Origin, row: s.Row, disk: s.Row.Seq})
	}
	if c.kind != crdt.KindBucket || !rec.Check.Present {
		return
	}
	t.bindPolicy(c, now)
	if rec.Check.Reset != 0 {
		c.needRare().reset = rec.Check.Reset
	}
	if t.thawStrict(c, &rec.Check, now) {
		return
	}
	c.bucket = ratelimit.Restore(now.Mono, now.Wall, c.limit(), t.view.Load(), thawCheck(&rec.Check))
	c.present = true
	t.bindRights(c, now)
}

// thawCheck and freeze translate between the bucket's checkpoint and the
// stored one. The store knows peers only; the mark of those without one of
// their own goes under node 0, and the other values under the numbers below.
// Earlier versions skip marks of nodes they do not know.
const (
	usedMark  = ^crdt.NodeID(0) // Checkpoint.Used
	cutMark   = usedMark - 1    // Checkpoint.Cut
	cutMSMark = usedMark - 2    // Checkpoint.CutMS
)

func thawCheck(k *storage.Checkpoint) ratelimit.Checkpoint {
	ck := ratelimit.Checkpoint{Level: k.Level, WallMS: k.WallMS, Forfeited: k.Forfeited, ResetVersion: uint64(k.Reset)}
	for _, m := range k.Marks {
		switch m.Node {
		case 0:
			ck.Base = m.Mark
			continue
		case usedMark:
			ck.Used, ck.Known = m.Mark, true
			continue
		case cutMark:
			ck.Cut = m.Mark
			continue
		case cutMSMark:
			ck.CutMS = int64(m.Mark)
			continue
		}
		ck.Marks = append(ck.Marks, ratelimit.Mark{Peer: uint64(m.Node), Mark: m.Mark})
	}
	return ck
}

func (t *cellTable) freeze(c *cell, now Instant, k *storage.Checkpoint) {
	ck := c.bucket.Checkpoint(now.Mono, now.Wall, c.limit(), t.view.Load(), nil)
	if c.rows() == 0 && ck.Level >= c.limit().Capacity {
		return // an unused full bucket equals an unknown one
	}
	k.Present, k.Level, k.WallMS, k.Forfeited, k.Reset = true, ck.Level, ck.WallMS, ck.Forfeited, c.rares().reset
	for _, m := range ck.Marks {
		k.Marks = append(k.Marks, storage.Mark{Node: crdt.NodeID(m.Peer), Mark: m.Mark})
	}
	if ck.Base != 0 {
		k.Marks = append(k.Marks, storage.Mark{Mark: ck.Base})
	}
	k.Marks = append(k.Marks, storage.Mark{Node: usedMark, Mark: ck.Used})
	if ck.Cut > 0 {
		k.Marks = append(k.Marks, storage.Mark{Node: cutMark, Mark: ck.Cut}, storage.Mark{Node: cutMSMark, Mark: uint64(ck.CutMS)})
	}
}

// bindLocked binds the cell to its policy in the present table, and resizes its bucket to that policy's limit.
func (t *cellTable) bindLocked(c *cell, now Instant) {
	set := t.policies.Load()
	if c.bound == set.Gen && (c.present || c.policy.Unfolded) {
		return
	}
	old := c.policy
	t.bindPolicy(c, now)
	t.bindRights(c, now)
	if c.policy.Unfolded {
		return
	}
	switch {
	case !c.present, old != nil && old.Unfolded: // no level was kept
		c.bucket = ratelimit.NewBucket(now.Mono, c.limit(), t.view.Load())
		c.present = true
		t.leaveStrict(c, now)
	case old != nil && old.Limit != c.policy.Limit:
		// As of the time at which the policy arrived, so that it does not matter when the bucket is used.
		c.bucket.Resize(min(now.Mono, set.Since), &old.Limit, c.limit(), t.view.Load())
	}
}

// bindPolicy looks the cell's policy up in the present table.
func (t *cellTable) bindPolicy(c *cell, now Instant) {
	set := t.policies.Load()
	if c.bound == set.Gen {
		return
	}
	c.policy = set.Of(c.key())
	c.bound = set.Gen
	if t.opts.Refill != nil {
		t.bindSide(c, now)
	}
}
