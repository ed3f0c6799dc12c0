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
	rule := d.rule
	endsAtSize := !rule.Shadow && !rule.Flag && rule.Throttle == nil
	if rule.Budget == nil || rule.Unit == ratelimit.Requests || !endsAtSize || d.idle {
		return
	}
	assumed := d.amount + q.Unreserved.Amount(rule.Unit, rule.Factors)
	calls, unreserved := t.opts.Holds.Calls(d.c.key())
	if assumed > 0 && calls >= freeCalls && unreserved+assumed-d.left > d.size/excessParts {
		d.verdict, d.wait, d.isCrowded = denied, parallelPause, true
	}
}
