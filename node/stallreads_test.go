package node

import (
	"net/http"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/storage"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

// useFaultyDisk gives a node a disk that the test can stall.
func useFaultyDisk(o *Options) *faults.Disk {
	disk := faults.NewDisk()
	o.tuning.openStore = func(dir string, so storage.Options) (*storage.Store, error) {
		if err := os.MkdirAll(dir, 0o750); err != nil { // its identity distinguishes a copy from the original
			return nil, err
		}
		so.FS = disk
		return storage.OpenPebble(dir, so)
	}
	return disk
}

// While a disk does not finish a write, everything that only reads is answered.
func TestReadsAreAnsweredWhileTheDiskIsStalled(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		disk := useFaultyDisk(&o)
		o.tuning.flushTimeout = 200 * time.Millisecond
		n := open(t, o)
		waitReady(t, n)
		consume(t, n, "x", 1)
		call[wire.Problem](t, http.MethodPut, n.HTTPAddr(), "/v1/kv/k", "value")
		settle(t, n)

		disk.Stall()
		defer disk.Resume()
		consume(t, n, "x", 1)
		eventually(t, "the disk is stalled", n.stalled)
		answered := func(method, path string, body any, want int) {
			t.Helper()
			done := make(chan int, 1)
			go func() {
				status, _ := call[any](t, method, n.HTTPAddr(), path, body)
				done <- status
			}()
			select {
			case status := <-done:
				if status != want {
					t.Errorf("%s %s answered %d, want %d", method, path, status, want)
				}
			case <-time.After(10 * time.Second):
				t.Errorf("%s %s was not answered", method, path)
			}
		}
		reads := strings.Fields("/v1/agents/x /v1/agents /v1/kv/k /v1/kv /v1/policies /v1/cluster /readyz?verbose /v1/agents/x/explain")
		for range 2 {
			for _, path := range reads {
				want := http.StatusOK
				answered(http.MethodGet, path, nil, want)
			}
			answered(http.MethodPut, "/v1/kv/k", "other", http.StatusServiceUnavailable)
		}
	})
}
