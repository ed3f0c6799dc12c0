// Package task runs goroutines that have an owner, and waits.
package task

import (
	"context"
	"errors"
	"fmt"
	"sync"
)

// Group owns the goroutines of a node. The first task that returns an error stops all
// others, and Stop waits until each has returned.
//
// The context of a task ends when the group stops. Whatever must outlive it, such as the
// listeners and the goroutines of Serf, has a Close method that waits.
type Group struct {
	ctx    context.Context
	cancel context.CancelFunc
	wg     sync.WaitGroup

	mu  sync.Mutex
	err error
}

// NewGroup returns a group whose tasks have contexts derived from ctx.
func NewGroup(ctx context.Context) *Group {
	g := &Group{}
	g.ctx, g.cancel = context.WithCancel(ctx)
	return g
}

// Context ends when the group stops.
func (g *Group) Context() context.Context { return g.ctx }

// Go runs a named task. To return because the context ended is not an error.
func (g *Group) Go(name string, task func(ctx context.Context) error) {
	g.wg.Add(1)
	go func() {
		defer g.wg.Done()
		if err := task(g.ctx); err != nil && (g.ctx.Err() == nil || !errors.Is(err, context.Canceled)) {
			g.Fail(fmt.Errorf("%s: %w", name, err))
		}
	}()
}

// Fail stops the group because of an error.
func (g *Group) Fail(err error) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.err == nil {
		g.err = err
		g.cancel()
	}
}

// Stop ends the contexts, waits for all tasks and returns the first error. It may be
// called repeatedly.
func (g *Group) Stop() error {
	g.cancel()
	g.wg.Wait()
	return g.Err()
}

// Err returns the first error.
func (g *Group) Err() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.err
}
