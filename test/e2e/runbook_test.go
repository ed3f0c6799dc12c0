//go:build system

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cli/witness"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

// The runbooks in docs/operate that no other test covers, each as written. TestEveryRunbookIsATest keeps
// pages and tests consistent.

// underLoad sends consume calls of one agent, whose `sync` policy never denies, until the returned function is called.
// That function waits for the last response.
func underLoad(t *testing.T, f *cluster.Cluster, nodes ...*cluster.Node) (stop func()) {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan struct{})
	go func() {
		defer close(done)
		f.Offer(ctx, cluster.Load{Nodes: nodes, PerSecond: 40, Agents: []string{"load"}, Seed: 11})
	}()
	return func() { cancel(); <-done }
}

// startedUnderLoad returns a cluster of running nodes under load, and a function that ends the load.
func startedUnderLoad(t *testing.T, names ...string) (f *cluster.Cluster, nodes []*cluster.Node, stop func()) {
	t.Helper()
	f, nodes = started(t, names...)
	putPolicy(t, unlimited("unlimited", "load", ratelimit.Sync), nodes...)
	return f, nodes, underLoad(t, f, nodes...)
}

// waitAdmitted waits until a node, or with an empty name all nodes, have admitted tokens since a time.
func waitAdmitted(t *testing.T, f *cluster.Cluster, node string, since time.Duration, tokens int64) {
	t.Helper()
	must(t, cluster.Until(within(t, patience), func(context.Context) error {
		answers := f.Book.Answers()
		if node != "" {
			answers = f.Book.Answers(witness.AckedIn(node, since, f.Since()))
		}
		if got := witness.Sum(answers).Admitted; got < tokens {
			return fmt.Errorf("%q admitted %d of %d tokens", node, got, tokens)
		}
		return nil
	}))
}

// settled compares the responses to clients with the totals of all nodes.
func settled(t *testing.T, f *cluster.Cluster, nodes ...*cluster.Node) {
	t.Helper()
	_, err := cluster.Converged(within(t, patience), nodes...)
	must(t, err)
	total, err := cluster.Totals(within(t, patience), "load", nodes...)
	must(t, err)
	checkAccount(t, f, "load", total, 0, 0)
	if witness.Sum(f.Book.Answers()).Admitted == 0 {
		t.Error("nothing was admitted, so nothing was proven")
	}
}

func TestRunbookScaleOutAndIn(t *testing.T) {
	t.Parallel()
	f, nodes, stop := startedUnderLoad(t, "a", "b", "c")
	more := []*cluster.Node{add(t, f, "d"), add(t, f, "e")}
	for _, n := range more {
		must(t, n.Start(within(t, patience)))
	}
	must(t, f.Assembled(within(t, patience), f.Nodes()...))
	stop()
	stop = underLoad(t, f, f.Nodes()...)
	for _, n := range more { // rows that only the new nodes have must survive their departure
		waitAdmitted(t, f, n.Name, 0, 1)
		must(t, n.Stop())
	}
	stop()
	settled(t, f, nodes...)
}

func TestRunbookReplaceANodeThatIsLostWithItsDisk(t *testing.T) {
	t.Parallel()
	f, nodes, stop := startedUnderLoad(t, "a", "b", "c")
	waitAdmitted(t, f, "c", 0, 1)
	stop()
	// All nodes must have all rows, because rows that only one node has are lost with its disk.
	_, err := cluster.Converged(within(t, patience), nodes...)
	must(t, err)
	must(t, nodes[2].Kill())
	must(t, os.RemoveAll(nodes[2].DataDir()))
	must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
		_, err := nodes[0].Client.Cluster.Forget(ctx, "c")
		return err
	}))
	stop = underLoad(t, f, nodes[:2]...)
	replacement := add(t, f, "d")
	must(t, replacement.Start(within(t, patience)))
	must(t, f.Assembled(within(t, patience), nodes[0], nodes[1], replacement))
	stop()
	settled(t, f, nodes[0], nodes[1], replacement)
}

func TestRunbookBackupAndRestore(t *testing.T) {
	t.Parallel()
	f, nodes, stop := startedUnderLoad(t, "a", "b", "c")
	backup := filepath.Join(t.TempDir(), "backup")
	waitAdmitted(t, f, "", 0, 1)
	info, err := nodes[1].Client.Backup(within(t, patience), backup)
	must(t, err)
	if info.Files == 0 {
		t.Errorf("the backup: %+v", info)
	}
	// The node loses its disk and restarts from the backup. Its peers have the later rows.
	stop()
	_, err = cluster.Converged(within(t, patience), nodes...)
	must(t, err)
	must(t, nodes[1].Kill())
	must(t, os.RemoveAll(nodes[1].DataDir()))
	must(t, node.Restore(backup, nodes[1].DataDir(), nil))
	must(t, nodes[1].Start(within(t, patience)))
	must(t, f.Assembled(within(t, patience), nodes...))
	settled(t, f, nodes...)
}

