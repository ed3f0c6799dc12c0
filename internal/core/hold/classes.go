package hold

import (
	"encoding/binary"
	"math"
	"slices"
	"unique"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// This file lets a hold take different amounts from limits that distinguish classes of tokens. A
// hold takes an estimate before a call, and its settlement corrects that to the used amount. The
// classes are uncached input, cached input, output, and unclassified tokens. A split is a number of
// tokens divided into these four classes. A limit's factors say what one token of each class
// counts, and a bucket with factors is called weighted.
//
// The total alone cannot tell what to return to a weighted bucket. Suppose that a limit counts an
// output token four times. A opens a hold for 1,000 input and 500 output tokens, which takes 3,000.
// B settles it with 1,000 input and 200 output tokens, which count 1,800. B must return 1,200 to
// that bucket, although the total has fallen by only 300.
//
// So each amount of such a hold carries its split, and the hold keeps the factors with which it was
// opened. The invariant is that every node computes the same amount for a bucket from the same
// split, even after the policy has changed.
//
// The amount for a bucket is the sum of each class times its factor. So the difference of two
// splits gives the difference of their amounts: 300 fewer output tokens return 1,200.
//
// Weigh records a weighted bucket when a hold opens. Settlement.split and classified find the split
// of a settlement, and of the target charge. trackCharges applies a change of that split to strict
// limits. appendClasses and readClasses encode the splits in a part.
//
// These amounts carry a split:
//
//   - Held is the estimate.
//   - A part's Used is the usage that was reported to its node.
//   - A part's Booked is what its node has added to its rows. It is negative after a return: B has
//     booked −300 output tokens in the example.
//   - h.charged is what this node has paid for the hold under strict limits; see trackCharges.

// Weighted is the bucket of a limit that distinguishes token classes. A hold keeps the factors
// with which it was opened, so that it returns exactly what it took after the policy has changed.
type Weighted struct {
	Bucket  string
	Factors ratelimit.Factors
}

// split is a ratelimit.Split in one comparable word. That saves memory, because most holds have no
// classes.
type split struct {
	h unique.Handle[ratelimit.Split]
}

func splitOf(s ratelimit.Split) split {
	if s == (ratelimit.Split{}) {
		return split{}
	}
	return split{unique.Make(s)}
}

func (s split) value() ratelimit.Split {
	if s == (split{}) {
		return ratelimit.Split{}
	}
	return s.h.Value()
}

// plus returns s + sign·o.
func (s split) plus(sign int64, o split) split {
	if o == (split{}) {
		return s
	}
	a, b := numbersOf(s.value()), numbersOf(o.value())
	for i := range a {
		a[i] += sign * b[i]
	}
	return splitOf(a.split())
}

// after is an arbitrary total order, by which all nodes choose the same of two splits.
func (s split) after(o split) bool {
	a, b := numbersOf(s.value()), numbersOf(o.value())
	return slices.Compare(a[:], b[:]) > 0
}

// numbers are the parts of a ratelimit.Split in the order in which they are stored.
type numbers [4]int64

func numbersOf(s ratelimit.Split) numbers {
	return numbers{s.Uncached, s.Cached, s.Output, s.Unclassified}
}

func (n numbers) split() ratelimit.Split {
	return ratelimit.Split{Uncached: n[0], Cached: n[1], Output: n[2], Unclassified: n[3]}
}

// ClassesOf returns the classes of valid usage, each at most what one call can take.
func ClassesOf(u *rating.Usage) ratelimit.Classes {
	micro := func(n uint64) int64 { return int64(min(n, ratelimit.MaxTokens)) * ratelimit.Token }
	return ratelimit.Classes{Input: micro(u.InputTokens), Cached: micro(u.CachedInputTokens), Output: micro(u.OutputTokens)}
}

// Weigh adds the bucket of an effect with factors to the terms of the hold that q opens.
func (t *Terms) Weigh(e ratelimit.Effect, q *Request) {
	t.Weighted = append(t.Weighted, Weighted{e.Bucket, *e.Factors})
	t.Held.split = splitOf(q.Classes.Split(q.Tokens))
}

// usedClasses returns the classes of one report: a final one before an interim one, and among those
// the one with the greatest total. It takes no maximum for each class, because an interim report
// may only estimate the classes, and the final one must be able to lower them.
func (h *Hold) usedClasses() ratelimit.Classes {
	if len(h.Parts) == 0 { // Inherit asks for the charge of a hold before any report.
		return ratelimit.Classes{}
	}
	best := &h.Parts[0]
	for i := range h.Parts {
		if p := &h.Parts[i]; p.Settled && !best.Settled || p.Settled == best.Settled && p.Used.after(best.Used) {
			best = p
		}
	}
	return best.Used.split.value().Classes()
}

// split divides the tokens of a settlement. If it states no classes, the input is what was stated
// before and the rest is output. After an estimate of 1,000 input and 500 output tokens, a bare
// total of 1,200 becomes 1,000 input and 200 output tokens, and a total of 800 becomes 800 input
// tokens. If no classes were ever stated, all tokens are unclassified.
//
// Classes.Split counts the tokens beyond the input and the output as unclassified. It never lowers
// a class to fit the total.
func (s *Settlement) split(h *Hold, tokens int64) split {
	if len(h.Weighted) == 0 {
		return split{}
	}
	var none ratelimit.Classes
	c := s.Classes
	if c == none {
		// Take the input from the earlier reports, or else from the estimate. A report with no
		// output and less input than the estimate does not count, because a bare total leaves such
		// a split. In the example, an interim total of 800 leaves 800 input tokens. A later total
		// of 1,200 must still become 1,000 and 200, and not 800 and 400.
		if c = h.usedClasses(); c == none || c.Output == 0 && c.Input < h.heldClasses().Input {
			c = h.heldClasses()
		}
		if c != none {
			c.Input = min(c.Input, tokens)
			c.Cached, c.Output = min(c.Cached, c.Input), tokens-c.Input
		}
	}
	return splitOf(c.Split(tokens))
}

func (h *Hold) heldClasses() ratelimit.Classes { return h.Held.split.value().Classes() }

// classified adds the classes to a target charge. held reports that the held amount still counts,
// because the hold is open, or has expired without returning it. The input and the output then each
// count at least as much as in the hold's estimate.
//
// Suppose that the estimate has 1,000 input and 500 output tokens, and an interim report has 1,200
// and 100. The split then has 1,200 and 500: the extra input counts at once, and the output stays
// reserved. The classes may thus add up to more than charge.Tokens, which is 1,500 here.
func (h *Hold) classified(charge Amount, held bool) Amount {
	if len(h.Weighted) == 0 {
		return charge
	}
	c := h.usedClasses()
	if held {
		least := h.heldClasses()
		if c.Input < least.Input {
			c.Input, c.Cached = least.Input, max(c.Cached, least.Cached)
		}
		c.Output = max(c.Output, least.Output)
	}
	charge.split = splitOf(c.Split(charge.Tokens))
	return charge
}

// WeightedCharges returns what the hold takes from each of its weighted buckets.
func (h *Hold) WeightedCharges(mono int64) []ratelimit.Effect { return h.weigh(h.targetCharge(mono)) }

// weigh returns what an amount counts in each weighted bucket of the hold.
func (h *Hold) weigh(a Amount) (effects []ratelimit.Effect) {
	for i := range h.Weighted {
		w := &h.Weighted[i]
		effects = append(effects, ratelimit.Effect{Bucket: w.Bucket, Tokens: w.Factors.Of(a.split.value()), Factors: &w.Factors})
	}
	return effects
}

// trackCharges notes how a change of a hold changes this node's rights. Only the node with the
// custody of the hold, usually its opener, does that; see charge.go.
//
// h.charged is what the rights have paid for the hold. trackCharge updates its totals of tokens and
// money, for the buckets without factors. The rest of this function chooses the split that belongs
// to those totals, so that a weighted bucket regains its rights at the same moment as the others.
// trackCharge chooses the totals by the first of these rules that applies:
//
//   - While the parts have booked exactly the held amount, the rights pay that amount.
//   - If the expiry returns the held amount, the hold has expired, and a part has booked that
//     return, the rights pay the booked sum, but at least the reported usage.
//   - Otherwise, the rights pay the target charge as if the hold had not expired.
func (t *Table) trackCharges(mono int64, h *Hold) {
	before, tracked := h.charged, h.tracked
	t.trackCharge(mono, h)
	if len(h.Weighted) == 0 || !t.hasCustody(h) {
		return
	}
	// Follow the last two rules. At the time math.MinInt64 no hold has expired, and at
	// math.MaxInt64 every hold has. below reports fewer tokens or less money, and ignores the
	// splits. It is true here under the second rule, and false under the third, which gives exactly
	// the totals of charge.
	//
	// Suppose that the hold of 1,000 input and 500 output tokens has an interim report of 1,200 and
	// 100, and then expires. Until a part books the return, the total stays 1,500, and the split
	// stays 1,200 and 500. The total then falls to 1,300, so the split becomes 1,200 and 100. The
	// rights to the weighted bucket regain 400 × 4 = 1,600.
	//
	// If the reported totals have reached the held ones, as with 1,400 and 100, the expiry lowers
	// only the split. The parts have then booked the return if they have exactly that lower split.
	charge, afterExpiry := h.targetCharge(math.MinInt64), h.targetCharge(math.MaxInt64)
	isReturnBooked := h.booked() == afterExpiry && (!t.loaded || mono >= h.due)
	if h.charged.below(charge) || isReturnBooked {
		charge = afterExpiry
	}
	// The first rule overrides that choice. It matters while Postpone delays the booking of a
	// settlement. After B's settlement with 1,000 and 200, charge already has that split. But the
	// rows still contain all 3,000, so the 1,200 must not return to the rights yet.
	if h.isBookedAsHeld() {
		charge = h.Held
	}
	h.charged.split = charge.split
	// The first charge of a hold, and all charges while the table is loaded from the disk, only set
	// the starting point. The rights have paid those amounts when the hold opened, or before the
	// restart.
	if !tracked || !t.loaded {
		return
	}
	// A positive difference takes rights, and a negative one returns them.
	for _, e := range h.weigh(charge.minus(before)) {
		if e.Tokens != 0 {
			t.charges = append(t.charges, Charge{Buckets: []string{e.Bucket}, Diff: Amount{Tokens: e.Tokens}, Since: h.since()})
		}
	}
}

// appendClasses encodes what segmentClassFormat adds to a part.
func (h *Hold) appendClasses(b []byte, p *Part) []byte {
	b = binary.AppendUvarint(b, uint64(len(h.Weighted)))
	if len(h.Weighted) == 0 {
		return b
	}
	for _, w := range h.Weighted {
		b = appendSplit(crdt.AppendString(b, w.Bucket), ratelimit.Split(w.Factors))
	}
	for _, a := range [...]Amount{h.Held, p.Used, p.Booked} {
		b = appendSplit(b, a.split.value())
	}
	return b
}

func appendSplit(b []byte, s ratelimit.Split) []byte {
	for _, n := range numbersOf(s) {
		b = binary.AppendVarint(b, n)
	}
	return b
}

// readClasses is the reverse of appendClasses.
func readClasses(d *crdt.Reader, t *Terms, p *Part) error {
	t.Weighted = nil
	count := d.Count(1)
	if count == 0 {
		return d.Err()
	}
	valid := count <= maxBuckets
	read := func(least, most int64) ratelimit.Split {
		var n numbers
		for i := range n {
			n[i] = d.Varint()
			valid = valid && least <= n[i] && n[i] <= most
		}
		return n.split()
	}
	for i := 0; i < count && valid; i++ {
		key := d.String(maxBucketKey)
		t.Weighted = append(t.Weighted, Weighted{key, ratelimit.Factors(read(0, int64(ratelimit.MaxWeight)))})
		k, err := crdt.ParseBucketKey(key)
		valid = valid && err == nil && k.Tenant == t.Tenant
	}
	t.Held.split = splitOf(read(0, ratelimit.MaxTokens))
	p.Used.split = splitOf(read(0, ratelimit.MaxTokens))
	p.Booked.split = splitOf(read(-maxBooked/ratelimit.Token, maxBooked/ratelimit.Token))
	if !valid {
		return errPart
	}
	return d.Err()
}
