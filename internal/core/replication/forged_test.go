package replication_test

import (
	"errors"
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	. "github.com/openclaw/clawd/test/replicatest"
)

// forged is what a compromised member answers to a pull: a row of another
// node's run that the node never wrote, and the end of the run.
func forged(liar, owner *Host, agent string) *antientropy.Page {
	run := owner.Peers.Run()
	run.SealedAt, run.Final = owner.World.Now.Wall, 1_000_000
	return &antientropy.Page{
		Cluster: "test", From: liar.ID, Run: run, Session: 1, Complete: true, Upto: 1_000_000,
		Entries: []crdt.Entry{{
			Kind: crdt.KindBucket, Key: crdt.BucketKey{Tenant: "default", Agent: agent}.Encode(),
			Row: crdt.Row{Birth: 1, Seq: 1_000_000, Consumed: 500 * Token},
		}},
	}
}

// A compromised member cannot forge rows of a node that reports for itself, nor
// seal its run. For a silent node it can, since others must be able to relay its rows.
func TestForgedRowsOfALiveNode(t *testing.T) {
	w := NewWorld(t, 3, PerHour(3600))
	victim, owner, liar := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	owner.Take("bot", 5)
	owner.FlushTo(victim, liar)
	var gap *antientropy.GapError
	if err := victim.Peers.MergePulled(w.Now, forged(liar, owner, "bot")); !errors.As(err, &gap) {
		t.Errorf("a forged page: %v", err)
	}
	if got := victim.Consumed("bot"); got != 5 {
		t.Errorf("the victim counts %d tokens, want 5", got)
	}
	if seq, wrote := victim.Peers.Received()[owner.Node.Run], owner.Peers.Stored()[owner.Node.Run]; seq != wrote {
		t.Errorf("the victim has rows up to %d, the owner wrote %d", seq, wrote)
	}
	owner.Take("new", 7)
	owner.FlushTo(victim)
	if got := victim.Consumed("new"); got != 7 {
		t.Errorf("the victim counts %d tokens of what the owner wrote later, want 7", got)
	}

	w.Pass(antientropy.RelayAfter)
	if err := victim.Peers.MergePulled(w.Now, forged(liar, owner, "bot")); err != nil {
		t.Fatal(err)
	}
	if got := victim.Consumed("bot"); got != 500 {
		t.Errorf("the rows of a silent node do not come from others: %d tokens", got)
	}
	victim.Flush()
	before := owner.Stats(w.Now).Peers.Echoes
	ack := victim.Peers.Ack(w.Now)
	ack.Durable[owner.Node.Run] = 1_000_000
	owner.Peers.NoteAck(w.Now, &ack)
	if got := owner.Stats(w.Now).Peers.Echoes; got != before+1 {
		t.Errorf("the owner has counted %d acknowledgements of rows that it never wrote, want 1", got-before)
	}
}

// Relayed rows are accepted for a silent node, and rejected when it sends its own again.
func TestRelayedRowsOfASilentNode(t *testing.T) {
	w := NewWorld(t, 3, PerHour(3600))
	a, b, c := w.Nodes[0], w.Nodes[1], w.Nodes[2]
	b.Take("bot", 5)
	b.FlushTo(a, c)
	b.Take("bot", 5)
	b.FlushTo(c) // a and b lose each other
	c.Flush()
	a.Pull(c)
	if got := a.Consumed("bot"); got != 5 {
		t.Errorf("%d tokens at once, want 5", got)
	}
	w.Pass(antientropy.RelayAfter + time.Millisecond)
	a.Pull(c)
	if got := a.Consumed("bot"); got != 10 {
		t.Errorf("%d tokens after the silence, want 10", got)
	}
}
