package keyvalue

import (
	"encoding/binary"
	"fmt"
	"math"
	"strconv"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
)

// A counter that expires has a register that refers to it. While the register is visible, the key is the counter of the epoch
// that the register names, on all nodes. When the register expires, it is an expired value like any other: its version is the
// next epoch of the key, and the old rows are void. So all nodes begin the next window in the same epoch without an exchange.
//
// A reference that only gives a counter an expiry, or makes a counter of a number, is derived: its version is the epoch plus 1.
// So it is the same on all nodes, and it loses against every later write, also one that has not arrived yet.
//
// A node of the first release sees a value that expires, and continues in the same new epoch.

// The content types of references. The API accepts no content type without a slash before a space.
const (
	counterReference = "clawd counter"
	setReference     = "clawd set"
)

// counterTombstone marks the tombstone of a counter. Its version is the epoch in which the
// counter begins again, so its age does not end it: members would delete it one after the other,
// and count in two epochs meanwhile. It ends only by the rules of floor.go.
const counterTombstone = "counter"

// referenceVersion begins the value of a reference. A varint with the epoch follows.
const referenceVersion = 1

func referenceValue(epoch crdt.HLC) []byte {
	return binary.AppendUvarint([]byte{referenceVersion}, uint64(epoch))
}

// derivedReference returns the reference to a counter whose expiry was set at a version. That version takes the place of the
// writer, so that the later expiry wins on nodes of all releases.
func derivedReference(epoch crdt.HLC, expires int64, version crdt.HLC) crdt.Register {
	return crdt.Register{
		Value: referenceValue(epoch), Meta: counterReference, ExpiresAt: expires, Version: epoch + 1, Writer: crdt.NodeID(version),
	}
}

func isDerived(reg *crdt.Register) bool {
	epoch, refers := IsReference(reg)
	return refers && reg.Meta == counterReference && reg.Version == epoch+1
}

// IsReference reports whether a register refers to a counter or a set, and to which epoch.
func IsReference(reg *crdt.Register) (epoch crdt.HLC, ok bool) {
	if reg.Deleted || reg.Meta != counterReference && reg.Meta != setReference || len(reg.Value) < 2 || reg.Value[0] != referenceVersion {
		return 0, false
	}
	n, size := binary.Uvarint(reg.Value[1:])
	return crdt.HLC(n), size > 0 && len(reg.Value) == 1+size+len(tailOf(reg))
}

// tailOf returns what follows the epoch in the reference to a set: the version of the last expiry that the reference accounts for.
func tailOf(reg *crdt.Register) []byte {
	if reg.Meta != setReference {
		return nil
	}
	return reg.Value[max(0, len(reg.Value)-8):]
}

// lastExpiryOf reads the tail of the reference to a set.
func lastExpiryOf(reg *crdt.Register) crdt.HLC { return crdt.HLC(binary.BigEndian.Uint64(tailOf(reg))) }

// setValue returns the value of the reference to a set.
func setValue(epoch, lastExpiry crdt.HLC) []byte {
	return binary.BigEndian.AppendUint64(referenceValue(epoch), uint64(lastExpiry))
}

// IsValue reports whether a reader sees the value of a register. Otherwise, the key may be a counter or a set.
func IsValue(reg *crdt.Register, wall int64) bool {
	_, refers := IsReference(reg)
	return reg.Visible(wall) && !refers
}

func isSet(reg *crdt.Register, wall int64) bool {
	_, refers := IsReference(reg)
	return refers && reg.Meta == setReference && reg.Visible(wall)
}

// EpochOf returns the epoch in which a key counts or collects members, if it is not a value.
func EpochOf(reg *crdt.Register, wall int64) crdt.HLC {
	if epoch, refers := IsReference(reg); refers && reg.Visible(wall) {
		return epoch
	}
	return reg.Version
}

// OldestEpoch returns the epoch before which all counters of a key are void. That of a reference lasts until the register
// becomes a tombstone, since rows from before the expiry may arrive late.
func OldestEpoch(reg *crdt.Register) crdt.HLC {
	if epoch, refers := IsReference(reg); refers {
		return epoch
	}
	return reg.Version
}

// CounterExpiry returns when a counter expires, in unix ms, 0 = never.
func CounterExpiry(reg *crdt.Register, wall int64) int64 {
	if _, refers := IsReference(reg); refers && reg.Visible(wall) {
		return reg.ExpiresAt
	}
	return 0
}

func counterKey(tenant, key string, epoch crdt.HLC) string {
	var space [128]byte
	return string(crdt.CounterKey{Tenant: tenant, Name: key, Epoch: epoch}.Append(space[:0]))
}

