package bucket

import (
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// The hold of a model call takes an estimate, and the call can cost much more. If a run with $0.50
// starts 50 calls that each reserve $0.008 and then cost $0.12, it spends $6. So a call waits while
// the assumed costs of the open calls, with its own, exceed what is left by too much.
//
// The invariant is that the calls of one node exceed a budget by at most a quarter of its size, or
// by the assumed cost of freeCalls calls. In the example, five calls start. If they cost $0.01 each,
// the next ones follow. A budget of $1,000 admits thousands at once.
//
// The holds are already a part of the budget's consumption, so only the unreserved rest of each
// assumed cost remains to be added. Of another node's call, this node knows only the hold.
//
// An open call may itself wait for a further one, as an agent does for its sub-agent. If the hold of
// the first has the last cents of the budget, both would wait until they fail. So a few calls always
// pass while the settled spending leaves room for them.

const (
	// freeCalls is how many calls may always be open. Frameworks state the model's longest answer as
	// their maximum, whose cost alone exceeds the budget of a run.
	freeCalls = 4
	// A budget may be exceeded by one of excessParts.
	excessParts = 4
	// parallelPause is the RetryAfter of a call that waits for others, which may end at any moment.
	parallelPause = time.Second
)

// checkParallel denies a debit that fits into its budget if too many calls are open for it.
func (t *Table) checkParallel(d *debit, q *ratelimit.Request) {
	if !d.boundsCalls() {
		return
	}
	assumed := d.amount + q.Unreserved.Amount(d.rule.Unit, d.rule.Factors)
	calls, unreserved := t.opts.Holds.Calls(d.c.key())
	if assumed > 0 && calls >= freeCalls && unreserved+assumed-d.left > d.size/excessParts {
		d.verdict, d.wait, d.isCrowded = denied, parallelPause, true
	}
}

// passesEstimates reports whether a debit that does not fit is allowed nevertheless, because only
// the guesses of a few open calls are in its way.
func (t *Table) passesEstimates(d *debit) bool {
	if !d.boundsCalls() {
		return false
	}
	calls, reserved := t.opts.Holds.Estimates(d.c.key())
	return calls < freeCalls && d.amount <= d.left+reserved
}

// boundsCalls reports whether the rules of this file apply to a debit.
func (d *debit) boundsCalls() bool {
	rule := d.rule
	endsAtSize := !rule.Shadow && !rule.Flag && rule.Throttle == nil
	return rule.Budget != nil && rule.Unit != ratelimit.Requests && endsAtSize && !d.idle
}
