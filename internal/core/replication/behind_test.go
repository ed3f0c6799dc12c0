package replication_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/core/antientropy"
	. "github.com/openclaw/clawd/test/replicatest"
)

func TestANodeKnowsHowFarItIsBehindAPeer(t *testing.T) {
	t.Parallel()
	w := NewWorld(t, 2, PerHour(1000))
	a, b := w.Nodes[0], w.Nodes[1]
	w.Settle()
	var queue [][]*antientropy.Page
	merge := func() {
		for _, page := range queue[0] {
			if err := b.Peers.MergePushed(w.Now, page); err != nil {
				t.Fatal(err)
			}
		}
		queue = queue[1:]
	}
	// second lets A write, and returns what B reports while some pushes wait for it.
	second := func(waiting int) (behind, staleness time.Duration) {
		w.Pass(time.Second)
		a.Take(fmt.Sprint("agent-", w.Now.Mono), 1)
		queue = append(queue, a.Flush().Pages)
		for len(queue) > waiting {
			merge()
		}
		ack := a.Peers.Ack(w.Now)
		b.Peers.NoteAck(w.Now, &ack)
		peer := b.Peers.Members(w.Now)[1]
		return peer.Behind, peer.Staleness
	}
	if behind, _ := second(0); behind != 0 {
		t.Errorf("a node that has everything is %v behind", behind)
	}
	for range 8 {
		second(8)
	}
	for range 20 {
		if behind, staleness := second(8); behind != 8*time.Second || staleness != 0 {
			t.Fatalf("with a backlog of 8 s, the node is %v behind, with a staleness of %v", behind, staleness)
		}
	}
	if behind, _ := second(0); behind != 0 {
		t.Errorf("after catching up, the node is %v behind", behind)
	}
}
