// Package waiting decides the order in which waiting calls pass. [Lines] is the one loop in which calls
// wait for a limit, in the order of their arrival. [Queue] and [Order] share a pool between agents.
// Nothing is durable. All but Queue may be called concurrently.
package waiting

import (
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

// Line has the waiting calls of one agent, in the order of their arrival.
type Line struct{ Tenant, Agent string }

// Limit names what a call waits for. A call waits only behind calls that need the same limit.
type Limit struct {
	Name    string
	Inline  ratelimit.Count // tells the limits in requests apart, and is zero for a stored limit
	Session string          // only for a limit that counts each session separately
}

// Need is what a waiting call lacks.
type Need struct {
	Limit
	Rule   *ratelimit.Rule // nil if the limit counts all calls of the agent
	Unit   ratelimit.Unit
	Amount int64
	// MayEndAnyMoment reports that the call waits for other calls to end, or for other nodes, so that
	// nobody can tell for how long.
	MayEndAnyMoment bool
	// IsForCalls reports that the open calls of a budget are in the way.
	IsForCalls bool
}

// Position is where a call stands in its line.
type Position struct {
	Ahead []Need // of the earlier calls
	Last  bool   // the call cannot wait any longer, because its line is full or the process stops

	lines  *Lines
	line   Line
	waiter *waiter
}

// AmountAhead returns how much the earlier calls will still take from a limit, at least. Call it after
// reading what the limit has left, so that no amount counts twice.
//
// Ahead cannot serve for that. Suppose that a limit has 2 tokens left, and that two calls for 1 take
// their steps together. If the first takes its token during the second's step, the second finds 1 token
// left and 1 ahead, although it can pass. So the sum omits the calls that have left the line since, and
// those that are in a step, because they may have taken their amount already.
func (p Position) AmountAhead(limit Limit) (amount int64) {
	if p.waiter == nil {
		return 0
	}
	p.lines.mu.Lock()
	defer p.lines.mu.Unlock()
	waiters := p.lines.waiters[p.line]
	for _, other := range waiters[:slices.Index(waiters, p.waiter)] {
		if other.need != nil && other.need.Limit == limit && !other.isInStep {
			amount += other.need.Amount
		}
	}
	return amount
}

// IsEnded reports whether the call takes its last step because the process stops.
func (p Position) IsEnded() bool { return p.Last && p.waiter != nil }

// IsBehind reports whether an earlier call waits for a limit.
func (p Position) IsBehind(limit Limit) bool {
	return slices.ContainsFunc(p.Ahead, func(n Need) bool { return n.Limit == limit })
}

// Step looks at the limits for a call. It returns what the call lacks and the longest pause before the
// next step, or nil if the call has its answer. The next step comes earlier if the call becomes the
// first that waits for its limit, if Wake is called, or if the lines end.
type Step func(Position) (need *Need, pause time.Duration)

// Lines has the calls that wait. The zero value is empty and has no bounds.
type Lines struct {
	// PerLine and PerTenant bound the calls that wait; 0 means that the caller bounds them. All tenants together have twice
	// PerTenant places.
	PerLine, PerTenant int

	mu      sync.Mutex
	waiters map[Line][]*waiter
	places  *access.Shares // nil without PerTenant
	count   int
	refused uint64
	ended   bool
}

type waiter struct {
	need     *Need // nil until the first step has ended
	isInStep bool
	news     chan struct{}
}

// Wait puts a call at the end of its line, and repeats step until the call has its answer. It returns
// false if the call is abandoned before that.
func (l *Lines) Wait(abandoned <-chan struct{}, line Line, step Step) (isAnswered bool) {
	w := l.join(line)
	if w == nil {
		step(Position{Last: true})
		return true
	}
	defer l.leave(line, w)
	for {
		position := l.beginStep(line, w)
		need, pause := step(position)
		if need == nil || position.Last {
			return true
		}
		l.endStep(line, w, need, position.IsBehind(need.Limit))
		if !w.sleep(abandoned, pause) {
			return false
		}
	}
}

// Occupied reports whether a call is in a line.
func (l *Lines) Occupied(line Line) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.waiters[line]) > 0
}

