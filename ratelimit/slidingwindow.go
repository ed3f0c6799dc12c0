package ratelimit

import (
	"cmp"
	"math"
	"slices"
	"time"
)

// A token bucket of 100 a minute admits 200 calls in its first minute: the full bucket, and the
// refill. A caller that must stay under a provider's limit needs a stronger promise. The usual
// estimate from the counters of two fixed windows does not give it, because after a burst at the end
// of one window, that estimate admits almost twice the limit.
//
// A sliding window is a bucket whose tokens return one window after they were taken. Invariant: no
// token returns earlier. A single node therefore admits at most the capacity in any span of the
// window's length.
//
// Take a limit of 3 in 60 s, and calls at 0, 10 and 50 s. The log is then (0, 1), (10, 1), (50, 1),
// and the level is 0. A call at 55 s must wait until 60 s, when the first entry leaves the log.
//
// A peer's consumption enters the log when its row arrives; ChargeSpread is for late rows. If two
// nodes both admit a call at 60 s, each learns of a fourth token. That token is debt. It enters the
// log at 70 s, in the place of the entry that leaves then, and so counts against the following
// window. If it were forgotten instead, every burst on three nodes could gain two more windows.

// windowEntries is about the number of entries in a log. A limit of up to that many tokens keeps each
// call, and is exact. Under a larger limit, a call joins the newest entry if that entry began less
// than 1/32 of a window ago, and the entry takes the call's time. Tokens then return up to 3 % late.
const windowEntries = 32

// MaxWindowEntries is enough room for a log, unless its limit has just changed.
const MaxWindowEntries = 2*windowEntries + 2

// windowLog has the tokens that are missing in a sliding window. Their sum is above the capacity only
// after the capacity was lowered. A full window has no log.
type windowLog struct {
	entries     []windowEntry // oldest first
	sum         int64
	newestBegan int64 // when the first call of the newest entry took its tokens
}

type windowEntry struct{ at, amount int64 }

// Taken is an entry of a sliding window in a Checkpoint.
type Taken struct {
	AgeMS  int64 // at the time of the checkpoint, rounded down
	Amount int64 // µtok
}

func (b *Bucket) log() *windowLog {
	if b.others == nil {
		return nil
	}
	return b.window
}

func (b *Bucket) needLog() *windowLog {
	b.withOthers()
	if b.window == nil {
		b.window = new(windowLog)
	}
	return b.window
}

func (b *Bucket) debt() int64 { return max(-b.level, 0) }

// add appends tokens. With mayJoin, they may become a part of the newest entry.
func (w *windowLog) add(at, amount int64, mayJoin bool, l *Limit) {
	w.sum += amount
	if n := len(w.entries); n > 0 {
		newest := &w.entries[n-1]
		at = max(at, newest.at)
		keepsEachCall := l.Capacity <= windowEntries*Token && n < windowEntries
		isClose := at-w.newestBegan < l.Span/windowEntries
		if at == newest.at || n >= MaxWindowEntries || mayJoin && isClose && !keepsEachCall {
			newest.at = at
			newest.amount += amount
			return
		}
	}
	w.entries = append(w.entries, windowEntry{at, amount})
	w.newestBegan = at
}

// remove takes up to n µtok out of one entry, and returns the rest of n.
func (w *windowLog) remove(i int, n int64) (rest int64) {
	x := min(n, w.entries[i].amount)
	w.entries[i].amount -= x
	w.sum -= x
	return n - x
}

// settleWindow sets the level from the log and a debt. As much of the debt as fits enters the log.
func (b *Bucket) settleWindow(at, debt int64, mayJoin bool, l *Limit) {
	w := b.needLog()
	if fits := min(debt, l.Capacity-w.sum); fits > 0 {
		w.add(at, fits, mayJoin, l)
		debt -= fits
	}
	b.level = max(l.Capacity-w.sum, 0) - debt
	if w.sum == 0 {
		b.window = nil
	}
}

// takeFromWindow takes n µtok at the bucket's present time, as debt if the level is lower.
func (b *Bucket) takeFromWindow(n int64, l *Limit) {
	if n > 0 {
		b.settleWindow(b.last, b.debt()+n, true, l)
	}
}

// advanceWindow is Advance for a sliding window.
func (b *Bucket) advanceWindow(now int64, l *Limit) {
	b.last = now
	for w := b.log(); w != nil && now-w.entries[0].at >= l.Span; w = b.log() {
		if b.skipWindows(now, l) {
			continue
		}
		oldest := w.entries[0]
		w.entries = slices.Delete(w.entries, 0, 1)
		w.sum -= oldest.amount
		b.settleWindow(oldest.at+l.Span, b.debt(), false, l)
	}
}

