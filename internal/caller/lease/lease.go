// Package lease renews the holds for which a node asks that: those that it has shortened because they
// take a slot of concurrency, and those that would return their amount by expiring.
//
// A Set is safe for concurrent use. It has a goroutine only during a renewal.
package lease

import (
	"context"
	"sync"
	"time"
)

// Renewals is how often a lease is renewed within its lifetime.
const Renewals = 5

// retryPause follows a failed renewal.
const retryPause = 2 * time.Second

// Renew extends a hold by its lifetime. It returns false if the hold needs no further renewal.
// After an error, the Set tries again soon.
type Renew func(ctx context.Context) (again bool, err error)

// Set has the leases of one caller, by the IDs of their holds. The zero value is empty.
type Set struct {
	mu      sync.Mutex
	leases  map[string]*lease
	closed  bool
	running sync.WaitGroup
}

type lease struct {
	timer  *time.Timer
	cancel context.CancelFunc
}

// Keep renews a hold until End, for at most the longest time. It ignores a lifetime of 0.
func (s *Set) Keep(id string, lifetime, longest time.Duration, renew Renew) {
	if lifetime <= 0 {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closed || s.leases[id] != nil {
		return
	}
	if s.leases == nil {
		s.leases = make(map[string]*lease)
	}
	ctx, cancel := context.WithTimeout(context.Background(), longest)
	step := lifetime / Renewals
	s.leases[id] = &lease{time.AfterFunc(step, func() { s.run(ctx, id, step, renew) }), cancel}
}

func (s *Set) run(ctx context.Context, id string, step time.Duration, renew Renew) {
	l := s.begin(id)
	if l == nil {
		return
	}
	defer s.running.Done()
	attempt, cancel := context.WithTimeout(ctx, step)
	defer cancel()
	again, err := renew(attempt)
	switch {
	case !again || ctx.Err() != nil:
		s.End(id)
	case err != nil:
		l.timer.Reset(retryPause)
	default:
		l.timer.Reset(step)
	}
}

// begin counts a running renewal, or returns nil if the lease has ended.
func (s *Set) begin(id string) *lease {
	s.mu.Lock()
	defer s.mu.Unlock()
	l := s.leases[id]
	if l != nil {
		s.running.Add(1)
	}
	return l
}

// End stops the renewals of a hold.
func (s *Set) End(id string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.endLocked(id)
}

func (s *Set) endLocked(id string) {
	if l := s.leases[id]; l != nil {
		l.timer.Stop()
		l.cancel()
		delete(s.leases, id)
	}
}

// Close ends all leases, and waits for the running renewals.
func (s *Set) Close() {
	s.mu.Lock()
	s.closed = true
	for id := range s.leases {
		s.endLocked(id)
	}
	s.mu.Unlock()
	s.running.Wait()
}
