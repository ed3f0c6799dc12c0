package bucket

import (
	"errors"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// This file reports the standing of an agent: what its limits have left, and what they would decide
// about a request. It runs the same checks as a decision, but takes nothing and asks no other node.
//
// The flags of a mode say how the request is evaluated:
//
//   - admitted skips the quotas of the tenant.
//   - allLimits includes the limits of open holds and of other models.
//   - withPools also asks the pools.
//   - withLocks shows which strict budgets are locked; see strictlocked.go.
//   - reporting records the warnings that are due as given, because the caller reports them.

// Standing returns the state of an agent's limits, and takes nothing. It leaves out the limits of
// sessions unless q names a session. With q.IsReport, it describes the limits after past usage,
// which neither a quota nor a bound may turn into an error.
func (t *Table) Standing(now crdt.Instant, q *ratelimit.Request) (out ratelimit.Decision, err error) {
	m := allLimits
	if q.IsReport {
		m |= admitted | happened
	}
	_, _, err = t.standing(now, q, m, &out)
	return out, err
}

// explainLimits adds to the view of an agent with several limits what they would decide about q.
func (t *Table) explainLimits(now crdt.Instant, q *ratelimit.Request, v *AgentView) error {
	own, never, err := t.standing(now, q, admitted|allLimits|withPools|withLocks, &v.Decision)
	if err != nil || own.Single && !v.Decision.ListsInline() {
		return err
	}
	v.Plan = own.Plan
	v.WouldAllow = v.Decision.Allowed
	v.RetryAfter = v.Decision.RetryAfter
	if never {
		v.RetryAfter = ratelimit.Never
	}
	return nil
}

// standing fills in what the limits of an agent would decide about q, and returns the agent's
// policy. never reports that one of them never allows as much.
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
	// The check of a strict limit may prepare a request for the tokens of other nodes in q.Pending.
	// Nobody sends it here, so the caller gets its own list back.
	defer func(pending []ratelimit.Pending) { q.Pending = pending }(q.Pending)
	q.Pending = nil
	holders := make(map[*ratelimit.Rule][]ratelimit.Holder)
	for i := range debits {
		d := &debits[i]
		err := t.checkLocked(d, now, q)
		if _, tooLarge := errors.AsType[*LimitError](err); tooLarge {
			d.verdict = denied
			d.wait = ratelimit.Never
			never = true
		} else if err != nil {
			return nil, false, err
		}
		// Each node has a part of a strict limit, its rights, and a real call would fetch missing
		// ones from the peers. foresee counts those in, and lists the rights of all nodes if it
		// knows them.
		if list := t.foresee(d, now, q); list != nil {
			holders[d.rule] = list
		}
	}
	denier := denierOf(debits)
	if denier == nil && m&withPools != 0 {
		denier = askPools(debits, now, t.View())
	}
	t.noteHeld(debits, false)
	t.answer(debits, now, q, denier, out)
	for i := range out.Limits {
		s := &out.Limits[i]
		s.Rights = holders[s.Rule]
		d := &debits[slices.IndexFunc(debits, func(d debit) bool { return d.rule == s.Rule })]
		if m&reporting != 0 && (s.Crossed || s.FirstDenial) {
			d.noteReported(s)
		}
		if m&withLocks != 0 && d.c != nil {
			s.SeemsLocked, s.Locked = t.suspicionOf(d.c)
			s.SeemsLocked = s.SeemsLocked && s.LacksRights
		}
	}
	return l.own.policy, never, nil
}

// Standing returns the level and the size of the bucket that decides. That is the bucket of the
// limit that denies, or else of the limit with the least left. One unit of a limit that does not
// count tokens is a token here.
func (v *AgentView) Standing() (level, size int64) {
	l := v.Level()
	grain := l.Unit.Scale() / ratelimit.Token
	return l.Left / grain, l.Size / grain
}

// Level is the state of one limit in the smallest amounts of its unit.
type Level struct {
	Unit       ratelimit.Unit
	Currency   string
	Left, Size int64
}

// Level is Standing with the unit.
func (v *AgentView) Level() Level {
	// The view has no plan if the agent's own bucket is its only limit.
	if v.Plan == nil {
		b := &v.Buckets[0]
		return Level{Left: b.Level, Size: b.Decision.Capacity}
	}
	d := &v.Decision
	l := Level{d.Unit, d.Currency, d.Remaining, d.Capacity}
	for i := range d.Limits {
		if s := &d.Limits[i]; s.Rule.Label == d.Policy {
			l.Left = s.Left
		}
	}
	return l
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
