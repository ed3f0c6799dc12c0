package keyvalue_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/feature/replica"
	. "github.com/openclaw/clawd/test/replicatest"
)

const largeBytes = 40_000

func storedLargeValues(h *Host) (n int) {
	_ = h.Disk.Scan(nil, nil, func(_, v []byte) bool {
		n += len(v) / largeBytes
		return true
	})
	return n
}

func TestWorkOnKeysReadsNoLargeValue(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1))
	a, b := w.Nodes[0], w.Nodes[1]
	reads := []*Reads{a.CountReads(func(*replica.Options) {}), b.CountReads(func(*replica.Options) {})}
	for i := range 10 {
		a.Put(fmt.Sprint("chat/", i), strings.Repeat("v", largeBytes))
		a.PutFor(fmt.Sprint("cache/", i), strings.Repeat("v", largeBytes), time.Minute)
	}
	w.Settle()
	reads[0].Bytes, reads[1].Bytes = 0, 0

	list, _, err := a.KV.List(w.Now, "default", keyvalue.Page{Limit: 100})
	if err != nil || len(list) != 20 || list[0].Size != largeBytes {
		t.Fatalf("the listing has %+v: %v", list, err)
	}
	_, errCollect := a.Collect(w.Now, 100)
	_, err = a.KV.Update(w.Now, "default", func(t *keyvalue.Txn) error {
		_, _, err := t.DeletePrefix("chat/", 0)
		return err
	})
	if err := errors.Join(errCollect, err); err != nil {
		t.Fatal(err)
	}
	w.Settle()
	w.Pass(2 * time.Minute)
	a.Tick(w.Now)
	b.Tick(w.Now)
	w.Settle()
	for i, h := range w.Nodes {
		if reads[i].Bytes >= largeBytes || storedLargeValues(h) != 0 {
			t.Errorf("node %d has read %d bytes, and keeps %d values", h.ID, reads[i].Bytes, storedLargeValues(h))
		}
	}
}

func TestValuesThatChangeTheirSizeStayWholeAndLeaveNothingBehind(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1))
	w.Nodes[0].Configure(func(o *replica.Options) { o.CachedBytes = 32 << 20 })
	random, want := Seeded(1), map[string]string{}
	for round := range 200 {
		for range 3 {
			w.Pass(time.Second)
			h, key := w.Nodes[random.IntN(2)], fmt.Sprint(random.IntN(4))
			want[key] = fmt.Sprint(round) + strings.Repeat("v", random.IntN(2)*largeBytes)
			h.Put(key, want[key])
			if random.IntN(4) == 0 {
				_, _ = h.KV.Delete(w.Now, "default", key, nil) // the comparison shows a failure
				want[key] = ""
			}
			if random.IntN(2) == 0 {
				h.Flush()
			}
		}
		w.Settle()
		if round%20 == 0 {
			w.Nodes[random.IntN(2)].Crash()
		}
		large := 0
		for key, value := range want {
			w.ExpectKV(key, value)
			large += len(value) / largeBytes
		}
		for _, h := range w.Nodes {
			if n := storedLargeValues(h); n != large {
				t.Fatalf("round %d: node %d stores %d large values, want %d", round, h.ID, n, large)
			}
		}
	}
}