// Two of three zones fail at once. The third continues alone, more conservatively. When the others return, nothing is
// missing.
func TestRunbookLostZones(t *testing.T) {
	t.Parallel()
	f, nodes, stop := startedUnderLoad(t, "a", "b", "c")
	waitAdmitted(t, f, "", 0, 40)
	must(t, nodes[1].Kill())
	must(t, nodes[2].Kill())
	lost := f.Since()
	waitAdmitted(t, f, "a", lost+time.Second, 1)
	must(t, nodes[1].Start(within(t, patience)))
	must(t, nodes[2].Start(within(t, patience)))
	must(t, f.Assembled(within(t, patience), nodes...))
	stop()
	settled(t, f, nodes...)
}

// A node starts on a backup of another, running node. Both continue, and nothing is lost. With two nodes, no third one
// could distinguish them.
func TestRunbookRestoreTheBackupOfAnotherNode(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"a", "b"}, {"a", "b", "c"}} {
		f, nodes, stop := startedUnderLoad(t, names...)
		backup := filepath.Join(t.TempDir(), "backup")
		waitAdmitted(t, f, "", 0, 1)
		_, err := nodes[1].Client.Backup(within(t, patience), backup)
		must(t, err)
		stop()
		_, err = cluster.Converged(within(t, patience), nodes...)
		must(t, err)
		must(t, nodes[0].Kill())
		must(t, os.RemoveAll(nodes[0].DataDir()))
		must(t, node.Restore(backup, nodes[0].DataDir(), nil))
		must(t, nodes[0].Start(within(t, patience)))
		must(t, f.Assembled(within(t, patience), nodes...))
		stop = underLoad(t, f, nodes...)
		waitAdmitted(t, f, "a", f.Since(), 1)
		stop()
		settled(t, f, nodes...)
		for _, n := range nodes {
			select {
			case <-n.Process().Exited():
				t.Errorf("%s ended", n.Name)
			default:
			}
		}
	}
}

// A node on a copy of another's disk has its identity, and a node with another's name is mistaken for it. Neither starts
// while the original runs, and the original continues.
func TestRunbookDuplicateNode(t *testing.T) {
	t.Parallel()
	for _, names := range [][]string{{"a", "b"}, {"a", "b", "c"}} {
		f, nodes, stop := startedUnderLoad(t, names...)
		copied := filepath.Join(t.TempDir(), "copy")
		backup := filepath.Join(t.TempDir(), "backup")
		_, err := nodes[1].Client.Backup(within(t, patience), backup)
		must(t, err)
		must(t, node.Restore(backup, copied, nil))
		must(t, os.Remove(filepath.Join(copied, "restored"))) // a copy of a disk does not have it
		double := add(t, f, "double", "--data-dir", copied)
		double.SetDataDir(copied)
		refuses(t, double, copied, "copy", nodes[1].Gossip, "empty data directory")
		second := add(t, f, "second", "--name", "b")
		refuses(t, second, "name", nodes[1].Gossip, "--name")
		stop()
		settled(t, f, nodes...)
	}
}

// A node reads its secrets at each start, so a key can be rotated without a keyring.
func TestRunbookRotateTheGossipKeyByRestart(t *testing.T) {
	t.Parallel()
	f := newCluster(t)
	key := filepath.Join(t.TempDir(), "gossip.key")
	must(t, os.WriteFile(key, []byte("AAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAAA=\n"), 0o600))
	for _, name := range []string{"a", "b", "c"} {
		add(t, f, name, "--gossip-key-file", key)
	}
	nodes := f.Nodes()
	must(t, f.StartAll(within(t, patience)))
	putPolicy(t, unlimited("unlimited", "load", ratelimit.Sync), nodes...)
	stop := underLoad(t, f, nodes...)
	must(t, os.WriteFile(key, []byte("AQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQEBAQE=\n"), 0o600))
	for _, n := range nodes { // nodes with the new key and with the old key form two clusters for a while
		must(t, n.Stop())
		must(t, n.Start(within(t, patience)))
	}
	must(t, f.Assembled(within(t, patience), nodes...))
	stop()
	settled(t, f, nodes...)
}
