package bucket

import (
	"cmp"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/internal/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// GiveRights answers the question of another node. The answer may leave after the wait.
func (t *Table) GiveRights(now crdt.Instant, to crdt.NodeID, ask *rights.Ask) (a rights.Answer, wait commit.Wait, err error) {
	key := string(ask.Bucket)
	if _, err := crdt.ParseBucketKey(key); err != nil {
		return a, wait, fmt.Errorf("%w: rights: %w", errkind.Invalid, err)
	}
	if !t.policies.Load().Of(key).Strict || t.Epochs.Deleted(key) {
		return a, wait, nil
	}
	if ask.Roster != 0 {
		tx := t.node.Begin(now)
		defer tx.End()
		t.opts.Holds.Expire(tx)
	}
	var failed error
	err = t.edit(now, crdt.KindBucket, key, lookup{create: true}, func(sh *shard, c *cell) bool {
		t.bindIfDueLocked(sh, c, now)
		if !c.policy.Strict {
			return false
		}
		c.used = tickOf(now.Mono)
		s := t.strictOf(c, now)
		var repeated bool
		a, wait, repeated = t.strict.answers.recall(to, ask.ID)
		switch {
		case repeated:
			return false
		case s.closed() || s.roster != ask.Roster:
			return false
		case ask.Refund > 0:
			s.giveBack(now.Mono, min(ask.Refund, s.refundable(now.Mono)))
			a = rights.Answer{Strict: true, Left: max(s.left(now.Mono), 0)}
			return true
		case s.kind == refilling && ask.ID != 0 && !t.strict.answers.hasRoom(now):
			failed = errTooManyAnswers
			return false
		case s.kind == concurrent:
			// A node must have the places of foreign holds to spare when it opens a hold, but may pass them to one that needs them.
			s.stock.Used -= t.countPlaces(c, s, now)
		case s.kind == periodic:
			if failed = t.rollOver(sh, c, now); failed != nil {
				return false
			}
		}
		if !ask.Pressing && s.collectsBefore(t.node.ID, to, now.Mono) {
			a = rights.Answer{Strict: true, Left: s.spare(now.Mono), Spent: s.refundable(now.Mono)}
			return false
		}
		if a = s.give(now, to, ask); a.Given == 0 && a.Total == 0 {
			return false
		}
		c.noteRightsDeficit(s, now, a.Given)
		t.strict.noteUse()
		wait = t.node.RequestFlush()
		if s.kind == refilling {
			t.strict.answers.remember(to, ask.ID, a, wait)
		}
		return true
	})
	return a, wait, cmp.Or(err, failed)
}

// give deducts rights for another node. Of a stock it gives whole units: fractions would admit nothing in a partition.
func (s *strictCell) give(now crdt.Instant, to crdt.NodeID, ask *rights.Ask) rights.Answer {
	a := rights.Answer{Strict: true}
	spare := s.spare(now.Mono)
	need := max(min(ask.Need, spare), 0)
	if left := s.left(now.Mono); s.kind == refilling {
		a.Given = s.bucket.Give(now.Mono, need, min(ask.Wish, spare-need))
	} else {
		need = (need + s.unit - 1) / s.unit * s.unit
		wish := min(ask.Wish, (spare-need)/2) / s.unit * s.unit
		a.Total = s.stock.Give(s.part, uint64(to), need, wish)
		a.Given = left - s.left(now.Mono)
	}
	a.Left, a.Spent = s.spare(now.Mono), s.refundable(now.Mono)
	return a
}

// answerMemory has the recent answers about refilling limits, so that a node can ask again for one that was lost. A budget needs none,
// because each answer contains the total.
type answerMemory struct {
	mu           sync.Mutex
	recent, past map[questionID]givenAnswer
	since        int64 // mono ns
}

type questionID struct {
	node   crdt.NodeID
	number uint64
}

type givenAnswer struct {
	rights.Answer
	wait commit.Wait
}

// A node remembers an answer for at least answerLife. It would otherwise give again, and lose those tokens. So after maxAnswers in
// that time, it gives nothing more, and the denials of the other node name it as a node that has not answered.
const (
	answerLife = int64(15 * time.Second)
	maxAnswers = 1 << 16
)

var errTooManyAnswers = errkind.New(errkind.Unavailable, "this node has given rights too often in the last 15 seconds")

// hasRoom forgets the answers that are old enough, and reports whether one more fits.
func (m *answerMemory) hasRoom(now crdt.Instant) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.recent == nil || now.Mono-m.since >= answerLife {
		m.past = m.recent
		m.recent = make(map[questionID]givenAnswer)
		m.since = now.Mono
	}
	return len(m.recent) < maxAnswers
}

// remember keeps an answer for which hasRoom has found room.
func (m *answerMemory) remember(node crdt.NodeID, number uint64, a rights.Answer, wait commit.Wait) {
	if number == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recent[questionID{node, number}] = givenAnswer{a, wait}
}

func (m *answerMemory) recall(node crdt.NodeID, number uint64) (a rights.Answer, wait commit.Wait, found bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	given, found := m.recent[questionID{node, number}]
	if !found {
		given, found = m.past[questionID{node, number}]
	}
	return given.Answer, given.wait, found
}

// surveyLife is how long the answers of other nodes describe their rights.
const surveyLife = int64(time.Second)

// SurveyRights asks the other nodes which rights they have to the strict limits of an agent, and takes none. After the waits,
// Explain shows the answers.
func (t *Table) SurveyRights(now crdt.Instant, q *ratelimit.Request) (waits []commit.Wait, err error) {
	c, _ := t.policies.Load().Table(q.Tenant).Lookup(q.Agent)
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
		if s != nil && t.transfers.available() {
			waits = append(waits, t.transfers.start(s.newTransfer(c, forSurvey, 0)))
		}
	}
	return waits, nil
}

// foresee turns a checked debit into what a call would get after it has asked the other nodes. It returns the
// rights of all nodes if they have just answered.
func (t *Table) foresee(d *debit, now crdt.Instant, q *ratelimit.Request) (holders []ratelimit.Holder) {
	_, s, err := t.rightsOf(d, now, q)
	if s == nil || err != nil { // the check has reported the error
		return nil
	}
	reachable, age := s.left(now.Mono)+s.leftElsewhere(), now.Mono-s.asked
	if s.asked != 0 && age < surveyLife {
		holders = s.holders(uint64(t.node.ID), now)
	}
	switch {
	case s.kind != refilling:
		if holders == nil {
			reachable = d.left
		}
	case holders != nil:
		d.left = reachable
	default:
		reachable = max(reachable, d.left)
	}
	if d.rights != nil && d.mayWait() && d.amount <= reachable {
		d.verdict = fits
		d.wait = 0
		d.rights = nil
		d.left = max(d.left, d.amount)
	}
	return holders
}

// leftElsewhere is what the other nodes had left when they last answered.
func (s *strictCell) leftElsewhere() (left int64) {
	for _, h := range s.elsewhere {
		left += max(h.Left, 0)
	}
	return left
}

// holders lists this node, and then the others.
func (s *strictCell) holders(self uint64, now crdt.Instant) []ratelimit.Holder {
	list := append([]ratelimit.Holder{{Node: self, Left: max(s.left(now.Mono), 0)}}, s.elsewhere...)
	for _, id := range s.shares.Others() {
		if !slices.ContainsFunc(list, func(h ratelimit.Holder) bool { return h.Node == id }) {
			list = append(list, ratelimit.Holder{Node: id})
		}
	}
	return list
}