// skipWindows repays whole windows of a large debt in one step, and reports whether it has. Each of
// these windows would only repeat the log one window later.
func (b *Bucket) skipWindows(now int64, l *Limit) bool {
	w := b.window
	newest := w.entries[len(w.entries)-1].at
	windows := min(b.debt()/l.Capacity, (now-newest)/l.Span)
	if windows <= 0 || w.sum != l.Capacity {
		return false
	}
	for i := range w.entries {
		w.entries[i].at += windows * l.Span
	}
	w.newestBegan += windows * l.Span
	b.level += windows * l.Capacity
	return true
}

// refundWindow returns n µtok that were taken at an instant. They leave the entry of that instant,
// and the later entries if that one has too little.
//
// The unused part of a reservation must not leave the newest entry. Under a limit of 1,000 a minute,
// take a reservation of 500 at 0 s, and a call of 500 at 50 s. If a cancellation at 55 s erased that
// call, the reservation's entry would leave at 60 s, and 1,000 more tokens could pass at once. That
// makes 1,500 tokens within ten seconds.
//
// A refund that names no instant passes math.MaxInt64. It repays debt first, and then erases the
// newest entries.
func (b *Bucket) refundWindow(n, takenAt int64, l *Limit) {
	w := b.log()
	if w == nil || takenAt <= b.last-l.Span {
		return // the tokens have returned already
	}
	first := slices.IndexFunc(w.entries, func(e windowEntry) bool { return e.at >= takenAt })
	if first < 0 {
		first = len(w.entries)
	}
	for i := first; i < len(w.entries); i++ {
		n = w.remove(i, n)
	}
	repaid := min(n, b.debt())
	n -= repaid
	for i := first - 1; i >= 0 && n > 0; i-- {
		n = w.remove(i, n)
	}
	if w.entries[len(w.entries)-1].amount == 0 {
		w.newestBegan = b.last - l.Span // the beginning of the entry before is unknown, so no call joins it
	}
	w.entries = slices.DeleteFunc(w.entries, func(e windowEntry) bool { return e.amount == 0 })
	b.settleWindow(b.last, b.debt()-repaid, true, l)
}

// RefundTakenAt is Refund for tokens that were taken at a known instant, such as the unused part of
// a reservation. A token bucket ignores that instant, and a fixed window takes nothing back that an
// earlier window has given.
func (b *Bucket) RefundTakenAt(now int64, l *Limit, v *View, n, takenAt int64) {
	b.advanceWithPeers(now, l, v)
	if l.Period > 0 && takenAt < b.WindowBegan(now, l, v) {
		return
	}
	returned := b.returned(uint64(max(n, 0)), l)
	if l.Span > 0 {
		b.refundWindow(int64(returned), takenAt, l)
		return
	}
	b.add(returned, l)
}

// observeWindow is Observe for a sliding window, which predicts nothing for its peers.
func (b *Bucket) observeWindow(now int64, l *Limit, v *View, delta int64) {
	if delta < 0 {
		b.Refund(now, l, v, -max(delta, -maxDelta))
		return
	}
	b.Charge(now, l, v, delta)
}

// ChargeSpread is Charge for a sliding window, and for n µtok that were taken evenly between two
// past instants. What was taken more than a window ago has returned already, and does not count.
//
// Suppose that a window lasts 60 s, and a node learns at 100 s of 50 tokens since 0 s. It counts
// the 30 tokens since 40 s, and half a token returns in each second. If it dated the 30 at 100 s, a
// caller that goes on at the same rate would seem to have taken 60 tokens at 160 s.
func (b *Bucket) ChargeSpread(now int64, l *Limit, v *View, n, from, until int64) {
	b.Advance(now, l, v)
	until = min(until, b.last)
	began := b.last - l.Span
	if n <= 0 || until <= began {
		return
	}
	if from < began {
		n = mulDiv(n, until-began, until-from)
		from = began
	}
	fits := min(n, max(b.level, 0))
	if fits > 0 {
		b.needLog().spread(fits, min(from, until), until, l)
		b.level -= fits
	}
	b.Charge(now, l, v, n-fits)
}

