//go:build system && root

package e2e

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/marked"
	"github.com/openclaw/clawd/test/netns"
)

var failoverPage = flag.String("failover-page", "", "write the table of failures into this page")

// failoverTime is the time after a failure from which no call to a healthy node may fail.
const failoverTime = 10 * time.Second

// outage is a cluster of the healthy nodes a and b, and of the node c that fails.
type outage struct {
	*cluster.Cluster
	t    *testing.T
	link *netns.Switch
	sick *cluster.Node
	host *netns.Host // of the sick node
	disk *netns.Disk
}

var nodeFailures = []struct {
	name  string
	begin func(*outage) (end func() error)
}{
	{"killed", func(o *outage) func() error {
		must(o.t, o.sick.Kill())
		return func() error { return o.sick.Start(within(o.t, patience)) }
	}},
	{"paused", func(o *outage) func() error {
		must(o.t, o.sick.Pause())
		return o.sick.Resume
	}},
	{"cut off", func(o *outage) func() error {
		must(o.t, o.link.Partition([]string{"a", "b"}, []string{"c"}))
		return o.link.Heal
	}},
	{"receives nothing", func(o *outage) func() error {
		must(o.t, errors.Join(o.link.Cut("a", "c"), o.link.Cut("b", "c")))
		return o.link.Heal
	}},
	{"peer port blocked", (*outage).blockPeerPort},
	{"disk full", (*outage).fillDisk},
	{"syncs take 6 s", (*outage).delaySyncs},
}

// blockPeerPort leaves gossip and the node's own connections alone, so the node stays a live member.
func (o *outage) blockPeerPort() func() error {
	_, port, err := net.SplitHostPort(o.sick.Peer)
	must(o.t, err)
	must(o.t, o.host.Run("nft", "add table ip block; add chain ip block in { type filter hook input priority 0; }; "+
		"add rule ip block in tcp dport "+port+" drop"))
	return func() error { return o.host.Run("nft", "delete table ip block") }
}

func (o *outage) fillDisk() func() error {
	filler, err := os.Create(filepath.Join(o.disk.Path(), "filler"))
	for block := make([]byte, 64<<10); err == nil; {
		_, err = filler.Write(block)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		o.t.Fatal(err)
	}
	return func() error {
		o.expectDegraded("disk_space")
		return errors.Join(filler.Close(), os.Remove(filler.Name()))
	}
}

func (o *outage) delaySyncs() func() error {
	tracer := exec.CommandContext(o.t.Context(), "strace", "-f", "-o", os.DevNull, "-p", strconv.Itoa(o.sick.Process().PID()),
		"-e", "trace=fsync,fdatasync", "-e", "inject=fsync,fdatasync:delay_enter=6000000")
	must(o.t, tracer.Start())
	return func() error {
		o.expectDegraded("slow_disk")
		err := tracer.Process.Signal(os.Interrupt)
		_ = tracer.Wait() // it reports the signal
		return err
	}
}

func (o *outage) expectDegraded(reason string) {
	degraded, err := o.sick.Metric(o.t.Context(), fmt.Sprintf("clawd_node_degraded{reason=%q}", reason))
	if degraded != 1 {
		o.t.Errorf("the node does not report %s: %v", reason, err)
	}
}

func newOutage(t *testing.T) *outage {
	link, err := netns.NewSwitch()
	must(t, err)
	t.Cleanup(func() { must(t, link.Close()) })
	disk, err := netns.NewDisk(192 << 20)
	must(t, err)
	t.Cleanup(func() { must(t, disk.Close()) })
	o := &outage{Cluster: newCluster(t), t: t, link: link, disk: disk}
	for _, name := range []string{"a", "b", "c"} {
		o.host, err = link.Host(name)
		must(t, err)
		o.sick, err = o.AddOn(o.host)
		must(t, err)
	}
	if strings.HasSuffix(t.Name(), "disk_full") {
		o.sick.SetDataDir(filepath.Join(disk.Path(), "data"))
	}
	must(t, o.StartAll(within(t, patience)))
	return o
}

// timedCall is one use of a feature on a healthy node.
type timedCall struct {
	began, took time.Duration
	err         error
}

