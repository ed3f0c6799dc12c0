package crdt

import "math"

// Total is the sum of all deltas ever applied under one key, of all runs and generations. It is not replicated: nodes
// that have applied the same facts have the same total. It remains when the rows are collected.
type Total struct{ Consumed, Refunded Uint128 }

// Add returns the total after one more delta.
func (t Total) Add(d Delta) Total {
	return Total{t.Consumed.Add64(d.Consumed), t.Refunded.Add64(d.Refunded)}
}

// Plus returns the total of both.
func (t Total) Plus(o Total) Total {
	return Total{t.Consumed.Add(o.Consumed), t.Refunded.Add(o.Refunded)}
}

// Net returns |Consumed − Refunded| and whether the difference is below zero.
func (t Total) Net() (magnitude Uint128, negative bool) {
	if t.Consumed.Cmp(t.Refunded) < 0 {
		return t.Refunded.Sub(t.Consumed), true
	}
	return t.Consumed.Sub(t.Refunded), false
}

// Int64 returns Consumed − Refunded. Beyond the range of int64, it returns the nearest value and exact = false.
func (t Total) Int64() (v int64, exact bool) {
	m, negative := t.Net()
	switch {
	case m.Hi == 0 && m.Lo <= math.MaxInt64 && !negative:
		return int64(m.Lo), true
	case m.Hi == 0 && m.Lo <= 1<<63 && negative:
		return -int64(m.Lo), true
	case negative:
		return math.MinInt64, false
	}
	return math.MaxInt64, false
}

// Minus returns the total without a part of it.
func (t Total) Minus(part Total) Total {
	return Total{Consumed: t.Consumed.Sub(part.Consumed), Refunded: t.Refunded.Sub(part.Refunded)}
}

// Covers reports whether t can have grown from o.
func (t Total) Covers(o Total) bool {
	return t.Consumed.Cmp(o.Consumed) >= 0 && t.Refunded.Cmp(o.Refunded) >= 0
}
