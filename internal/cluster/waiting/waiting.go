// Package waiting decides the order in which waiting calls pass. [Lines] is the one loop in which calls
// wait for a limit, in the order of their arrival. [Queue] and [Order] share a pool between agents.
// Nothing is durable. All but Queue may be called concurrently.
package waiting

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/access"
)

// Line names the calls that wait behind each other.
type Line struct{ Tenant, Agent, Session string }

// Place is where a call stands in its line.
type Place struct {
	First bool  // no call is ahead
	Ahead int64 // the tokens that the calls ahead ask for
	Last  bool  // the call cannot wait any longer, because its line is full or the process stops
}

// Step looks at the limit for a call. It returns the longest pause before the next step, or false if the call has its answer.
// The next step comes earlier if the call becomes the first of its line, if Wake is called, or if the lines end.
type Step func(Place) (pause time.Duration, again bool)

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
	tokens int64
	news   chan struct{}
}

// Wait puts a call at the end of its line, and repeats step until the call has its answer. The error is that of ctx.
func (l *Lines) Wait(ctx context.Context, line Line, tokens int64, step Step) error {
	w := l.join(line, tokens)
	if w == nil {
		step(Place{First: true, Last: true})
		return nil
	}
	defer l.leave(line, w)
	for {
		place := l.placeOf(line, w)
		pause, again := step(place)
		if !again || place.Last {
			return nil
		}
		if err := w.sleep(ctx, pause); err != nil {
			return err
		}
	}
}

// Wake lets the first call of a line take its next step now, because tokens were returned.
func (l *Lines) Wake(line Line) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.count == 0 {
		return
	}
	if waiters := l.waiters[line]; len(waiters) > 0 {
		waiters[0].wake()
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
func (l *Lines) join(line Line, tokens int64) *waiter {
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
	w := &waiter{tokens: tokens, news: make(chan struct{}, 1)}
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
	at := slices.Index(l.waiters[line], w)
	others := slices.Delete(l.waiters[line], at, at+1)
	if len(others) == 0 {
		delete(l.waiters, line)
		return
	}
	l.waiters[line] = others
	if at == 0 {
		others[0].wake()
	}
}

func (l *Lines) placeOf(line Line, w *waiter) Place {
	l.mu.Lock()
	defer l.mu.Unlock()
	waiters := l.waiters[line]
	place := Place{First: waiters[0] == w, Last: l.ended}
	for _, other := range waiters[:slices.Index(waiters, w)] {
		place.Ahead += other.tokens
	}
	return place
}

func (w *waiter) wake() {
	select {
	case w.news <- struct{}{}:
	default: // The waiter has news already.
	}
}

// sleep returns after the pause, or when the waiter is woken.
func (w *waiter) sleep(ctx context.Context, pause time.Duration) error {
	timer := time.NewTimer(pause)
	defer timer.Stop()
	select {
	case <-w.news:
	case <-timer.C:
	case <-ctx.Done():
	}
	return ctx.Err()
}
