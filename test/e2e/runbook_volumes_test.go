//go:build system && root

package e2e

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/openclaw/clawd/internal/cli/witness"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/netns"
)

// onMountPoint adds a node whose data directory is the root of a file system, as on a volume: it cannot be renamed, and
// nothing can be renamed into it.
func onMountPoint(t *testing.T, f *cluster.Cluster, name string, flags ...string) *cluster.Node {
	t.Helper()
	disk, err := netns.NewDisk(1 << 30)
	must(t, err)
	t.Cleanup(func() { must(t, disk.Close()) })
	n := add(t, f, name, flags...)
	n.SetDataDir(disk.Path() + "/")
	return n
}

func startedOnMountPoints(t *testing.T, names ...string) (*cluster.Cluster, []*cluster.Node) {
	t.Helper()
	f := newCluster(t)
	for _, name := range names {
		onMountPoint(t, f, name)
	}
	must(t, f.StartAll(within(t, patience)))
	return f, f.Nodes()
}

// loseDisk kills a node and empties its data directory.
func loseDisk(t *testing.T, n *cluster.Node) {
	t.Helper()
	must(t, n.Kill())
	entries, err := os.ReadDir(n.DataDir())
	must(t, err)
	for _, e := range entries {
		must(t, os.RemoveAll(filepath.Join(n.DataDir(), e.Name())))
	}
}

// run runs the next block of a section.
func (o *operator) run(section string, on *cluster.Node, name string) {
	o.t.Helper()
	blocks := o.blocks[section]
	if len(blocks) == 0 {
		o.t.Fatalf("section %q has no more commands", section)
	}
	o.blocks[section] = blocks[1:]
	o.repeat(blocks[0], on, name)
}

func TestRunbookCommandsWorkAsWritten(t *testing.T) {
	t.Parallel()
	t.Run("two nodes", func(t *testing.T) { runRunbook(t, "a", "b") })
	t.Run("three nodes", func(t *testing.T) { runRunbook(t, "a", "b", "c") })
}

func runRunbook(t *testing.T, names ...string) {
	t.Parallel()
	o := newOperator(t)
	f, nodes := startedOnMountPoints(t, names...)
	putPolicy(t, unlimited("unlimited", "load", ratelimit.Sync), nodes...)
	consume := func() {
		t.Helper()
		for _, n := range nodes {
			if got := f.Ask(t.Context(), n, "load", 5).Verdict; got != witness.Admitted {
				t.Errorf("%s: verdict %v", n.Name, got)
			}
		}
	}
	health := o.blocks["Health"][0]
	well := func(on *cluster.Node) {
		t.Helper()
		must(t, cluster.Until(within(t, patience), func(context.Context) error {
			if said := o.repeat(health, on, ""); !strings.Contains(said, ": ok") || strings.Contains(said, "failed") {
				return fmt.Errorf("%s says:\n%s", on.Name, said)
			}
			return nil
		}))
	}
	consume()
	o.run("Health", nodes[0], "")
	upgrade := o.blocks["Rolling upgrade"][0]
	for _, n := range nodes {
		o.repeat(upgrade, n, "")
		must(t, f.Assembled(within(t, patience), nodes...))
		consume()
	}
	o.run("Rolling upgrade", nodes[0], "")
	must(t, f.Assembled(within(t, patience), nodes...))

	o.run("Back up and restore", nodes[1], "")
	consume()
	settled(t, f, nodes...)
	for range 2 { // with systemctl, and with kubectl
		o.run("Back up and restore", nodes[0], "")
		must(t, nodes[0].WaitReady(within(t, patience)))
		must(t, f.Assembled(within(t, patience), nodes...))
		consume()
		settled(t, f, nodes...)
	}
	well(nodes[1])

	o.run("A node has no rights", nodes[0], "")
	must(t, nodes[0].WaitReady(within(t, patience)))
	must(t, f.Assembled(within(t, patience), nodes...))

	lost := nodes[len(nodes)-1]
	loseDisk(t, lost)
	must(t, lost.Start(within(t, patience)))
	o.run("Replace a node", nodes[0], lost.Name)
	for _, n := range nodes {
		well(n)
	}
	consume()
	settled(t, f, nodes...)

	o.run("Scale out and in", lost, "")
	if code, err := lost.Ended(within(t, patience)); err != nil || code != 0 {
		t.Errorf("the node that left ended with %d, %v", code, err)
	}
	settled(t, f, nodes[:len(nodes)-1]...)
	well(nodes[0])
	delete(o.blocks, newClusterSection) // other tests run these three
	delete(o.blocks, undoSection)
	delete(o.blocks, renewalSection)
	for section, left := range o.blocks {
		if len(left) > 0 {
			t.Errorf("commands of section %q were not run: %q", section, left)
		}
	}
}

