package bucket

import (
	"errors"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// Standing returns how an agent stands against its limits, and takes nothing. It leaves out limits of sessions unless q names
// one.
func (t *Table) Standing(now crdt.Instant, q *ratelimit.Request) (out ratelimit.Decision, err error) {
	_, _, err = t.standing(now, q, allLimits, &out)
	return out, err
}

// explainLimits adds to the view of an agent with several limits what they would decide about q.
func (t *Table) explainLimits(now crdt.Instant, q *ratelimit.Request, v *AgentView) error {
	own, never, err := t.standing(now, q, admitted|allLimits|withPools, &v.Decision)
	if err != nil || own.Single {
		return err
	}
	v.Plan, v.WouldAllow, v.RetryAfter = own.Plan, v.Decision.Allowed, v.Decision.RetryAfter
	if never {
		v.RetryAfter = ratelimit.Never
	}
	return nil
}

// standing fills in what the limits of an agent would decide about q, and returns the agent's policy. never reports that one of
// them never allows as much.
func (t *Table) standing(
	now crdt.Instant, q *ratelimit.Request, m mode, out *ratelimit.Decision,
) (own *ratelimit.Compiled, never bool, err error) {
	tx := t.node.Begin(now)
	defer tx.End()
	t.opts.Holds.Expire(tx)
	var space [usualDebits]debit
	l, debits, err := t.lockLimits(space[:0], now, q, m)
	if err != nil {
		return nil, false, err
	}
	defer l.unlock()
	defer func(pending []ratelimit.Pending) { q.Pending = pending }(q.Pending) // nobody asks the questions that the checks prepare
	q.Pending = nil
	holders := make(map[*ratelimit.Rule][]ratelimit.Holder)
	for i := range debits {
		d := &debits[i]
		err := t.checkLocked(d, now, q)
		if _, tooLarge := errors.AsType[*LimitError](err); tooLarge {
			d.verdict, d.wait, never = denied, ratelimit.Never, true
		} else if err != nil {
			return nil, false, err
		}
		if list := t.foresee(d, now, q); list != nil {
			holders[d.rule] = list
		}
	}
	denier := denierOf(debits)
	if denier == nil && m&withPools != 0 {
		denier = askPools(debits, now, t.view.Load())
	}
	t.noteHeld(debits, false)
	t.answer(debits, now, q, denier, out)
	for i := range out.Limits {
		out.Limits[i].Rights = holders[out.Limits[i].Rule]
	}
	return l.own.policy, never, nil
}

// Standing is the level and the size of the bucket that decides: that of the limit that denies, else of the one with the least
// left. One unit of a limit that does not count tokens is a token here.
func (v *AgentView) Standing() (level, size int64) {
	if v.Plan == nil {
		b := &v.Buckets[0]
		return b.Level, b.Decision.Capacity
	}
	d := &v.Decision
	level = d.Remaining
	for i := range d.Limits {
		if s := &d.Limits[i]; s.Rule.Label == d.Policy {
			level = s.Left
		}
	}
	grain := d.Unit.Scale() / ratelimit.Token
	return level / grain, d.Capacity / grain
}

// look decides a request and takes nothing.
func (t *Table) look(now crdt.Instant, q *ratelimit.Request, out *ratelimit.Decision) error {
	l, debits, err := t.lockLimits(nil, now, q, admitted)
	if err != nil {
		return err
	}
	defer l.unlock()
	for i := range debits {
		if err := t.checkLocked(&debits[i], now, q); err != nil {
			return err
		}
	}
	t.answer(debits, now, q, denierOf(debits), out)
	return nil
}
