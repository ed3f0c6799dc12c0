package bucket

import (
	"bytes"
	"math"
	"math/bits"
	"unsafe"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file defines the cell and its accessors.
//
// The invariant is that the total counts each amount once. This process adds an amount to the total
// when it becomes pending, and not again when it enters the own row.
//
// Suppose that A's own row has 30 tokens, B's row has 20, and A has admitted 5 since its last
// flush. A's cell then has one slot, 5 pending tokens, and a total of 55. The next flush raises the
// own row to 35, and leaves nothing pending. If B's row is collected later, the slot goes. The
// total stays 55 in both steps.

// cell is the resident state of one key: its record in the store, the bucket computed from it, and changes that were not flushed yet.
//
// It has the size of three cache lines. The first identifies the key, a decision changes only the second, and a flush the third. State
// that few agents have is in more.
type cell struct {
	kind    crdt.Kind // 0 = this cell is free
	nameLen uint8     // longName: the key is in more
	short   [shortName]byte
	dirty   flushGeneration
	present bool   // the field bucket has been given a level (counters of the store have none)
	void    bool   // its agent or counter was deleted
	resend  bool   // the next flush must send the own row again, even without a change
	order   uint32 // position in the dirty list
	bound   uint32 // generation of the policies that policy was looked up in
	used    uint32 // when it was last used here, see tickOf

	bucket          ratelimit.Bucket
	policy          *ratelimit.Compiled
	pendingConsumed uint64 // own increment since the last capture
	consumed        uint64 // low half of the total of everything ever applied, pending included

	refunded uint64   // low half of the total of all refunds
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

// generationOf returns the mark of the cells that wait for the flush with the number epoch. The
// marks alternate between 1 and 2, so they differ from clean and deferred, and between two
// successive flushes.
func generationOf(epoch uint64) flushGeneration { return flushGeneration(1 + epoch&1) }

// changed reports whether the next flush writes the cell, even if that flush is not a full one. A
// further change of such a cell costs no further write.
func (c *cell) changed() bool { return c.dirty != clean && c.dirty != deferred }

// more is the state of an agent that other nodes serve, too, or that was used before this run.
type more struct {
	slots   []slot       // rows of other origins
	waiting *waitingRows // nil if no row waits for a full flush
	*extra
}

// extra is the state that few cells have.
type extra struct {
	name            string // if it is long
	pendingRefunded uint64
	consumedHi      uint64
	refundedHi      uint64
	reset           crdt.HLC // newest reset that was applied
	annexes         uint8    // number of annexes of its record
	annexesStale    bool     // the next flush writes them anew
	marks           reserveMarks
	adaptive        *refill.Agent   // of a policy with a pool or an adaptive rate
	strict          *escrow.Account // of a strict limit
	warnings        warnings
	trend           *ratelimit.Trend         // of a budget
	deficits        *deficits                // of a bucket that holds take from
	topUps          *control.TopUpSum        // of a budget
	outlasting      int64                    // of a budget; see followEndedPeriods
	keptCredit      int64                    // of a prepaid balance; see ratelimit.KeptCredit
	wallet          *wallet                  // of a prepaid balance of money, once it was used
	allowanceSum    *allowanceSum            // in the wallet, if the cell is such a sum
	sessions        map[string]*sessionCount // of an agent, by the limit that counts them
}

// slot is one origin's row of a cell.
type slot struct {
	origin    crdt.Origin
	row       crdt.Row
	disk      uint64 // seq under which the by-seq index on disk lists it, 0 = not listed
	collected bool   // the next flush deletes it
	waiting   bool   // the row waits for a full flush
	annex     uint8  // as storage.Slot.Annex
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
func (c *cell) begin(kind crdt.Kind, key string, now crdt.Instant) {
	c.kind, c.used = kind, tickOf(now.Mono)
	if len(key) > shortName {
		c.nameLen = longName
		c.needExtra().name = key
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

// slides reports whether the cell is bound to a sliding window.
func (c *cell) slides() bool { return c.policy.Limit.Span > 0 }

// isWindow reports whether the cell is bound to a fixed or a sliding window.
func (c *cell) isWindow() bool { return c.policy.Limit.Period > 0 || c.slides() }

func (c *cell) needMore() *more {
	if c.more == nil {
		c.more = new(more)
	}
	return c.more
}

func (c *cell) needExtra() *extra {
	m := c.needMore()
	if m.extra == nil {
		m.extra = new(extra)
	}
	return m.extra
}

// noExtra is the extra part of all cells without one. It never changes.
var noExtra extra

// extra is the extra part, for reading.
func (c *cell) extra() *extra {
	if c.more == nil || c.more.extra == nil {
		return &noExtra
	}
	return c.more.extra
}

func (c *cell) marks() reserveMarks { return c.extra().marks }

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

// needSlot finds the row of another origin or begins it. It does not reuse a collected slot, so an
// origin can have two slots until a flush deletes the collected one.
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
	r := c.extra()
	return crdt.Total{
		Consumed: crdt.Uint128{Hi: r.consumedHi, Lo: c.consumed},
		Refunded: crdt.Uint128{Hi: r.refundedHi, Lo: c.refunded},
	}
}

// setTotal stores a total. Its high halves are in extra, and count as 0 in a cell without one. So
// setTotal allocates extra only for a high half above 0, but always overwrites existing halves.
func (c *cell) setTotal(t crdt.Total) {
	c.consumed, c.refunded = t.Consumed.Lo, t.Refunded.Lo
	if t.Consumed.Hi|t.Refunded.Hi != 0 || c.more != nil && c.more.extra != nil {
		r := c.needExtra()
		r.consumedHi, r.refundedHi = t.Consumed.Hi, t.Refunded.Hi
	}
}

// consume books n as consumed by this node, in the pending amount and in the total. It checks no
// limit, and leaves the level of the bucket to the caller.
func (c *cell) consume(n uint64) {
	c.pendingConsumed += n
	sum, carry := bits.Add64(c.consumed, n, 0)
	// If the low half overflows, the addition needs all 128 bits. c.consumed does not include n
	// yet, so both paths add n once.
	if carry != 0 {
		c.setTotal(c.total().Add(crdt.Delta{Consumed: n}))
		return
	}
	c.consumed = sum
}

// giveBack books n as refunded by this node. Refunds have their own counter, so a refund lowers no
// count: 35 consumed and 10 refunded are 25 spent.
func (c *cell) giveBack(n uint64) {
	c.needExtra().pendingRefunded += n
	c.setTotal(c.total().Add(crdt.Delta{Refunded: n}))
}

// pending is what this node did since the last capture.
func (c *cell) pending() (consumed, refunded uint64) {
	return c.pendingConsumed, c.extra().pendingRefunded
}

// spent is what all nodes have consumed and not refunded. It is never negative, although a refund
// may arrive before the row with its consumption.
func (c *cell) spent() int64 {
	m := c.extra()
	return ratelimit.Spent(m.consumedHi, c.consumed, m.refundedHi, c.refunded)
}

// spentCredit is what a budget has paid itself: spent, less what allowances have paid. A prepaid balance
// can have got more back than it has paid, if two nodes have each refunded the same charge. That excess
// can be spent, unless the balance is strict, so the result is then negative.
func (c *cell) spentCredit(rule *ratelimit.Rule) int64 {
	spent := c.spent()
	if m := c.extra(); spent == 0 && rule.Prepaid() && !rule.Strict {
		spent = -min(ratelimit.Spent(m.refundedHi, c.refunded, m.consumedHi, c.consumed), math.MaxInt64/4)
	}
	return spent - c.paidByAllowances()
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

// adaptive returns the adaptive state of a bucket, or nil without an adaptive policy.
func (c *cell) adaptive() *refill.Agent {
	if c.more == nil || c.more.extra == nil {
		return nil
	}
	return c.more.adaptive
}

// storedPolicy returns the policy that the cell shares with other agents. An adaptive cell decides
// by a copy of its own, whose name would seldom be in the processor's cache.
func (c *cell) storedPolicy() *ratelimit.Compiled {
	if c.policy.Adaptive {
		if a := c.adaptive(); a != nil {
			return a.StoredPolicy()
		}
	}
	return c.policy
}

func (c *cell) strict() *escrow.Account {
	if c.more == nil || c.more.extra == nil {
		return nil
	}
	return c.more.strict
}

// active reports whether the cell has a row, or will have one.
func (c *cell) active() bool {
	return c.pendingConsumed != 0 || c.hasOwn() || len(c.slots()) > 0
}

// ownConsumed is what this run has consumed since the birth of its row, pending amounts included.
func (c *cell) ownConsumed() uint64 { return c.pendingConsumed + c.own.Consumed }

// ownNet is what this run has consumed and not given back since the birth of its row, or 0 if it
// has given back more. The two zeros are the high halves, which a row does not have.
func (c *cell) ownNet() int64 {
	_, refunded := c.pending()
	return ratelimit.Spent(0, c.ownConsumed(), 0, c.own.Refunded+refunded)
}
