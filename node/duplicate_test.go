package node

import (
	"bytes"
	"context"
	"errors"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/test/faults"
	"github.com/openclaw/clawd/test/virtual"
)

// notStarted opens a node that must end by itself, during Open or soon after.
func notStarted(t *testing.T, o Options) error {
	t.Helper()
	o.tuning.probeInterval = 2 * time.Second // on a busy machine, the original must not seem suspended
	n, err := Open(t.Context(), o)
	if err != nil {
		return err
	}
	select {
	case <-n.Done():
	case <-n.Ready():
		t.Errorf("%s goes on", o.Name)
	case <-time.After(patience):
		t.Errorf("%s neither starts nor ends", o.Name)
	}
	return n.Close(context.Background())
}

func TestASecondNodeOfANameDoesNotStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, size := range []int{1, 2} {
			first := open(t, peered(t, "same"))
			joined := []*Node{first}
			if size == 2 {
				joined = []*Node{open(t, peered(t, "other", first))}
				waitReady(t, joined[0])
				meet(t, first, joined[0])
			}
			waitReady(t, first)
			o := peered(t, "same", joined...)
			if err := notStarted(t, o); !errors.Is(err, peering.ErrNameTaken) || !strings.Contains(err.Error(), first.GossipAddr()) {
				t.Errorf("beside %d, empty: %v", size, err)
			}
			alone := o
			alone.Join = nil
			n := open(t, alone)
			waitReady(t, n)
			consume(t, n, "y", 1)
			closeNode(t, n)
			if err := notStarted(t, o); !errors.Is(err, peering.ErrNameTaken) {
				t.Errorf("beside %d, with data: %v", size, err)
			}
			if !consume(t, first, "x", 1) {
				t.Error("the first node suffers")
			}
			if size == 2 && peerNamed(t, joined[0], "same").Node != first.ID() {
				t.Error("the other member lost the first node")
			}
		}
	})
}

// copied copies the data directory of a node, as a snapshot of its disk would.
func copied(t *testing.T, n *Node) string {
	t.Helper()
	dir := t.TempDir()
	backup := filepath.Join(t.TempDir(), "backup")
	if _, err := n.store.Backup(backup); err != nil {
		t.Fatal(err)
	}
	if err := Restore(backup, dir, nil); err != nil {
		t.Fatal(err)
	}
	if err := os.Remove(datadir.Restored.Path(dir)); err != nil { // a copy does not say that it is one
		t.Fatal(err)
	}
	return dir
}

func TestACopyOfALiveNodeDoesNotStart(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		b := open(t, peered(t, "b", a))
		waitReady(t, a, b)
		meet(t, a, b)
		consume(t, b, "x", 5)
		agree(t, a, b)
		for _, name := range []string{"a", "copy"} { // beside the original, under its name or another
			o := peered(t, name, b)
			o.DataDir = copied(t, a)
			err := notStarted(t, o)
			if !errors.Is(err, peering.ErrIdentityInUse) || !strings.Contains(err.Error(), a.GossipAddr()) || !strings.Contains(err.Error(), o.DataDir) {
				t.Errorf("%s: %v", name, err)
			}
		}
		o := peered(t, "copy", a)
		o.DataDir = copied(t, a)
		if err := notStarted(t, o); !errors.Is(err, peering.ErrIdentityInUse) {
			t.Errorf("beside the original alone: %v", err)
		}
		consume(t, a, "x", 7)
		meet(t, a, b)
		agree(t, a, b)
		for _, n := range []*Node{a, b} {
			if err := n.group.Err(); err != nil {
				t.Errorf("%s ended: %v", n.Name(), err)
			}
			if got := consumed(t, n, "x"); got != 12 {
				t.Errorf("%s counts %d, want 12", n.Name(), got)
			}
		}
	})
}

// Two copies start in a partition and meet later. The older one exits, because the other members consider its run
// sealed.
func TestTwoCopiesThatMeetLaterAreOneAgain(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		world := faults.NewNetwork(testNetwork)
		host := func(name string, o Options) Options {
			o.Network = world.Host(name)
			return o
		}
		a, err := Open(t.Context(), host("a", peered(t, "a")))
		if err != nil {
			t.Fatal(err)
		}
		waitReady(t, a)
		consume(t, a, "x", 5)
		settle(t, a)
		o := host("copy", peered(t, "copy", a))
		o.DataDir, o.SyncWait = copied(t, a), 300*time.Millisecond
		world.Cut("copy", "a")
		twin := open(t, o)
		waitReady(t, twin)
		consume(t, twin, "x", 3)
		world.Heal()
		select {
		case <-a.Done():
		case <-twin.Done():
			t.Error("the one that started last ended")
		case <-time.After(patience):
			t.Fatal("both go on")
		}
		if err := a.Close(context.Background()); !errors.Is(err, ErrReplaced) {
			t.Errorf("close: %v, want ErrReplaced", err)
		}
		eventually(t, "nothing is lost", func() bool { return consumed(t, twin, "x") == 8 })
	})
}

// A process that was killed is listed as alive for a while, at the address that it had.
func TestARestartAtANewAddressIsNotASecondNode(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		o := peered(t, "b", a)
		b := open(t, o)
		waitReady(t, a, b)
		meet(t, a, b)
		consume(t, b, "x", 2)
		for {
			b.membership.Yield() // it exits without notifying its peers
			closeNode(t, b)
			if slices.ContainsFunc(a.peers.Alive(), func(m membership.Member) bool { return m.Name == "b" && m.Presence == membership.Alive }) {
				break
			}
			// On a busy machine, a may notice before b has closed. Then nothing is proven.
			b = open(t, o)
			waitReady(t, b)
			meet(t, a, b)
		}
		b = open(t, o)
		waitReady(t, b)
		if got := consumed(t, b, "x"); got != 2 {
			t.Errorf("it counts %d, want 2", got)
		}
		meet(t, a, b)
	})
}

