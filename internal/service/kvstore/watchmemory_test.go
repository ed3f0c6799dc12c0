package kvstore

import (
	"context"
	"testing"
	"testing/synctest"
)

// Streams whose clients do not read hold no more than the limit together, and the others
// go on when one of them has sent its part.
func TestSlowStreamsShareTheirMemory(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newWatchMemory(10 << 20)
		ctx, cancel := context.WithCancel(t.Context())
		var reading []*streamMemory
		for range 5 {
			s := &streamMemory{of: m}
			go func() {
				if s.reading(ctx) == nil && s.read(ctx, 1<<20) == nil {
					s.passed()
					reading = append(reading, s)
				}
			}()
			synctest.Wait()
		}
		if len(reading) != 4 || m.used != 8<<20 {
			t.Fatalf("%d streams hold %d bytes, want 4 with 2 MiB each", len(reading), m.used)
		}
		reading[0].sent()
		synctest.Wait()
		if len(reading) != 5 {
			t.Error("the last one waits although there is room")
		}
		cancel()
		for _, s := range reading {
			s.close()
			s.close() // once is enough
		}
		if m.used != 0 {
			t.Errorf("%d bytes are held by nobody", m.used)
		}
	})
}

func TestAStreamNeverWaitsForItself(t *testing.T) {
	s := &streamMemory{of: newWatchMemory(1 << 20)}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if s.reading(ctx) != nil || s.read(ctx, 8<<20) != nil {
		t.Error("a value larger than the limit stops the only stream")
	}
	small := &streamMemory{of: s.of}
	if small.read(ctx, 1000) != nil {
		t.Error("a client that keeps up waits for a slow one")
	}
}
