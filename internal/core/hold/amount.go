package hold

import "math"

// Amount is a quantity of tokens, in µtok, and of money, in 10⁻⁹ of a unit. Each node books a share
// of what a call costs.
//
// A weighted bucket counts each class of tokens, such as cached input or output, with its own
// factor. For a hold with such a bucket, split divides Tokens into these classes. It is zero
// otherwise.
type Amount struct {
	Tokens, Money int64
	split         split // of Tokens, in a hold with weighted buckets
}

const (
	// MaxAmount bounds each amount of a hold, and maxBooked what one node books for it. The sum of
	// what 127 nodes have booked thus fits into an int64.
	MaxAmount = 1 << 53
	maxBooked = 1 << 56
)

func (a Amount) plus(b Amount) Amount {
	return Amount{a.Tokens + b.Tokens, a.Money + b.Money, a.split.plus(1, b.split)}
}

func (a Amount) minus(b Amount) Amount {
	return Amount{a.Tokens - b.Tokens, a.Money - b.Money, a.split.plus(-1, b.split)}
}

// atLeast returns the greater number of tokens and the greater amount of money, without classes.
func (a Amount) atLeast(b Amount) Amount {
	return Amount{Tokens: max(a.Tokens, b.Tokens), Money: max(a.Money, b.Money)}
}

// below reports whether a has fewer tokens or less money than b.
func (a Amount) below(b Amount) bool { return a.Tokens < b.Tokens || a.Money < b.Money }

// after is a total order. It breaks ties between statements about a hold, so that all nodes choose
// the same one.
func (a Amount) after(b Amount) bool {
	if a.Tokens != b.Tokens {
		return a.Tokens > b.Tokens
	}
	if a.Money != b.Money {
		return a.Money > b.Money
	}
	return a.split.after(b.split)
}

// bookable reports whether one node may have booked the amount, which is negative if the node has
// returned more than it took. math.MinInt64 needs its own check, because its negation overflows.
func (a Amount) bookable() bool {
	return max(a.Tokens, -a.Tokens, a.Money, -a.Money) <= maxBooked && a.Tokens != math.MinInt64 && a.Money != math.MinInt64
}
