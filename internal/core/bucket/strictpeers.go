package bucket

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// This file answers peers that ask for rights to a strict limit. The invariant is that a deduction
// is on this node's disk before the answer leaves. Suppose that B has 200 tokens, gives 50 to A,
// and crashes. If the answer had left before the flush, A would have the 50, and B would start
// again with 200. So GiveRights returns a wait for that flush together with the answer.
//
// The file also predicts a decision for an explanation. SurveyRights asks the peers what they have,
// and foresee counts that in. Neither moves any rights.
//
// A strict limit has one of three kinds:
//
//   - A Refilling limit is a token bucket. An answer says only what it gives, so this node
//     remembers the answer for a peer that repeats its question.
//   - A Periodic limit is a budget, whose rights come back with the next period.
//   - A Concurrent limit has places instead of tokens. A hold occupies a place until it ends.

// GiveRights answers another node's request for rights. The caller must not send the answer before
// the returned wait is over.
func (t *Table) GiveRights(now crdt.Instant, to crdt.NodeID, ask *rights.Ask) (a rights.Answer, wait commit.Wait, err error) {
	key := string(ask.Bucket)
	if _, err := crdt.ParseBucketKey(key); err != nil {
		return a, wait, fmt.Errorf("%w: rights: %w", errkind.Invalid, err)
	}
	if !t.Policies().Of(key).Strict || t.Epochs.Deleted(key) {
		return a, wait, nil
	}
	// An answer about a limit of concurrency depends on the open holds, which need the state lock.
	// Such a question always has a Roster: the version of the list of nodes that divide the limits.
	// A question about a budget has one only after the budgets were divided again, and then takes
	// the lock without need.
	if ask.Roster != 0 {
		tx := t.node.Begin(now)
		defer tx.End()
		t.opts.Holds.Expire(tx)
	}
	var failed error
	err = t.editor.edit(now, crdt.KindBucket, key, lookup{create: true}, func(sh *shard, c *cell) bool {
		t.editor.bindIfDueLocked(sh, c, now)
		if !c.policy.Strict {
			return false
		}
		c.used = tickOf(now.Mono)
		if failed = t.editor.followOwnPeriod(sh, c, now); failed != nil {
			return false
		}
		s := t.binder.strictOf(c, now)
		var repeated bool
		// A peer repeats a question with the same ID if the answer was lost. It gets the same
		// answer, without a second deduction.
		a, wait, repeated = t.strict.answers.Recall(to, ask.ID)
		switch {
		case repeated:
			return false
		// This node may use no rights at present, or the two nodes divide the limit differently.
		case !s.Serves(ask):
			return false
		// The peer forwards a refund, so this node takes back rights that it has spent. The peer
		// never repeats a refund, so no answer is remembered. The answer needs no flush either: a
		// crash can only lose the returned rights.
		case ask.Refund > 0:
			a = s.AcceptRefund(now.Mono, ask.Refund)
			return true
		// This node gives nothing if it could not remember the answer. A question with the ID 0 is
		// not repeatable.
		case s.Kind() == escrow.Refilling && ask.ID != 0 && !t.strict.answers.HasRoom(now):
			failed = escrow.ErrTooManyAnswers
			return false
		case s.Kind() == escrow.Concurrent:
			s.OccupyForPeer(t.openPlaces(c, s))
		case s.Kind() == escrow.Periodic:
			if failed = t.rollOver(sh, c, now); failed != nil {
				return false
			}
		}
		var nextRefund uint64
		if ask.Numbered != nil && s.Kind() == escrow.Periodic {
			nextRefund = s.AcceptNumbered(now.Mono, uint64(to), *ask.Numbered)
		} else {
			s.RetryOwed()
		}
		t.noteOwing(c, s)
		a = s.Give(now, t.node.ID, to, ask)
		a.NextRefund = nextRefund
		// Total is all that this node has ever given the peer of a budget. The peer credits it even
		// if this answer adds nothing, so an answer with a total must wait for the disk, too. So
		// must one that confirms a refund.
		if a.Given == 0 && a.Total == 0 && a.NextRefund <= 1 {
			return false
		}
		c.noteRightsDeficit(s, now, a.Given)
		t.strict.noteUse()
		wait = t.node.RequestFlush()
		if s.Kind() == escrow.Refilling {
			t.strict.answers.Remember(to, ask.ID, a, wait)
		}
		return true
	})
	return a, wait, cmp.Or(err, failed)
}

// SurveyRights asks the other nodes which rights they have to the strict limits of an agent, and
// takes none. After the waits, Explain shows the answers.
func (t *Table) SurveyRights(now crdt.Instant, q *ratelimit.Request) (waits []commit.Wait, err error) {
	c, _ := t.Policies().Table(q.Tenant).Lookup(q.Agent)
	if !slices.ContainsFunc(c.Plan.Rules, func(rule *ratelimit.Rule) bool { return rule.Strict }) {
		return nil, nil
	}
	defer t.node.Begin(now).End()
	l, debits, err := t.lockLimits(nil, now, q, admitted|allLimits)
	if err != nil {
		return nil, err
	}
	defer l.unlock()
	for i := range debits {
		c, s, err := t.rightsOf(&debits[i], now, q)
		if err != nil {
			return waits, err
		}
		if s != nil && t.Requests.Available() {
			waits = append(waits, t.Requests.Start(s.Survey(c.key())))
		}
	}
	return waits, nil
}

// foresee changes a checked debit into the result that a call would get after asking the other
// nodes for rights. foresee returns the rights of all nodes if they have just answered, and
// otherwise nil.
func (t *Table) foresee(d *debit, now crdt.Instant, q *ratelimit.Request) (holders []ratelimit.Holder) {
	_, s, err := t.rightsOf(d, now, q)
	if s == nil || err != nil { // the check has reported the error
		return nil
	}
	// reachable is what a call could collect. It begins as the rights of this node, plus the last
	// answers of the peers, which may be old. d.left is what the check has found left of the whole
	// limit, and is the amount that the caller reports.
	//
	//   - For a budget or a limit of concurrency, d.left is counted from the consumption or the
	//     open holds, so the answers do not replace it. A budget can have 100 left while the nodes
	//     have rights to only 60. With fresh answers, 60 are reachable. Without them, assume 100.
	//   - For a Refilling limit, d.left is only an estimate of the rights of all nodes. Fresh
	//     answers replace it. Without them, there are two estimates, and the higher one counts.
	reachable := s.Left(now.Mono) + s.LeftElsewhere()
	holders = s.Holders(uint64(t.node.ID), now)
	switch {
	case s.Kind() != escrow.Refilling:
		if holders == nil {
			reachable = d.left
		}
	case holders != nil:
		d.left = reachable
	default:
		reachable = max(reachable, d.left)
	}
	// mayWait means that the debit was denied only for lack of rights that a transfer or a flush
	// can bring. A real call would wait for them, and pass.
	if d.rights != nil && d.mayWait() && d.amount <= reachable {
		d.verdict = fits
		d.wait = 0
		d.rights = nil
		d.left = max(d.left, d.amount)
	}
	return holders
}
