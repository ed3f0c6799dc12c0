package keyvalue

import (
	"fmt"
	"math"
	"math/big"
	"math/bits"
	"strconv"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A counter can have a fraction. The fractions of its increments add up in a second cell, whose epoch has the highest bit set. Nodes of
// earlier releases store and relay that cell, and read the sum of the whole parts.

// Decimal is a number with twelve decimal places.
type Decimal struct {
	Whole    int64
	Fraction int64 // in units of 1/fractionUnits; it may have either sign
}

const (
	fractionUnits          = 1_000_000_000_000
	fractionBit   crdt.HLC = 1 << 63
)

func fractionKey(tenant, key string, epoch crdt.HLC) string {
	return counterKey(tenant, key, epoch|fractionBit)
}

// parseCounterKey returns the counter to which a cell belongs, and whether the cell has its fractions.
func parseCounterKey(cell string) (k crdt.CounterKey, fraction bool, err error) {
	k, err = crdt.ParseCounterKey(cell)
	fraction = k.Epoch&fractionBit != 0
	k.Epoch &^= fractionBit
	return k, fraction, err
}

// ParseDecimal reads a number in decimal or scientific notation, and rounds it to twelve places.
func ParseDecimal(text []byte) (d Decimal, ok bool) {
	const longest, mantissaBits = 400, 160
	if len(text) > longest {
		return d, false
	}
	rough, err := strconv.ParseFloat(string(text), 64) // ParseFloat bounds the exponent.
	if err != nil || math.IsNaN(rough) || math.Abs(rough) >= 1<<63 {
		return d, false
	}
	if rough == 0 {
		return d, true
	}
	f, _, err := big.ParseFloat(string(text), 10, mantissaBits, big.ToNearestEven)
	if err != nil {
		return d, false
	}
	d.Whole, _ = f.Int64()
	rest, _ := f.Sub(f, new(big.Float).SetInt64(d.Whole)).Float64()
	d.Fraction = int64(math.Round(rest * fractionUnits))
	return d, true
}

// String returns the shortest text of a number whose fraction is from 0 up to 1.
func (d Decimal) String() string {
	if d.Fraction == 0 {
		return strconv.FormatInt(d.Whole, 10)
	}
	if d.Whole < 0 {
		return "-" + Decimal{-(d.Whole + 1), fractionUnits - d.Fraction}.String()
	}
	return strings.TrimRight(fmt.Sprintf("%d.%012d", d.Whole, d.Fraction), "0")
}

func (d Decimal) minus(o Decimal) Decimal { return Decimal{d.Whole - o.Whole, d.Fraction - o.Fraction} }

// plus returns a sum whose fraction is from 0 up to 1. Neither fraction may exceed 1.
func (d Decimal) plus(o Decimal) (sum Decimal, inRange bool) {
	fraction := d.Fraction + o.Fraction
	carry := fraction / fractionUnits
	if fraction%fractionUnits < 0 {
		carry--
	}
	inRange = !overflows(d.Whole, o.Whole) && !overflows(d.Whole+o.Whole, carry)
	return Decimal{d.Whole + o.Whole + carry, fraction - carry*fractionUnits}, inRange
}

// addFractions adds the total of the second cell to the entry of a counter, unless the sum is out of range.
func (e *Entry) addFractions(total crdt.Total) (inRange bool) {
	size, negative := total.Net()
	if size.Hi >= fractionUnits/2 {
		return false
	}
	whole, fraction := bits.Div64(size.Hi, size.Lo, fractionUnits)
	more := Decimal{int64(whole), int64(fraction)}
	if negative {
		more = Decimal{}.minus(more)
	}
	sum, inRange := e.Decimal().plus(more)
	if inRange {
		e.Number, e.Fraction = sum.Whole, sum.Fraction
	}
	return inRange
}

// Decimal returns the value of a counter with its fraction.
func (e *Entry) Decimal() Decimal { return Decimal{e.Number, e.Fraction} }

// CountDecimal is Count for a number with a fraction.
func (t *Txn) CountDecimal(key string, by Decimal) (Decimal, error) {
	it, err := t.item(key)
	if err != nil {
		return Decimal{}, err
	}
	have, isValue := it.entry.Decimal(), it.found && !it.entry.Counter
	if isValue {
		var isNumber bool
		if have, isNumber = ParseDecimal(it.entry.Value); !isNumber {
			return Decimal{}, fmt.Errorf("key %q is not a number: %w", key, ErrType)
		}
	}
	sum, inRange := have.plus(by)
	if !inRange || overflows(it.delta.Whole, by.Whole) {
		return Decimal{}, bucket.ErrOverflow
	}
	if isValue {
		err = t.convert(it, have)
	} else {
		err = t.prepareCounter(it)
	}
	if err != nil {
		return Decimal{}, err
	}
	it.count(by)
	return sum, nil
}

// add adds to the rows of this node. It always writes the first cell, by which the counter exists.
func (s *Store) add(tx commit.Tx, tenant, key string, epoch crdt.HLC, by Decimal) error {
	s.counters.add(key, by.Fraction != 0)
	if by.Fraction != 0 {
		if err := s.buckets.Counters.Count(tx.Now, fractionKey(tenant, key, epoch), by.Fraction); err != nil {
			return err
		}
	}
	return s.buckets.Counters.Count(tx.Now, counterKey(tenant, key, epoch), by.Whole)
}