// spread adds n µtok that were taken evenly between two instants, in pieces of at most 1/32 of a
// window. Each piece has the time of its end. The entries need not be the newest ones, so spread
// writes the log anew, and joins close entries as if they had been added in order.
func (w *windowLog) spread(n, from, until int64, l *Limit) {
	var space [MaxWindowEntries + windowEntries + 1]windowEntry
	all := append(space[:0], w.entries...)
	pieces := min((until-from)/max(l.Span/windowEntries, 1), windowEntries) + 1
	for i := range pieces {
		amount := mulDiv(n, i+1, pieces) - mulDiv(n, i, pieces)
		if amount > 0 {
			all = append(all, windowEntry{from + mulDiv(until-from, i+1, pieces), amount})
		}
	}
	slices.SortFunc(all, func(a, b windowEntry) int { return cmp.Compare(a.at, b.at) })
	*w = windowLog{entries: w.entries[:0]}
	for _, e := range all {
		w.add(e.at, e.amount, true, l)
	}
	w.newestBegan = w.entries[len(w.entries)-1].at - l.Span // its beginning is unknown, so no call joins it
}

// timeToInWindow returns the time until the level has risen by need µtok.
func (b *Bucket) timeToInWindow(need int64, l *Limit) time.Duration {
	w := b.log()
	if w == nil {
		return 0
	}
	// Debt enters the log in the place of the entries that leave, so each window repeats the last.
	laterWindows := (need - 1) / l.Capacity
	if laterWindows+1 >= math.MaxInt64/2/l.Span {
		return Never
	}
	need += max(w.sum-l.Capacity, 0) - laterWindows*l.Capacity
	var at int64
	for i := 0; i < len(w.entries) && need > 0; i++ {
		at = w.entries[i].at
		need -= w.entries[i].amount
	}
	return time.Duration(at - b.last + (laterWindows+1)*l.Span)
}

// TimeToNext returns the time until the level of a sliding window rises to the next whole unit,
// rounded up to milliseconds. It is 0 for a full window, and for other algorithms. It does not advance.
func (b *Bucket) TimeToNext(l *Limit, unit int64) time.Duration {
	if l.Span == 0 || b.level >= l.Capacity {
		return 0
	}
	next := min((max(b.level, 0)/unit+1)*unit, l.Capacity)
	return roundUp(b.timeToInWindow(next-b.level, l))
}

// usedOfWindow returns the tokens that have not returned yet.
func (b *Bucket) usedOfWindow() uint64 {
	if w := b.log(); w != nil {
		return uint64(w.sum + b.debt())
	}
	return 0
}

// fitWindow is fit for a sliding window. A bucket without a log does not know when its tokens were
// taken, so they count as taken at its present time.
func (b *Bucket) fitWindow(used uint64, l *Limit, v *View) {
	debt := b.debt()
	missing := int64(min(used, maxForfeited)) - debt
	if b.log() == nil && missing > 0 {
		b.needLog().add(b.last, missing, false, l)
	}
	b.setAbove(0)
	b.settleWindow(b.last, min(debt, l.floor(v)), false, l)
}

// AdoptWindow gives a sliding window the log and the debt of another one with the same limit, if
// that one has used more. Both count the same calls. The caller must not use the other one again.
func (b *Bucket) AdoptWindow(now int64, l *Limit, v *View, other *Bucket) {
	b.Advance(now, l, v)
	other.Advance(now, l, v)
	if other.usedOfWindow() > b.usedOfWindow() {
		b.withOthers()
		b.window, b.level = other.window, other.level
	}
}

// AppendWindow appends the log of a sliding window for Checkpoint.Window. Call it after Checkpoint.
func (b *Bucket) AppendWindow(list []Taken) []Taken {
	if w := b.log(); w != nil {
		for _, e := range w.entries {
			list = append(list, Taken{AgeMS: max(b.last-e.at, 0) / int64(time.Millisecond), Amount: e.amount})
		}
	}
	return list
}

// restoreWindow is the reverse of AppendWindow. The times of a checkpoint are whole milliseconds, so
// it adds one: no token may return early.
func (b *Bucket) restoreWindow(list []Taken, l *Limit) {
	for _, taken := range list {
		if taken.Amount > 0 && taken.Amount <= maxMicro {
			b.needLog().add(b.last+int64(time.Millisecond)-awayNanos(taken.AgeMS, 0), taken.Amount, false, l)
		}
	}
	if w := b.log(); w != nil {
		w.newestBegan = b.last - l.Span
	}
}

// unseenInWindow is Unseen for a sliding window. It assumes that the peers go on at the window's
// present rate.
func (b *Bucket) unseenInWindow(now int64, l *Limit, v *View) int64 {
	return mulDiv(min(int64(b.usedOfWindow()), l.Capacity), min(max(v.Staleness(now), 0), l.Span), l.Span)
}
