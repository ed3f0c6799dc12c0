package replica

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// sendPublished publishes at h and gives the pages to a peer.
func (h *host) sendPublished(to *host) (entries []crdt.Entry) {
	h.w.t.Helper()
	for _, page := range h.Publish(h.w.now).Pages {
		entries = append(entries, page.Entries...)
		if !h.push(to, page) {
			to.pull(h)
		}
	}
	return entries
}

func (h *host) putKey(name, value string) {
	h.w.t.Helper()
	if _, _, _, err := h.KVPut(h.w.now, "default", name, KVWrite{Value: []byte(value)}); err != nil {
		h.w.t.Fatal(err)
	}
}

// A register that the disk refuses must not keep the peers from learning what its node
// admits. It leaves the node with the first flush that is stored.
func TestRowsArePublishedWhileTheDiskIsFull(t *testing.T) {
	w := newWorld(t, 2, perHour(1000))
	a, b := w.nodes[0], w.nodes[1]
	b.putKey("k", "v")
	f := b.BeginFlush(w.now)
	b.EndFlush(f, w.now, storage.ErrFull)
	for i := range uint64(3) {
		b.take("x", 100)
		for _, e := range b.sendPublished(a) {
			if e.Kind == crdt.KindRegister {
				t.Errorf("register %q left before its fsync", e.Key)
			}
		}
		if got := a.consumed("x"); got != 100*(i+1) {
			t.Fatalf("the peer knows of %d tokens, want %d", got, 100*(i+1))
		}
	}
	b.flushTo(a)
	if e, err := a.KVGet(w.now, "default", "k"); err != nil || string(e.Value) != "v" {
		t.Errorf("after the disk has room the peer has %q, %v", e.Value, err)
	}
	w.settle()
	w.sameEverywhere("x")
}

// While a commit does not return, rows are published, but no page says that the peers have
// everything: the register of the flush is missing.
func TestRowsArePublishedWhileACommitStalls(t *testing.T) {
	w := newWorld(t, 2, perHour(1000))
	a, b := w.nodes[0], w.nodes[1]
	b.take("x", 100)
	b.putKey("k", "v")
	f := b.BeginFlush(w.now)
	if f.PushEarly {
		t.Fatal("a flush with a register may leave before its fsync")
	}
	b.sendPublished(a)
	b.take("x", 50)
	b.take("y", 1)
	w.pass(time.Second)
	b.sendPublished(a)
	if x, y := a.consumed("x"), a.consumed("y"); x != 150 || y != 1 {
		t.Errorf("the peer knows of %d and %d tokens, want 150 and 1", x, y)
	}
	if b.IdlePage(w.now).Complete {
		t.Error("a page says that the peers have everything")
	}
	if got := a.view("x").Buckets[0].Staleness; got < time.Second {
		t.Errorf("the peer takes what it knows for %v old, want a second", got)
	}
	err := b.store.Commit(f.Batch, true)
	b.EndFlush(f, w.now, err)
	for _, page := range f.Pages {
		b.push(a, page)
	}
	b.flushTo(a)
	if !b.IdlePage(w.now).Complete {
		t.Error("no page says that the peers have everything, although they have")
	}
	w.settle()
	w.sameEverywhere("x", "y")
	if e, err := a.KVGet(w.now, "default", "k"); err != nil || string(e.Value) != "v" {
		t.Errorf("the peer has %q, %v", e.Value, err)
	}
}

// The next start charges what may have been consumed under a reserve mark: peers that
// had the rows, too, would count it twice.
func TestRowsUnderAReserveMarkAreNotPublished(t *testing.T) {
	policy := perHour(1000)
	policy.Durability = ratelimit.Reserve
	w := newWorld(t, 2, policy)
	a, b := w.nodes[0], w.nodes[1]
	b.take("x", 1) // raises the mark to more than that
	b.flush()
	a.pull(b)
	b.take("x", 5)
	b.sendPublished(a)
	if got := a.consumed("x"); got != 1 {
		t.Errorf("the peer knows of %d tokens, want 1", got)
	}
	for _, page := range b.PublishAll(w.now) { // there may be no next start
		b.push(a, page)
	}
	if got := a.consumed("x"); got != 6 {
		t.Errorf("after the end of its node the peer knows of %d tokens, want 6", got)
	}
}

// A process that ends sends its peers all rows that are not on the disk, including rows that they
// missed earlier.
func TestPublishAllRepeatsWhatIsNotStored(t *testing.T) {
	for _, disk := range []string{"full", "failed"} {
		t.Run(disk, func(t *testing.T) {
			w := newWorld(t, 2, perHour(1000))
			a, b := w.nodes[0], w.nodes[1]
			b.take("x", 1)
			b.flushTo(a)
			b.take("x", 10)
			b.Publish(w.now) // nobody gets it
			b.take("y", 20)
			if disk == "failed" {
				b.putKey("k", "v")
				b.EndFlush(b.BeginFlush(w.now), w.now, errors.New("bad sector"))
			}
			for _, page := range b.PublishAll(w.now) {
				b.push(a, page)
			}
			if x, y := a.consumed("x"), a.consumed("y"); x != 11 || y != 20 {
				t.Errorf("the peer knows of %d and %d tokens, want 11 and 20", x, y)
			}
			b.crash()
			w.settle()
			w.sameEverywhere("x", "y")
			if got := b.consumed("x"); got != 11 {
				t.Errorf("after the crash %d tokens are counted, want 11", got)
			}
		})
	}
}
