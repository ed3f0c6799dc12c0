package replica

import "github.com/openclaw/clawd/ratelimit"

// charge takes what was consumed already: no limit denies it, and what a bucket lacks becomes debt. It returns what it took of
// each bucket. With an error nothing was taken. Called with the merge lock held.
func (lim *limiter) charge(now Instant, q *Request) (taken []Effect, err error) {
	var space [usualDebits]debit
	l, debits, err := lim.lockLimits(space[:0], now, q, allLimits)
	if err != nil {
		return nil, err
	}
	defer l.unlock()
	view := lim.view.Load()
	for i := range debits {
		if d := &debits[i]; d.c != nil && d.amount > 0 {
			lim.debitLocked(d.sh, d.c, now, d.amount, view)
		}
	}
	for i := range debits {
		if d := &debits[i]; d.amount == 0 && d.unit() == ratelimit.Money { // a price of 0 may be corrected, too
			taken = append(taken, Effect{Bucket: d.c.key(), Unit: ratelimit.Money})
		}
	}
	return appendTaken(taken, debits, q), nil
}