// wholeNumber reads a value as Redis does: a number has one spelling.
func wholeNumber(value []byte) (n int64, ok bool) {
	var space [20]byte
	if len(value) > len(space) {
		return 0, false
	}
	n, err := strconv.ParseInt(string(value), 10, 64)
	return n, err == nil && string(strconv.AppendInt(space[:0], n, 10)) == string(value)
}

func overflows(a, b int64) bool { return b > 0 && a+b < a || b < 0 && a+b > a }

// Increment adds to a counter, which begins at 0, and returns its new value on this node.
func (t *Txn) Increment(key string, by int64) (int64, error) {
	it, err := t.item(key)
	if err != nil {
		return 0, err
	}
	if it.found && !it.entry.Counter || it.entry.Fraction != 0 {
		return 0, fmt.Errorf("key %q is not a counter of whole numbers: %w", key, ErrType)
	}
	if overflows(it.entry.Number, by) || overflows(it.delta.Whole, by) {
		return 0, bucket.ErrOverflow
	}
	if err := t.prepareCounter(it); err != nil {
		return 0, err
	}
	return it.count(Decimal{Whole: by}), nil
}

// prepareCounter admits an increment of a key that is a counter or is absent, and begins the counter in the second case.
func (t *Txn) prepareCounter(it *item) error {
	if it.refusal != nil {
		return it.refusal
	}
	if it.found {
		return t.checkQuotas(0)
	}
	if err := t.loadExpiry(it); err != nil {
		return err
	}
	if err := t.checkQuotas(counterBytes(t.tenant, it.entry.Key)); err != nil {
		return err
	}
	t.cancelExpiry(it)
	t.anchor(it)
	it.beginCounter(t.Now.Wall)
	return nil
}

// IncrementFor is Increment that also gives the counter an expiry if it has none, unless ttl is 0.
func (t *Txn) IncrementFor(key string, by int64, ttl time.Duration) (Entry, error) {
	it, err := t.item(key)
	if err == nil && ttl > 0 {
		err = t.loadExpiry(it)
	}
	if err == nil {
		_, err = t.Increment(key, by)
	}
	if err != nil {
		return Entry{}, err
	}
	if ttl > 0 && it.entry.ExpiresAt == 0 {
		t.expire(it, t.Now.Wall+max(1, ttl.Milliseconds()))
	}
	return it.entry, nil
}

// Count is Increment that also continues from a value that is a whole number. Its expiry stays.
func (t *Txn) Count(key string, by int64) (int64, error) {
	it, err := t.item(key)
	if err != nil {
		return 0, err
	}
	if !it.found || it.entry.Counter {
		return t.Increment(key, by)
	}
	n, ok := wholeNumber(it.entry.Value)
	if !ok {
		return 0, fmt.Errorf("key %q is not a number: %w", key, ErrType)
	}
	if overflows(n, by) {
		return 0, bucket.ErrOverflow
	}
	if err := t.convert(it, Decimal{Whole: n}); err != nil {
		return 0, err
	}
	return it.count(Decimal{Whole: by}), nil
}

// AdjustCounter brings a counter to a number by adding the difference, so that the increments which
// this node has not seen yet still count. It reports false, and changes nothing, if the key is no
// counter or cannot take the difference.
func (t *Txn) AdjustCounter(key string, to int64) (done bool, err error) {
	it, err := t.head(key)
	if err != nil || !it.entry.Counter || it.refusal != nil {
		return false, err
	}
	have := it.entry.Decimal()
	by := Decimal{Whole: to}.minus(have)
	if have.Whole == math.MinInt64 || overflows(to, -have.Whole) || overflows(it.delta.Whole, by.Whole) {
		return false, nil
	}
	if by == (Decimal{}) {
		return true, nil
	}
	if err := t.prepareCounter(it); err != nil {
		return false, err
	}
	it.count(by)
	return true, nil
}

// Increments calls fn with each cell to which the transaction has added, so that the caller can reverse that.
func (t *Txn) Increments(fn func(cell string, by int64)) {
	for _, it := range t.items {
		if it.counted {
			fn(counterKey(t.tenant, it.entry.Key, it.epoch), it.delta.Whole)
		}
	}
}

func (it *item) beginCounter(wall int64) {
	it.entry, it.found = Entry{Key: it.entry.Key, Counter: true, ExpiresAt: CounterExpiry(&it.reg, wall)}, true
	it.epoch, it.begun = EpochOf(&it.reg, wall), true
}

// count adds a number for which the caller has checked the range, and returns the whole part of the sum.
func (it *item) count(by Decimal) int64 {
	it.counted = true
	it.delta = Decimal{it.delta.Whole + by.Whole, it.delta.Fraction + by.Fraction}
	sum, _ := it.entry.Decimal().plus(by)
	it.entry.Number, it.entry.Fraction = sum.Whole, sum.Fraction
	return it.entry.Number
}
