// Package orphan searches for reservations whose answer a caller has given up on.
//
// A node may have opened such a reservation, or may still open it when a pause ends. Nobody would
// settle it, so it would cost its whole amount when it expires. Repeating the request with its
// idempotency key returns the ID, with which the caller can cancel the reservation. Unlike waiting
// for the first answer, that also works after the node has crashed.
//
// A List is safe for concurrent use. It has a goroutine only during a round of attempts.
package orphan

import (
	"context"
	"slices"
	"sync"
	"time"
)

const (
	// maxSearches bounds a List. Further reservations expire.
	maxSearches = 10_000
	// step is the pause between two rounds. In that time, all nodes learn of an idempotency key.
	step = time.Second
	// keyLife is how long the nodes remember a retry key.
	keyLife = 10 * time.Minute
)

// Result is the outcome of one attempt.
type Result uint8

// The results of an attempt.
const (
	// Done ends the search: the reservation is cancelled, or a node has refused the request.
	Done Result = iota
	// Unknown means that the node has no answer for the key. Another node may still bring one, so
	// the search goes on after a pause that doubles each time.
	Unknown
	// Unanswered ends the round, because the other searches would fail, too.
	Unanswered
)

// Search makes one attempt to find a reservation, and cancels it. It must not open one.
type Search func(context.Context) Result

// List has the searches of one caller. The zero value is empty.
type List struct {
	mu       sync.Mutex
	searches []*search
	timer    *time.Timer        // of the next round; nil without searches
	cancel   context.CancelFunc // ends the last round that has begun
	isClosed bool
	running  sync.WaitGroup
}

type search struct {
	attempt  Search
	due, end time.Time
	pause    time.Duration
	isDone   bool
}

// Add adds a search, unless the list is full or closed.
func (l *List) Add(attempt Search) {
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.isClosed || len(l.searches) >= maxSearches {
		return
	}
	l.searches = append(l.searches, &search{attempt: attempt, due: now.Add(step), end: now.Add(keyLife), pause: step})
	if l.timer == nil {
		l.timer = time.AfterFunc(step, l.run)
	}
}

// Close ends the running round, and makes a last attempt of each search while ctx lasts.
func (l *List) Close(ctx context.Context) {
	l.mu.Lock()
	wasClosed := l.isClosed
	l.isClosed = true
	if l.timer != nil {
		l.timer.Stop()
	}
	if l.cancel != nil {
		l.cancel()
	}
	l.mu.Unlock()
	l.running.Wait()
	if !wasClosed {
		l.round(ctx, time.Now().Add(keyLife))
	}
}

// run makes one round, and plans the next one if searches are left.
func (l *List) run() {
	ctx, cancel := context.WithCancel(context.Background())
	defer cancel()
	if !l.begin(cancel) {
		return
	}
	defer l.running.Done()
	l.round(ctx, time.Now())
	now := time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.searches = slices.DeleteFunc(l.searches, func(s *search) bool { return s.isDone || now.After(s.end) })
	l.timer = nil
	if len(l.searches) > 0 && !l.isClosed {
		l.timer = time.AfterFunc(step, l.run)
	}
}

// begin counts a running round, unless the list is closed.
func (l *List) begin(cancel context.CancelFunc) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.isClosed {
		l.cancel = cancel
		l.running.Add(1)
	}
	return !l.isClosed
}

// round makes the attempts that are due at a time.
func (l *List) round(ctx context.Context, at time.Time) {
	l.mu.Lock()
	due := slices.DeleteFunc(slices.Clone(l.searches), func(s *search) bool { return s.isDone || s.due.After(at) })
	l.mu.Unlock()
	for _, s := range due {
		result := s.attempt(ctx)
		if result == Unanswered {
			return
		}
		l.mu.Lock()
		s.isDone = result == Done
		s.due = time.Now().Add(s.pause)
		s.pause *= 2
		l.mu.Unlock()
	}
}
