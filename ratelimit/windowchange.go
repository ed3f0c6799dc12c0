package ratelimit

import "time"

// When a window becomes another kind of window, or a fixed window gets another length, the new
// window may begin later than the old one. What was taken before its beginning must not count.
//
// Suppose that a caller steadily takes 70 tokens a minute under a sliding window of 100. At 12:00:10,
// the limit becomes a fixed window. If all 70 tokens counted in it, the caller would be denied from
// 12:00:36 on. So only the 12 tokens since 12:00:00 count.
//
// A fixed window does not know when its tokens were taken, and assumes an even rate.

// ResizeAsOf is Resize for a limit that has changed at the instant changedAt, and for a caller that
// knows the wall clock. wallMS is the same instant as now.
func (b *Bucket) ResizeAsOf(changedAt, now, wallMS int64, old, next *Limit, v *View) {
	b.Advance(changedAt, old, v)
	if old.Period == next.Period {
		b.Resize(changedAt, old, next, v)
		return
	}
	aligned := Bucket{last: b.last}
	aligned.Align(now, wallMS, next)
	began := b.last - next.Span - int64(aligned.carry) // one of the two is 0
	switch {
	case old.Span > 0:
		b.dropEntriesBefore(began, old)
	case old.Period > 0 && next.Period+next.Span > 0:
		b.dropEvenUseBefore(began, old, next, v)
	}
	b.Resize(changedAt, old, next, v)
	b.carry = aligned.carry
}

// dropEntriesBefore returns the tokens of a sliding window that were taken before an instant.
func (b *Bucket) dropEntriesBefore(began int64, l *Limit) {
	w := b.log()
	if w == nil {
		return
	}
	for len(w.entries) > 0 && w.entries[0].at < began {
		w.sum -= w.entries[0].amount
		w.entries = w.entries[1:]
	}
	b.settleWindow(b.last, b.debt(), false, l)
}

// dropEvenUseBefore returns the tokens of a fixed window that were taken before an instant, at an
// even rate. If the next limit is a sliding window, it writes the rest into a log.
func (b *Bucket) dropEvenUseBefore(began int64, old, next *Limit, v *View) {
	b.dropPredictions(old)
	used := int64(min(b.used(old), maxForfeited))
	from := min(max(b.last-int64(b.carry), b.born), b.last)
	if from < began {
		used = mulDiv(used, b.last-began, b.last-from)
		from = began
		b.fit(uint64(used), old, v)
	}
	if taken := used - b.debt(); next.Span > 0 && taken > 0 {
		b.needLog().spread(taken, from, b.last, next)
	}
}

// usedWithin returns Used without the entries of a sliding window that are older than a duration.
func (ck *Checkpoint) usedWithin(d time.Duration) uint64 {
	used := ck.Used
	for _, taken := range ck.Window {
		if taken.AgeMS > d.Milliseconds() {
			used -= min(uint64(max(taken.Amount, 0)), used)
		}
	}
	return used
}
