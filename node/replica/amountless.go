package replica

import "github.com/openclaw/clawd/ratelimit"

// A limit allows a call that takes nothing of it, except in the two cases of this file.

// checkZero is checkLocked for a limit of 0. Only an operator ends the denial, as with a stop.
func (lim *limiter) checkZero(d *debit, now Instant) {
	d.size, d.left, d.wait = 0, 0, stopPause
	switch {
	case d.rule.Shadow:
		d.verdict = shadowed
	case d.rule.Flag:
		d.verdict = flagged
	default:
		d.verdict = denied
	}
	if d.rule.Strict && d.c != nil {
		lim.strictOf(d.c, now).elsewhere = nil // no node has rights
	}
}

// checkUnclassified is checkLocked for a limit of money or of a token class, and a call that states no amount but may use some.
// The limit must have something left. Otherwise it would never deny callers that learn the amount only from the response.
func (lim *limiter) checkUnclassified(d *debit, now Instant, q *Request) error {
	d.amount = ratelimit.Token
	if d.rule.Unit == ratelimit.Money {
		d.amount = 1
	}
	err := lim.checkLocked(d, now, q)
	d.amount = 0
	return err
}
