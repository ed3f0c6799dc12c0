package ratelimit

import (
	"cmp"
	"slices"
	"time"
)

// Usage can reach a node long after it has happened, for example after an outage. Suppose that a
// customer may make 60 calls a minute, and has made 24 a minute for an hour. If the node took those
// 1,440 calls from the present bucket, it would deny a customer that has never exceeded its rate.
//
// A rate therefore takes only the larger of two parts of late usage:
//
//   - The recent part is what happened within the limit's memory. That is the current fixed window,
//     the length of a sliding window, or the time in which a token bucket fills. In the example, the
//     recent part is 24 calls.
//   - The excess is what all refill since the first call could not have paid.
//
// The recent part gets no credit for refill, because other calls may have used that refill. With
// such a credit, each event of one token that arrives a second late would be free under this limit,
// however many of them arrived.

// Age says how long ago the first and the last of some calls happened. The calls count as evenly
// spread between the two. The zero value is the present.
type Age struct{ First, Last time.Duration }

// memory returns for how many ns a call has an effect on the limit. wall is the time in unix ms.
func (l *Limit) memory(wall int64) int64 {
	switch {
	case l.Period > 0:
		return wall%(l.Period/int64(time.Millisecond))*int64(time.Millisecond) + 1
	case l.Span > 0:
		return l.Span
	}
	return int64(l.TimeToFill())
}

// Remembers reports whether any of the calls has happened within the limit's memory.
func (l *Limit) Remembers(age Age, wall int64) bool { return int64(age.Last) < l.memory(wall) }

// recentPart returns how much of n has happened within a memory, in whole tokens unless that is all.
func (a Age) recentPart(n, memory int64) int64 {
	switch {
	case int64(a.First) < memory:
		return n
	case int64(a.Last) >= memory:
		return 0
	}
	return mulDiv(n, memory-int64(a.Last), int64(a.First-a.Last)) / Token * Token
}

// refillSince returns how much the limit has refilled since an instant of the past.
func (l *Limit) refillSince(ago time.Duration, wall int64) int64 {
	dt := int64(ago)
	var elapsed int64 // of the fixed window of that instant
	switch {
	case l.Period > 0:
		elapsed = ((l.memory(wall)-1-dt)%l.Period + l.Period) % l.Period
	case l.Span > 0:
		dt -= dt % l.Span
	}
	added, _ := l.refill(dt, uint64(elapsed))
	return int64(min(added, maxMicro))
}

// StillOwed returns how much of n µtok of late usage the limit takes now. wall is in unix ms.
func (l *Limit) StillOwed(n int64, age Age, wall int64) int64 {
	deepestFall := l.Capacity + l.Floor
	excess := min(n-l.refillSince(age.First, wall), deepestFall-l.refillSince(age.Last, wall))
	return max(age.recentPart(n, l.memory(wall)), excess/Token*Token)
}

// WithinAverageRate returns how much of n µtok of late usage a caller can have taken since its first
// call, at the average rate of a sliding window. The result is n, or else whole tokens.
func (l *Limit) WithinAverageRate(n int64, age Age) int64 {
	return min(n, mulDiv(l.Capacity, min(int64(age.First), l.Span), l.Span)/Token*Token)
}

// Backdate moves the newest n µtok of a sliding window to the time of their calls, so that they
// return one window after those calls. Other algorithms keep no times.
func (b *Bucket) Backdate(n int64, age Age, l *Limit) {
	w := b.log()
	if w == nil || b.debt() > 0 || int64(age.Last) >= l.Span {
		return
	}
	n = min(n, w.sum)
	for i, rest := len(w.entries)-1, n; rest > 0; i-- {
		rest = w.remove(i, rest)
	}
	w.entries = slices.DeleteFunc(w.entries, func(e windowEntry) bool { return e.amount == 0 })
	length := min(int64(age.First), l.Span) - int64(age.Last)
	last := b.last - int64(age.Last)
	parts := min(max(n/Token, 1), windowEntries)
	for i := range parts {
		// Each part gets the time of its last call, because no token may return early.
		amount := mulDiv(n, i+1, parts) - mulDiv(n, i, parts)
		w.insert(last-mulDiv(length, parts-1-i, parts), amount)
	}
	if len(w.entries) > windowEntries+1 {
		w.coarsen(max(l.Span/windowEntries, 1), b.last)
	}
	w.newestBegan = w.entries[len(w.entries)-1].at - l.Span // its beginning is unknown, so no call joins it
}

// insert adds tokens of the past, in any order.
func (w *windowLog) insert(at, amount int64) {
	w.sum += amount
	next, found := slices.BinarySearchFunc(w.entries, at, func(e windowEntry, at int64) int { return cmp.Compare(e.at, at) })
	if found {
		w.entries[next].amount += amount
		return
	}
	w.entries = slices.Insert(w.entries, next, windowEntry{at, amount})
}

// coarsen makes room in the log. It rounds each time up to a multiple of step, but not beyond now, and
// joins the entries that then have the same time. A second rounding changes nothing, so tokens return
// at most one step late, however many calls are reported one by one.
func (w *windowLog) coarsen(step, now int64) {
	fine := w.entries
	w.entries, w.sum = fine[:0], 0
	for _, e := range fine {
		untilMultiple := (step - e.at%step) % step
		w.insert(min(e.at+untilMultiple, now), e.amount)
	}
}