func TestRunbookConfirmRights(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	_, nodes := startedOnMountPoints(t, "a")
	putStrict(t, nodes)
	admits := func(requests, want int) {
		t.Helper()
		must(t, nodes[0].WaitReady(within(t, patience)))
		if got, err := spend(within(t, patience), requests, nodes[0]); err != nil || got != want {
			t.Fatalf("admitted %d of %d, %v; want %d", got, requests, err, want)
		}
	}
	admits(10, 10)
	o.run("Back up and restore", nodes[0], "")
	o.run("Back up and restore", nodes[0], "")
	admits(1, 0)
	o.run("A node has no rights", nodes[0], "")
	admits(strictBudget, strictBudget-10)
}

// The cluster admits exactly its budget, although the backup shows rights that were spent later.
func TestRunbookARestoredMemberServesStrictLimits(t *testing.T) {
	t.Parallel()
	o := newOperator(t)
	f, nodes := startedOnMountPoints(t, "a", "b", "c")
	putStrict(t, nodes)
	restored, spent := nodes[0], 0
	spendUntil := func(total int, on ...*cluster.Node) {
		t.Helper()
		must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
			more, err := spend(ctx, 10, on...)
			spent += more
			if err == nil && spent < total {
				err = fmt.Errorf("only %d of %d are admitted", spent, total)
			}
			return err
		}))
	}
	spendUntil(10, restored)
	o.run("Back up and restore", restored, "")
	withSystemd, withKubernetes := o.blocks["Back up and restore"][0], o.blocks["Back up and restore"][1]
	for _, commands := range []string{withSystemd, withKubernetes} {
		spendUntil(spent+50, restored)
		o.repeat(commands, restored, "")
		must(t, restored.WaitReady(within(t, patience)))
		must(t, f.Assembled(within(t, patience), nodes...))
		for _, n := range nodes {
			o.untilStatus(n, func(said string) bool { return strings.Contains(said, ": ok") && !strings.Contains(said, "failed") })
		}
	}
	spendUntil(spent+10, restored)
	spendUntil(strictBudget, nodes...)
	if more, err := spend(within(t, patience), 10, nodes...); err != nil || spent+more != strictBudget {
		t.Errorf("the nodes admitted %d of a budget of %d, %v", spent+more, strictBudget, err)
	}
}

const newClusterSection = "Start a new cluster from a backup"

// All disks of a cluster are lost. The new cluster admits exactly the rest of a strict budget.
func TestRunbookStartANewCluster(t *testing.T) {
	t.Parallel()
	for i, block := range newOperator(t).blocks[newClusterSection] {
		t.Run(fmt.Sprint("form ", i+1), func(t *testing.T) {
			t.Parallel()
			o := newOperator(t)
			f, nodes := startedOnMountPoints(t, "a", "b", "c")
			putStrict(t, nodes)
			spent, err := spend(within(t, patience), 10, nodes...)
			must(t, err)
			_, err = cluster.Converged(within(t, patience), nodes...)
			must(t, err)
			o.run("Back up and restore", nodes[1], "")
			o.shell("cp "+o.backups+"/clawd.tar.gz .", nodes[1])
			for _, n := range nodes {
				loseDisk(t, n)
			}

			must(t, nodes[0].Launch("--sync-wait", "1ms"))
			must(t, nodes[0].WaitReady(within(t, patience)))
			o.repeat(block, nodes[0], "")
			must(t, nodes[0].WaitReady(within(t, patience)))
			for _, n := range nodes[1:] {
				must(t, n.Start(within(t, patience)))
			}
			must(t, f.Assembled(within(t, patience), nodes...))
			must(t, cluster.Until(within(t, patience), func(ctx context.Context) error {
				more, err := spend(ctx, strictBudget/2, nodes...)
				if spent += more; err == nil && spent < strictBudget {
					err = fmt.Errorf("only %d are admitted", spent)
				}
				return err
			}))
			if more, err := spend(within(t, patience), 10, nodes...); err != nil || spent+more != strictBudget {
				t.Errorf("both clusters admitted %d of a budget of %d, %v", spent+more, strictBudget, err)
			}
			for _, n := range nodes {
				o.untilStatus(n, func(said string) bool { return strings.Contains(said, ": ok") && !strings.Contains(said, "failed") })
			}
		})
	}
}
