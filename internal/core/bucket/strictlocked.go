package bucket

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
)

// A strict budget is locked if its rows leave more than all nodes have rights to, for example
// because rights were lost on their way to a node that has left. Suppose that the rows show 800 of
// 900 tokens as spent, and A, B and C have no rights left. Every call is denied, although 100
// tokens are unused.
//
// For a moment, that is normal: B may have just spent the last 100, and its row is still on its
// way. The remedy is a new division, which closes the budgets of all tenants for a while, so one
// sample must not recommend it.
//
// A budget therefore counts as locked only if the nodes have lacked the rights in all their
// answers for a minute, while its rows and its size stayed the same. Until then, it is a suspect.
//
// This file moves no rights, and decides no call. Its result only tells the operator, who can ask
// for the division.

const (
	lockProof = time.Minute
	// lockReview is the time after which a node asks its peers about a suspected budget again.
	lockReview = 10 * time.Second
	// maxSuspects bounds the list, and the questions. One new division frees all budgets.
	maxSuspects = 256
)

// suspects has the budgets that seemed locked when the nodes last answered, by their keys.
type suspects struct {
	mu    sync.Mutex // after that of a shard
	byKey map[string]suspect
}

type suspect struct {
	budgetState
	first, last int64 // mono ns of the answers
	reviewed    int64 // mono ns
}

// budgetState is what must not change while a budget is suspected.
type budgetState struct {
	spent, size int64
	division    uint64
}

func (s suspect) isLocked() bool { return s.last-s.first >= lockProof.Nanoseconds() }

func (c *cell) budgetState(s *escrow.Account) budgetState {
	division, _ := s.Shares().Division()
	return budgetState{c.spent(), c.budgetSize(), division}
}

// observeRights compares the rows of a budget with the rights of all nodes, which have just
// answered.
//
// Only budgets, whose kind is Periodic, can be locked. The sum of the rights is unknown if this
// node has no part of the budget at present (Closed), or if a node with a part has not answered.
// The suspicion then ends. If the consumption, the size or the division has changed, the minute
// begins again.
func (t *Table) observeRights(c *cell, s *escrow.Account, now crdt.Instant) {
	if s.Kind() != escrow.Periodic {
		return
	}
	state, l := c.budgetState(s), &t.strict.suspects
	isKnown := !s.Closed() && !s.Unanswered()
	// LeftElsewhere adds up the last answers of the other nodes. With 800 of 900 spent, rights of
	// 30 here and 70 elsewhere are enough, and 30 and 60 are not. A debt counts as 0, here and in
	// each answer, so only rights that no node has raise a suspicion: with −20 here and 100
	// elsewhere, the 100 can still be spent.
	lacksRights := max(s.Left(now.Mono), 0)+s.LeftElsewhere() < state.size-state.spent
	l.mu.Lock()
	defer l.mu.Unlock()
	have, found := l.byKey[c.borrowKey()]
	switch {
	case !isKnown || !lacksRights:
		delete(l.byKey, c.borrowKey())
	case found && have.budgetState == state:
		have.last = now.Mono
		l.byKey[c.key()] = have
	case found || len(l.byKey) < maxSuspects:
		if l.byKey == nil {
			l.byKey = make(map[string]suspect)
		}
		l.byKey[c.key()] = suspect{state, now.Mono, now.Mono, now.Mono}
	}
}

// suspicionOf reports whether a budget seems locked, and whether it has seemed so for a minute.
func (t *Table) suspicionOf(c *cell) (seems, is bool) {
	s, l := c.strict(), &t.strict.suspects
	if s == nil || !c.policy.Strict || c.strictKind() != escrow.Periodic {
		return false, false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	have, found := l.byKey[c.borrowKey()]
	seems = found && have.budgetState == c.budgetState(s)
	return seems, seems && have.isLocked()
}

// ReviewLocks asks the other nodes again about the budgets that seem locked, so that the minute can
// pass without further calls. Call it once a second.
//
// Survey only asks what the nodes have left, and its answers reach observeRights. A node without
// others knows all rights itself. A suspect is dropped if its state has changed or its period has
// ended.
func (t *Table) ReviewLocks(now crdt.Instant) {
	for _, key := range t.strict.suspects.takeDue(now.Mono) {
		var isSuspected bool
		// After an error, the next denial suspects the budget again.
		_ = t.editor.edit(now, crdt.KindBucket, key, lookup{}, func(sh *shard, c *cell) bool {
			t.editor.bindIfDueLocked(sh, c, now)
			if isSuspected, _ = t.suspicionOf(c); !isSuspected {
				return false
			}
			s := t.binder.strictOf(c, now)
			isSuspected = s.Start() >= c.policy.Rule.Budget.Period(now.Wall).Start // The period still runs.
			switch {
			case !isSuspected:
			case len(s.Shares().Others()) == 0:
				t.observeRights(c, s, now)
			case t.Requests.Available():
				t.Requests.Start(s.Survey(key))
			}
			// false tells edit that the cell needs no flush.
			return false
		})
		if !isSuspected {
			t.strict.suspects.forget(key)
		}
	}
}

func (l *suspects) takeDue(mono int64) (keys []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, key := range slices.Sorted(maps.Keys(l.byKey)) {
		if s := l.byKey[key]; mono-s.reviewed >= lockReview.Nanoseconds() {
			s.reviewed = mono
			l.byKey[key] = s
			keys = append(keys, key)
		}
	}
	return keys
}

func (l *suspects) forget(key string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.byKey, key)
}

// LockedBudgets counts the strict budgets that this node has found locked since the last division.
func (t *Table) LockedBudgets() (n int) {
	division, _ := t.Shares().Division()
	l := &t.strict.suspects
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, s := range l.byKey {
		if s.isLocked() && s.division == division {
			n++
		}
	}
	return n
}
