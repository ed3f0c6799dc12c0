package replica_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/feature/replica"
	. "github.com/openclaw/clawd/test/replicatest"
)

// polls is a replicated feature that the core does not know; docs/internals/architecture.md walks through it. A poll is a register
// with a question, and its votes are a counter.
type polls struct {
	r       *replica.Replica
	open    map[string]string // derived from the registers: the question of each poll; the state lock guards it
	flushed int               // changes of polls that have reached the disk
}

const spacePolls = '9'

func pollKey(name string) crdt.RegisterKey { return crdt.RegisterKey{Space: spacePolls, Name: name} }

func votesKey(name string) string { return crdt.CounterKey{Tenant: "polls", Name: name}.Encode() }

func (p *polls) add(r *replica.Replica) {
	*p = polls{r: r, open: make(map[string]string)}
	r.Registers.Add(register.Space{
		ID: spacePolls, Load: true, Changed: p.changed,
		Collect: func(commit.Tx, crdt.RegisterKey, crdt.Register) bool { return true },
	})
	r.Buckets.Counters.Add(bucket.CounterOwner{Kind: crdt.KindCounter, Obsolete: p.closed})
	r.Peers.Add(replication.Hooks{Durable: func(f *replication.Flush) {
		for key := range f.Registers.Changed() {
			if key[0] == spacePolls {
				p.flushed++
			}
		}
	}})
}

func (p *polls) changed(_ commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
	delete(p.open, key.Name)
	if !reg.Deleted {
		p.open[key.Name] = string(reg.Value)
	}
}

// closed reports whether a counter has the votes of a poll that does not exist any more.
func (p *polls) closed(_ crdt.Instant, key string) bool {
	k, err := crdt.ParseCounterKey(key)
	if err != nil || k.Tenant != "polls" {
		return false
	}
	reg, found, err := p.r.Registers.Get(pollKey(k.Name).Encode())
	return err == nil && (!found || reg.Deleted)
}

func (p *polls) results() (string, error) {
	defer p.r.Node.Read().End()
	var lines []string
	for _, name := range slices.Sorted(maps.Keys(p.open)) {
		total, _, err := p.r.Buckets.Cells.Total(crdt.KindCounter, votesKey(name))
		if err != nil {
			return "", err
		}
		votes, _ := total.Int64()
		lines = append(lines, fmt.Sprint(p.open[name], " ", votes))
	}
	return strings.Join(lines, ", "), nil
}

func TestAFeatureNeedsNoChangeInTheCore(t *testing.T) {
	w := NewWorld(t, 3, PerHour(100))
	features := make([]polls, len(w.Nodes))
	for i, h := range w.Nodes {
		h.Configure(func(o *replica.Options) { o.Features = append(o.Features, features[i].add) })
	}
	set := func(h *Host, name string, reg crdt.Register) {
		t.Helper()
		if _, err := h.Registers.Set(w.Now, pollKey(name), reg); err != nil {
			t.Fatal(err)
		}
	}
	vote := func(h *Host, name string, n int64) {
		t.Helper()
		if err := h.Buckets.Counters.Count(w.Now, votesKey(name), n); err != nil {
			t.Fatal(err)
		}
	}
	expect := func(when, want string) {
		t.Helper()
		for i := range features {
			if got, err := features[i].results(); err != nil || got != want {
				t.Fatalf("%s, node %d has %q, %v; want %q", when, i+1, got, err, want)
			}
		}
	}

	set(w.Nodes[0], "a", crdt.Register{Value: []byte("Tea?")})
	set(w.Nodes[1], "b", crdt.Register{Value: []byte("Coffee?")})
	for i, h := range w.Nodes {
		vote(h, "a", int64(i+1))
		vote(h, "b", 1)
	}
	w.Settle()
	expect("after the exchange", "Tea? 6, Coffee? 3")
	if n := features[2].flushed; n != 2 {
		t.Errorf("the hook has seen %d changes, want 2", n)
	}

	for _, h := range w.Nodes {
		h.Crash()
	}
	expect("after a restart", "Tea? 6, Coffee? 3")

	set(w.Nodes[2], "a", crdt.Register{Deleted: true})
	for range 40 { // days: longer than tombstones are kept
		w.Settle()
		w.Pass(24 * time.Hour)
		for _, h := range w.Nodes {
			if _, err := h.Collect(w.Now, 1000); err != nil {
				t.Fatal(err)
			}
		}
	}
	w.Settle()
	expect("after the collection", "Coffee? 3")
	w.SameEverywhere()
	for _, h := range w.Nodes {
		_, tombstone, _ := h.Registers.Get(pollKey("a").Encode())
		if _, votes, _ := h.Buckets.Cells.Total(crdt.KindCounter, votesKey("a")); tombstone || votes {
			t.Errorf("node %s still has the tombstone (%v) or the votes (%v) of the deleted poll", h.ID, tombstone, votes)
		}
	}
}