// A node that starts on the backup of a running node gets another identity.
func TestANodeStartsOnTheBackupOfAnother(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, size := range []int{2, 3} {
			a := open(t, peered(t, "a"))
			b := open(t, peered(t, "b", a))
			nodes := []*Node{a, b}
			if size == 3 {
				nodes = append(nodes, open(t, peered(t, "c", a)))
			}
			waitReady(t, nodes...)
			meet(t, nodes...)
			consume(t, b, "x", 10)
			agree(t, nodes...)
			backup := filepath.Join(t.TempDir(), "backup")
			if _, err := b.store.Backup(backup); err != nil {
				t.Fatal(err)
			}
			closeNode(t, a)
			o := peered(t, "a", nodes[1:]...)
			if err := Restore(backup, o.DataDir, nil); err != nil {
				t.Fatal(err)
			}
			restored := open(t, o)
			if restored.ID() != a.ID() {
				t.Errorf("a is %s, was %s, and the backup is of %s", restored.ID(), a.ID(), b.ID())
			}
			nodes[0] = restored
			waitReady(t, nodes...)
			meet(t, nodes...)
			for _, n := range nodes {
				consume(t, n, "x", 5)
			}
			agree(t, nodes...)
			for _, n := range nodes {
				if got, want := consumed(t, n, "x"), uint64(10+5*size); got != want {
					t.Errorf("%d nodes: %s counts %d, want %d", size, n.Name(), got, want)
				}
				if err := n.group.Err(); err != nil {
					t.Errorf("%s ended: %v", n.Name(), err)
				}
			}
			id := restored.ID()
			closeNode(t, restored)
			if again := open(t, o); again.ID() != id {
				t.Error("the identity changed once more")
			}
		}
	})
}

func TestANewNodeStartsOnABackup(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		waitReady(t, a)
		consume(t, a, "x", 3)
		settle(t, a)
		backup := filepath.Join(t.TempDir(), "backup")
		if _, err := a.store.Backup(backup); err != nil {
			t.Fatal(err)
		}
		o := peered(t, "b", a)
		if err := Restore(backup, o.DataDir, nil); err != nil {
			t.Fatal(err)
		}
		b := open(t, o)
		waitReady(t, b)
		if b.ID() == a.ID() {
			t.Error("two nodes have one identity")
		}
		meet(t, a, b)
		consume(t, b, "x", 4)
		agree(t, a, b)
		if got := consumed(t, a, "x"); got != 7 {
			t.Errorf("a counts %d, want 7", got)
		}
	})
}

func TestANodeKeepsItsIdentityWhenItIsRestored(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		o := peered(t, "a")
		a := open(t, o)
		waitReady(t, a)
		consume(t, a, "x", 3)
		settle(t, a)
		backup := filepath.Join(t.TempDir(), "backup")
		if _, err := a.store.Backup(backup); err != nil {
			t.Fatal(err)
		}
		id := a.ID()
		closeNode(t, a)
		o.DataDir = t.TempDir()
		if err := Restore(backup, o.DataDir, nil); err != nil {
			t.Fatal(err)
		}
		if a = open(t, o); a.ID() != id {
			t.Errorf("it is %s, was %s", a.ID(), id)
		}
		if got := consumed(t, a, "x"); got != 3 {
			t.Errorf("it counts %d, want 3", got)
		}
	})
}

// A holder of the gossip key can claim a name in gossip, but cannot keep a node from starting.
func TestAStrangerCannotTakeANodesName(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		secure := func(name string, secret byte, join ...*Node) Options {
			o := peered(t, name, join...)
			o.PeerSecret = bytes.Repeat([]byte{secret}, 32)
			return o
		}
		a := open(t, secure("a", 1))
		stranger := open(t, secure("b", 2, a))
		waitReady(t, a)
		o := secure("b", 1, a, stranger)
		o.SyncWait = 300 * time.Millisecond
		b := open(t, o)
		waitReady(t, b)
		if !consume(t, b, "x", 1) {
			t.Error("it denied")
		}
	})
}

// An empty node learns that it was forgotten from the state that it loads, or does
// not get one where nodes authenticate each other.
func TestAnEmptyNodeThatWasForgottenRunsAsANewOne(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		for _, secret := range [][]byte{nil, bytes.Repeat([]byte{1}, 32)} {
			o := peered(t, "a")
			o.PeerSecret = secret
			a := open(t, o)
			o = peered(t, "b", a)
			o.PeerSecret = secret
			b := open(t, o)
			waitReady(t, a, b)
			meet(t, a, b)
			old := b.ID().String()
			closeNode(t, b)
			eventually(t, "a sees that b left", func() bool { alive, _ := a.peers.Count(); return alive == 0 })
			if status, _ := call[wire.ForgetResponse](t, http.MethodPost, a.HTTPAddr(), "/v1/cluster/forget", wire.ForgetRequest{Member: "b"}); status != http.StatusOK {
				t.Fatalf("forget answered %d", status)
			}
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- Run(ctx, o) }()
			eventually(t, "b is a member again", func() bool {
				_, c := call[wire.Cluster](t, http.MethodGet, a.HTTPAddr(), "/v1/cluster", nil)
				return slices.ContainsFunc(c.Members, func(m wire.Member) bool { return m.Name == "b" && m.Node != old && m.State == wire.StateReady })
			})
			cancel()
			if err := <-ended; err != nil {
				t.Errorf("run: %v", err)
			}
		}
	})
}
