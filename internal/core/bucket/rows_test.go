package bucket_test

import (
	"fmt"
	"testing"
	"time"

	. "github.com/openclaw/clawd/test/replicatest"
)

// Many rows of a page share a shard, and some of their agents are new to the receiver.
func TestEveryRowOfALargePageIsMerged(t *testing.T) {
	w := NewWorld(t, 2, PerHour(3600))
	a, b := w.Nodes[0], w.Nodes[1]
	for _, agents := range []int{100, 200} {
		for i := range agents {
			b.Take(fmt.Sprint("agent-", i), 1)
		}
		b.FlushTo(a)
	}
	for i := range 200 {
		if got, want := a.Level(fmt.Sprint("agent-", i))/Token, int64(3598+i/100); got != want {
			t.Errorf("agent %d has %d tokens, want %d", i, got, want)
		}
	}
}

func TestAFlushCountsTheRowsThatRepeatRecentOnes(t *testing.T) {
	w := NewWorld(t, 2, PerHour(3600))
	a, b := w.Nodes[0], w.Nodes[1]
	b.Take("old", 1)
	b.FlushTo(a)
	w.Pass(time.Second)
	b.Take("recent", 1)
	b.FlushTo(a)
	w.Pass(50 * time.Millisecond)
	for _, agent := range []string{"old", "recent", "new"} {
		b.Take(agent, 1)
	}
	if rows, repeated := b.Flush().Cells.Repeated(100 * time.Millisecond); rows != 3 || repeated != 1 {
		t.Errorf("%d of %d rows are repeated, want 1 of 3", repeated, rows)
	}
}

// The flusher divides its interval by these rows, which a single node sends to nobody.
func TestANodeWithoutPeersCountsItsRows(t *testing.T) {
	t.Parallel()
	a := NewWorld(t, 1, PerHour(1000)).Nodes[0]
	a.Take("x", 1)
	if rows, _ := a.Flush().Cells.Repeated(time.Second); rows != 1 {
		t.Errorf("%d rows, want 1", rows)
	}
}
