package escrow

import (
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// The answer about a refilling limit carries tokens that its node has already deducted. Suppose
// that B gives 50 tokens to A, and the connection breaks. If A simply asked again, B would deduct
// another 50, and the first 50 would be lost.
//
// So a question has an ID, and B gives at most once for each ID. When A repeats the question, B
// repeats its answer without a second deduction. A budget needs no such memory, because each of
// its answers has the total that B has ever given to A.
//
// The invariant is that A never gains more than B has deducted. A takes only one answer for each
// question, and B sends no answer, new or repeated, before its deduction is on the disk. If B has
// forgotten an answer, for example after a restart, it deducts again. That loses the first 50
// tokens, but creates none.

// Answers has the recent answers about refilling limits, so that a node can ask again for one that
// was lost.
//
// New answers go into recent. After answerLife, HasRoom turns recent into past, and drops the
// former past, so that no answer needs a timer. An answer that is added just before such a turn
// stays in past until the next one, which is at least answerLife later.
//
// The caller holds the lock of the limit's bucket from Recall through HasRoom to Remember, so two
// copies of a question cannot both deduct. Questions about other buckets can pass HasRoom at the
// same time, so recent may exceed MaxAnswers by a few.
type Answers struct {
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

// A node remembers an answer for at least answerLife, and forgets none early. After MaxAnswers
// answers in that time, it gives nothing more. The denials of the asking node then name it as a
// node that has not answered.
const (
	answerLife = int64(15 * time.Second)
	MaxAnswers = 1 << 16
)

// ErrTooManyAnswers refuses a request for which HasRoom has found no room.
var ErrTooManyAnswers = errkind.New(errkind.Unavailable, "this node has given rights too often in the last 15 seconds")

// HasRoom forgets the answers that are old enough, and reports whether one more fits.
func (m *Answers) HasRoom(now crdt.Instant) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.recent == nil || now.Mono-m.since >= answerLife {
		m.past = m.recent
		m.recent = make(map[questionID]givenAnswer)
		m.since = now.Mono
	}
	return len(m.recent) < MaxAnswers
}

// Remember keeps an answer for which HasRoom has found room. number is the ID of the question, and
// wait is the flush that stores the deduction. The number 0 means that the question has no ID. Two
// such questions cannot be told apart, so their answers are not kept.
func (m *Answers) Remember(node crdt.NodeID, number uint64, a rights.Answer, wait commit.Wait) {
	if number == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.recent[questionID{node, number}] = givenAnswer{a, wait}
}

// Recall returns an answer that was given before. The caller must wait for its flush again, because
// the question may be repeated before the deduction is on the disk.
func (m *Answers) Recall(node crdt.NodeID, number uint64) (a rights.Answer, wait commit.Wait, found bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	given, found := m.recent[questionID{node, number}]
	if !found {
		given, found = m.past[questionID{node, number}]
	}
	return given.Answer, given.wait, found
}
