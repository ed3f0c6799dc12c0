package node

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cluster/flush"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// However fast the disk is, there is at most one flush per pause, besides the periodic ones.
// This test needs real time, because calls gather while the disk works.
func TestWaitingCallsShareFlushes(t *testing.T) {
	t.Parallel()
	var syncs atomic.Int64
	disk := storage.NewMemory()
	disk.Inject(func(op storage.Op) error {
		if op.Sync {
			syncs.Add(1)
		}
		return nil
	})
	o := peered(t, "a")
	o.tuning.openStore = onto(disk)
	n := open(t, o)
	waitReady(t, n)
	putPolicy(t, n, ratelimit.Sync)

	const callers, calls = 8, 200
	began, before := time.Now(), syncs.Load()
	var group sync.WaitGroup
	for range callers {
		group.Go(func() {
			for range calls {
				consume(t, n, "x", 1)
			}
		})
	}
	group.Wait()
	flushes, took := syncs.Load()-before, time.Since(began)
	if most := int64(took/flush.Pause+took/n.options.FlushInterval) + 2; flushes > most {
		t.Errorf("%d flushes in %v for %d calls, want %d at most", flushes, took, callers*calls, most)
	}
}
