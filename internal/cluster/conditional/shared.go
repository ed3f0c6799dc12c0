package conditional

import (
	"context"
	"sync"
)

// sharedWork runs one call of a function at a time, for all callers that have asked before it.
type sharedWork[T any] struct {
	mu      sync.Mutex
	running bool
	next    *sharedResult[T]
}

type sharedResult[T any] struct {
	ended chan struct{}
	value T
}

type starter = func(name string, task func(context.Context) error)

// join returns the result of the next call.
func (s *sharedWork[T]) join(run starter, name string, work func(context.Context) T) *sharedResult[T] {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.next == nil {
		s.next = &sharedResult[T]{ended: make(chan struct{})}
	}
	if !s.running {
		s.running = true
		run(name, func(ctx context.Context) error {
			for r := s.take(); r != nil; r = s.take() {
				r.value = work(ctx)
				close(r.ended)
			}
			return nil
		})
	}
	return s.next
}

// start begins a call, unless one is running.
func (s *sharedWork[T]) start(run starter, name string, work func(context.Context) T) {
	s.mu.Lock()
	idle := !s.running
	s.mu.Unlock()
	if idle {
		s.join(run, name, work)
	}
}

func (s *sharedWork[T]) take() *sharedResult[T] {
	s.mu.Lock()
	defer s.mu.Unlock()
	r := s.next
	s.next = nil
	s.running = r != nil
	return r
}

// wait returns the zero value if ctx ends first.
func (r *sharedResult[T]) wait(ctx context.Context) (value T) {
	select {
	case <-r.ended:
		return r.value
	case <-ctx.Done():
		return value
	}
}
