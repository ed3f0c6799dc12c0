package replication_test

import (
	"errors"
	"fmt"
	"runtime"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
	. "github.com/openclaw/clawd/test/replicatest"
)

// sendPublished publishes at h and gives the pages to a peer.
func sendPublished(h *Host, to *Host) (entries []crdt.Entry) {
	h.World.T.Helper()
	for _, page := range h.Peers.Publish(h.World.Now).Pages {
		entries = append(entries, page.Entries...)
		if !h.Push(to, page) {
			to.Pull(h)
		}
	}
	return entries
}

// A register that the disk refuses must not keep the peers from learning what its node
// admits. It leaves the node with the first flush that is stored.
func TestRowsArePublishedWhileTheDiskIsFull(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	b.Put("k", "v")
	f := b.Peers.BeginFlush(w.Now)
	b.Peers.EndFlush(f, w.Now, storage.ErrFull)
	for i := range uint64(3) {
		b.Take("x", 100)
		for _, e := range sendPublished(b, a) {
			if e.Kind == crdt.KindRegister {
				t.Errorf("register %q left before its fsync", e.Key)
			}
		}
		if got := a.Consumed("x"); got != 100*(i+1) {
			t.Fatalf("the peer knows of %d tokens, want %d", got, 100*(i+1))
		}
	}
	b.FlushTo(a)
	if e, err := a.KV.Get(w.Now, "default", "k"); err != nil || string(e.Value) != "v" {
		t.Errorf("after the disk has room the peer has %q, %v", e.Value, err)
	}
	w.Settle()
	w.SameEverywhere("x")
}

// While a commit does not return, rows are published, but no page says that the peers have
// everything: the register of the flush is missing.
func TestRowsArePublishedWhileACommitStalls(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	b.Take("x", 100)
	b.Put("k", "v")
	f := b.Peers.BeginFlush(w.Now)
	if f.PushEarly {
		t.Fatal("a flush with a register may leave before its fsync")
	}
	sendPublished(b, a)
	b.Take("x", 50)
	b.Take("y", 1)
	w.Pass(time.Second)
	sendPublished(b, a)
	if x, y := a.Consumed("x"), a.Consumed("y"); x != 150 || y != 1 {
		t.Errorf("the peer knows of %d and %d tokens, want 150 and 1", x, y)
	}
	if b.Peers.IdlePage(w.Now).Complete {
		t.Error("a page says that the peers have everything")
	}
	if got := a.View("x").Buckets[0].Staleness; got < time.Second {
		t.Errorf("the peer takes what it knows for %v old, want a second", got)
	}
	err := b.Node.Store.Commit(f.Batch, true)
	b.Peers.EndFlush(f, w.Now, err)
	for _, page := range f.Pages {
		b.Push(a, page)
	}
	b.FlushTo(a)
	if !b.Peers.IdlePage(w.Now).Complete {
		t.Error("no page says that the peers have everything, although they have")
	}
	w.Settle()
	w.SameEverywhere("x", "y")
	if e, err := a.KV.Get(w.Now, "default", "k"); err != nil || string(e.Value) != "v" {
		t.Errorf("the peer has %q, %v", e.Value, err)
	}
}

// The next start charges what may have been consumed under a reserve mark: peers that
// had the rows, too, would count it twice.
func TestRowsUnderAReserveMarkAreNotPublished(t *testing.T) {
	policy := PerHour(1000)
	policy.Durability = ratelimit.Reserve
	w := NewWorld(t, 2, policy)
	a, b := w.Nodes[0], w.Nodes[1]
	b.Take("x", 1) // raises the mark to more than that
	b.Flush()
	a.Pull(b)
	b.Take("x", 5)
	sendPublished(b, a)
	if got := a.Consumed("x"); got != 1 {
		t.Errorf("the peer knows of %d tokens, want 1", got)
	}
	for _, page := range b.Peers.PublishAll(w.Now) { // there may be no next start
		b.Push(a, page)
	}
	if got := a.Consumed("x"); got != 6 {
		t.Errorf("after the end of its node the peer knows of %d tokens, want 6", got)
	}
}

// A process that ends sends its peers all rows that are not on the disk, including rows that they
// missed earlier.
func TestPublishAllRepeatsWhatIsNotStored(t *testing.T) {
	for _, disk := range []string{"full", "failed"} {
		t.Run(disk, func(t *testing.T) {
			w := NewWorld(t, 2, PerHour(1000))
			a, b := w.Nodes[0], w.Nodes[1]
			b.Take("x", 1)
			b.FlushTo(a)
			b.Take("x", 10)
			b.Peers.Publish(w.Now) // nobody gets it
			b.Take("y", 20)
			if disk == "failed" {
				b.Put("k", "v")
				b.Peers.EndFlush(b.Peers.BeginFlush(w.Now), w.Now, errors.New("bad sector"))
			}
			for _, page := range b.Peers.PublishAll(w.Now) {
				b.Push(a, page)
			}
			if x, y := a.Consumed("x"), a.Consumed("y"); x != 11 || y != 20 {
				t.Errorf("the peer knows of %d and %d tokens, want 11 and 20", x, y)
			}
			b.Crash()
			w.Settle()
			w.SameEverywhere("x", "y")
			if got := b.Consumed("x"); got != 11 {
				t.Errorf("after the crash %d tokens are counted, want 11", got)
			}
		})
	}
}

// While a flush with a register stalls, published pages move no vector, so a peer cannot see that it has missed one.
func TestRowsOfALostPublicationAreRepeated(t *testing.T) {
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	w.Pass(time.Minute)
	b.Put("k", "v")
	b.Take("in the flush", 1)
	b.Peers.BeginFlush(w.Now)
	b.Take("after it", 2)
	b.Peers.Publish(w.Now)
	b.Peers.NoteLostPush()
	sendPublished(b, a)
	if x, y := a.Consumed("in the flush"), a.Consumed("after it"); x != 1 || y != 2 {
		t.Errorf("the peer knows of %d and %d tokens, want 1 and 2", x, y)
	}
}

// The end of a flush moves published rows from memory to the store. An answer that finds a row in neither must not cover that row:
// the peer would take its later push for a copy.
func TestAPullDuringTheEndOfAFlushCoversNoMissingRow(t *testing.T) {
	const rounds, agents = 200, 300
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	for round := range rounds {
		for agent := range agents {
			b.Take(fmt.Sprint(agent), 1)
		}
		pages := b.Peers.Publish(w.Now).Pages
		published := pages[len(pages)-1].Upto
		f := b.Peers.BeginFlush(w.Now)
		check(t, b.Node.Store.Commit(f.Batch, true))

		var ending sync.WaitGroup
		end := sync.OnceFunc(func() {
			ending.Go(func() { b.Peers.EndFlush(f, w.Now, nil) })
		})
		request := a.Peers.PullRequest(w.Now)
		have := request.Have[b.Node.Run]
		rows := 0
		check(t, b.Peers.AnswerPull(w.Now, request, func(p *antientropy.Page) error {
			end()
			if round%2 == 0 {
				runtime.Gosched()
			}
			if p.Run.Origin != b.Node.Run || p.FromSeq > have {
				return nil
			}
			rows += len(p.Entries)
			if p.Upto >= published && rows < agents {
				t.Errorf("round %d: the answer covers %d rows, but has %d", round, agents, rows)
			}
			return nil
		}))
		end()
		ending.Wait()
		a.Pull(b)
	}
}