// Wake lets the first call for each limit of a line take its next step now, because tokens were returned.
func (l *Lines) Wake(line Line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count == 0 {
		return
	}
	waiters := l.waiters[line]
	for _, w := range waiters {
		if w.need == nil || firstFor(waiters, w.need.Limit) == w {
			w.wake()
		}
	}
}

// firstFor returns the earliest call that waits for a limit, or nil.
func firstFor(waiters []*waiter, limit Limit) *waiter {
	for _, w := range waiters {
		if w.need != nil && w.need.Limit == limit {
			return w
		}
	}
	return nil
}

// endStep records what a call lacks. wasBehind is what its step has assumed. If the line has changed
// in that respect during the step, the call takes another one at once.
func (l *Lines) endStep(line Line, w *waiter, need *Need, wasBehind bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiters := l.waiters[line]
	if w.need != nil && w.need.Limit != need.Limit {
		w.giveWay(waiters)
	}
	w.need, w.isInStep = need, false
	if isBehind := firstFor(waiters, need.Limit) != w; isBehind != wasBehind {
		w.wake()
	}
}

// giveWay ends the wait of a call for its limit. If it was the first, the next call takes a step.
func (w *waiter) giveWay(waiters []*waiter) {
	if w.need == nil {
		return
	}
	limit := w.need.Limit
	wasFirst := firstFor(waiters, limit) == w
	w.need = nil
	if next := firstFor(waiters, limit); wasFirst && next != nil {
		next.wake()
	}
}

// End gives all calls their last step, now and from now on.
func (l *Lines) End() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.ended = true
	for _, waiters := range l.waiters {
		for _, w := range waiters {
			w.wake()
		}
	}
}

// Count returns how many calls wait, and how many did not because too many others did.
func (l *Lines) Count() (now int, refused uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.count, l.refused
}

// join returns nil if the call finds no place.
func (l *Lines) join(line Line) *waiter {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended {
		return nil
	}
	if l.waiters == nil {
		l.waiters = make(map[Line][]*waiter)
		if l.PerTenant > 0 {
			l.places = access.NewShares(2 * int64(l.PerTenant))
		}
	}
	lineIsFull := l.PerLine > 0 && len(l.waiters[line]) >= l.PerLine
	if lineIsFull || l.places != nil && !l.places.Take(line.Tenant, 1) {
		l.refused++
		return nil
	}
	w := &waiter{news: make(chan struct{}, 1)}
	l.waiters[line] = append(l.waiters[line], w)
	l.count++
	return w
}

func (l *Lines) leave(line Line, w *waiter) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.count--
	if l.places != nil {
		l.places.Give(line.Tenant, 1)
	}
	w.giveWay(l.waiters[line])
	at := slices.Index(l.waiters[line], w)
	others := slices.Delete(l.waiters[line], at, at+1)
	if len(others) == 0 {
		delete(l.waiters, line)
		return
	}
	l.waiters[line] = others
}

// beginStep returns the position from which a call takes its next step.
func (l *Lines) beginStep(line Line, w *waiter) Position {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiters := l.waiters[line]
	w.isInStep = true
	position := Position{Last: l.ended, lines: l, line: line, waiter: w}
	for _, other := range waiters[:slices.Index(waiters, w)] {
		if other.need != nil {
			position.Ahead = append(position.Ahead, *other.need)
		}
	}
	return position
}

func (w *waiter) wake() {
	select {
	case w.news <- struct{}{}:
	default: // The waiter has news already.
	}
}

// sleep returns after the pause, or when the waiter is woken. It returns false if the call is abandoned.
func (w *waiter) sleep(abandoned <-chan struct{}, pause time.Duration) bool {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-w.news:
	case <-timer.C:
	case <-abandoned:
	}
	select {
	case <-abandoned:
		return false
	default:
		return true
	}
}
