package task

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
)

func TestTheFirstTaskThatFailsStopsTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := NewGroup(t.Context())
		cause := errors.New("broken")
		var ended atomic.Int32
		for range 3 {
			g.Go("waits", func(ctx context.Context) error {
				<-ctx.Done()
				ended.Add(1)
				return ctx.Err()
			})
		}
		g.Go("fails", func(context.Context) error { return cause })
		synctest.Wait()
		if err := g.Stop(); !errors.Is(err, cause) || ended.Load() != 3 {
			t.Errorf("stop: %v after %d tasks ended", err, ended.Load())
		}
	})
}

func TestStopReturnsNoError(t *testing.T) {
	t.Parallel()
	g := NewGroup(t.Context())
	g.Go("waits", func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() })
	if err := errors.Join(g.Stop(), g.Stop()); err != nil {
		t.Error(err)
	}
}