// offer uses a feature at a steady pace, on the healthy nodes in turn.
func (o *outage) offer(ctx context.Context, use func(*cluster.Node, int) error) (calls []timedCall) {
	for i := 0; ctx.Err() == nil; i++ {
		began := o.Since()
		err := use(o.Nodes()[i%2], i)
		calls = append(calls, timedCall{began, o.Since() - began, err})
		task.Sleep(ctx, time.Duration(shortly(50, 200))*time.Millisecond)
	}
	return calls
}

func medianTime(calls []timedCall) time.Duration {
	sorted := slices.SortedFunc(slices.Values(calls), func(a, b timedCall) int { return int(a.took - b.took) })
	return sorted[len(sorted)/2].took
}

// judge returns the cell of a feature: when its calls last failed or stalled, and their latency
// after the failover, divided by the latency before the failure.
func (o *outage) judge(feature string, calls []timedCall, failed time.Duration) string {
	var before, after []timedCall
	var disturbed time.Duration
	for _, c := range calls {
		isBefore, isAfter := c.began+c.took < failed, c.began >= failed+failoverTime
		if isBefore {
			before = append(before, c)
		}
		if isAfter {
			after = append(after, c)
		}
		if c.err != nil && (isBefore || isAfter) {
			o.t.Errorf("%s, %v after the failure: %v", feature, c.began-failed, c.err)
		}
		if c.err != nil || c.took > time.Second {
			disturbed = max(disturbed, c.began+c.took-failed)
		}
	}
	if len(before) == 0 || len(after) == 0 {
		o.t.Fatalf("%s: %d calls before the failure, and %d after the failover", feature, len(before), len(after))
	}
	return fmt.Sprintf("%.0f s; %.1f", disturbed.Seconds(), float64(medianTime(after))/float64(medianTime(before)))
}

// run returns the column of a failure.
func (o *outage) run(begin func(*outage) func() error) (column []string) {
	w := newWorkload(o.t, o.Cluster)
	ctx, stop := context.WithCancel(o.t.Context())
	var healthy, sick sync.WaitGroup
	defer healthy.Wait()
	defer stop()
	calls := make([][]timedCall, len(features))
	for i, f := range features {
		healthy.Go(func() { calls[i] = o.offer(ctx, func(n *cluster.Node, i int) error { return f.use(w, n, i) }) })
	}
	healthy.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			sick.Go(func() { _ = w.swap(o.sick, i) }) // it may fail, but must undo nothing
			task.Sleep(ctx, 500*time.Millisecond)
		}
	})
	period := time.Duration(shortly(10, 4)) * time.Second
	task.Sleep(ctx, period)
	failed := o.Since()
	end := begin(o)
	task.Sleep(ctx, failoverTime+period)
	stop()
	healthy.Wait()
	spent := w.spendBudget(o.Nodes()[:2])
	must(o.t, end())
	sick.Wait()
	must(o.t, o.Assembled(within(o.t, patience), o.Nodes()...))
	_, err := cluster.Converged(within(o.t, patience), o.Nodes()...)
	must(o.t, err)

	w.checkWrites()
	if total := spent + w.spendBudget(o.Nodes()); 2*spent < smallBudget || total > smallBudget {
		o.t.Errorf("of a strict budget of %d, the healthy nodes admit %d, and all nodes %d", smallBudget, spent, total)
	}
	for i, f := range features {
		column = append(column, o.judge(f.name, calls[i], failed))
	}
	return append(column, fmt.Sprintf("%d %%", 100*spent/smallBudget))
}

func TestAnyOneNodeOfThreeMayFail(t *testing.T) {
	t.Parallel()
	columns := make([][]string, len(nodeFailures))
	t.Cleanup(func() {
		if *failoverPage != "" && !t.Failed() {
			must(t, marked.Rewrite(*failoverPage, "failures", failureTable(columns)))
		}
	})
	for i, f := range nodeFailures {
		t.Run(f.name, func(t *testing.T) {
			t.Parallel()
			columns[i] = newOutage(t).run(f.begin)
			t.Log(strings.Join(columns[i], " | "))
		})
	}
}

func failureTable(columns [][]string) string {
	rows := []string{"| The third node |", "|---|"}
	for _, f := range features {
		rows = append(rows, "| "+f.name+" |")
	}
	rows = append(rows, "| Usable part of an unused strict budget |")
	for i, column := range columns {
		for row, cell := range slices.Concat([]string{nodeFailures[i].name, "--:"}, column) {
			rows[row] += " " + cell + " |"
		}
	}
	return strings.Join(rows, "\n") + "\n"
}
