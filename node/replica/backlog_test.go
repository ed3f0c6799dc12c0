package replica

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/openclaw/clawd/storage"
)

// While the disk accepts nothing, registers from callers fill memory only up to a bound.
func TestWriteBacklogIsBounded(t *testing.T) {
	w := newWorld(t, 1, perHour(1000))
	h := w.nodes[0]
	const most = 40
	h.opts.WaitingBytes = most << 10
	value := []byte(strings.Repeat("v", 1<<10-256)) // allows for the overhead of a write
	put := func(i int) error {
		_, _, _, err := h.KVPut(w.now, "default", fmt.Sprint(i), KVWrite{Value: value})
		return err
	}
	n := 0
	for ; n <= most; n++ {
		if n == most/2 {
			h.EndFlush(h.BeginFlush(w.now), w.now, storage.ErrFull)
		}
		if err := put(n); errors.Is(err, ErrCrowded) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
	}
	if n != most {
		t.Errorf("%d writes of 1 KiB wait for the disk, bound %d", n, most)
	}
	h.opts.WaitingCells = 0
	h.incr("known", 1)
	refused := 0
	for i := range 1000 {
		if _, _, err := h.KVIncrement(w.now, "default", fmt.Sprint("n", i), 1); errors.Is(err, ErrCrowded) {
			refused++
		}
	}
	if refused < 900 {
		t.Errorf("%d of 1000 new counters were refused", refused)
	}
	h.incr("known", 1)
	h.flush()
	if err := put(n); err != nil {
		t.Errorf("once the disk is back: %v", err)
	}
}

// While the disk is full, registers from peers fill memory only up to a bound. The rejected ones arrive
// when the disk accepts writes again.
func TestWriteBacklogFromPeersIsBounded(t *testing.T) {
	w := newWorld(t, 2, perHour(1000))
	a, b := w.nodes[0], w.nodes[1]
	const most = 40
	b.opts.WaitingBytes = most << 10
	push := func() (refused error) {
		for _, p := range a.flush().Pages {
			if _, err := b.MergePush(w.now, p); err != nil {
				refused = err
			}
		}
		return refused
	}
	value := strings.Repeat("v", 1<<10-256)
	n := 0
	for ; n < 10*most; n++ {
		a.put(fmt.Sprint(n), value)
		if err := push(); errors.Is(err, ErrCrowded) {
			break
		} else if err != nil {
			t.Fatal(err)
		}
		b.EndFlush(b.BeginFlush(w.now), w.now, storage.ErrFull)
	}
	if n != 2*most {
		t.Errorf("%d registers of 1 KiB wait for the disk, bound %d", n, 2*most)
	}
	b.flush() // the disk is back
	w.settle()
	w.sameEverywhere()
	if kv, err := b.KVGet(w.now, "default", fmt.Sprint(n)); err != nil || string(kv.Value) != value {
		t.Errorf("what was refused did not come again: %v", err)
	}
}
