//go:build system && accidents

package ledger

import (
	"bytes"
	"context"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/test/cluster"
)

var (
	years = flag.Uint64("years", 1, "how many seeds live through a year, from -seed on")
	only  = flag.String("only", "", "a text in the names of the accidents that happen")
)

type accident struct {
	name   string
	happen func(*site)
}

// accidents returns those of one year. The horizons are the lives of idle rows, of claims and
// tombstones, of sealed runs, of deleted policies, and of the descriptions of collected runs.
func accidents() []accident {
	list := []accident{
		{"a node sleeps for 62 days", func(s *site) { s.sleep(62 * day) }},
		{"all nodes are off for 8 days", func(s *site) { s.shutDown(8 * day) }},
		{"a node returns from an old backup", (*site).restoreOldBackup},
		{"a block is damaged", (*site).damageBlock},
		{"all nodes are killed", (*site).killEachNode},
	}
	for _, horizon := range []time.Duration{day, 2 * day, 30 * day, 35 * day, 60 * day} {
		for _, d := range []time.Duration{horizon - 2*time.Hour, horizon + time.Hour} {
			list = append(list, accident{fmt.Sprint("a node is absent for ", d), func(s *site) { s.absence(d) }})
		}
	}
	for _, d := range []time.Duration{730 * day, -40 * day} {
		list = append(list,
			accident{fmt.Sprint("one clock jumps by ", d), func(s *site) { s.jump(d, s.any()) }},
			accident{fmt.Sprint("all clocks jump by ", d), func(s *site) { s.jump(d, s.Nodes()...) }})
	}
	return slices.DeleteFunc(list, func(a accident) bool { return !strings.Contains(a.name, *only) })
}

func TestAYearOfAccidentsChangesNoTotal(t *testing.T) {
	binary := buildWithSettableClock(t)
	for i := range *years {
		t.Run(fmt.Sprint("seed ", *seed+i), func(t *testing.T) {
			t.Parallel()
			s := newSite(t, binary, *seed+i, []string{"a", "b", "c"}, "--auto-rebuild", "--audit-interval=5s", "--pull-interval=500ms")
			list := accidents()
			for _, at := range s.random.Perm(len(list)) {
				s.live(list[at])
			}
			s.live(accident{"the year ends", func(s *site) { s.operate(max(0, 365*day-time.Duration(s.passed.Load()))) }})
		})
	}
	t.Run("lone node", func(t *testing.T) {
		t.Parallel()
		s := newSite(t, binary, *seed, []string{"a"})
		for _, d := range []time.Duration{730 * day, -40 * day, 20 * time.Hour} {
			s.live(accident{fmt.Sprint("the clock jumps by ", d), func(s *site) { s.jump(d, s.any()) }})
		}
		s.live(accident{"the node is off for a year", func(s *site) { s.shutDown(365 * day) }})
	})
}

// live begins an accident on the next morning, and checks that the cluster is sound afterwards.
func (s *site) live(a accident) {
	s.skip(s.now().Truncate(day).Add(day + 6*time.Hour).Sub(s.now()))
	s.t.Logf("%s, %s: %s", time.Now().Format(time.TimeOnly), s.now().Format(time.DateOnly), a.name)
	s.work()
	s.spend(1)
	a.happen(s)
	s.agree()
	for _, n := range s.Nodes() {
		s.awaitProblem(n, "")
		if strings.Contains(n.Log(), "consistency check: ") {
			s.t.Fatalf("a consistency check of %s has found a difference", n.Name)
		}
	}
	s.spendAll()
}

// skip lets time pass on all clocks.
func (s *site) skip(d time.Duration) {
	s.passed.Add(int64(d))
	clear(s.holds) // they expire, and keep their tokens
	for key, v := range s.values {
		switch left := v.expires.Sub(s.now()); {
		case v.expires.IsZero() || left > 10*time.Minute:
		case left < 0:
			s.values[key] = value{deleted: true}
		default:
			delete(s.values, key) // it may expire during a comparison
		}
	}
}

// operate lets time pass, and then gives the nodes the rounds that they need to collect.
func (s *site) operate(d time.Duration) {
	s.skip(d)
	for range 5 {
		s.awaitCalls(5)
		s.skip(11 * time.Minute)
	}
}

// goOnWithout lets the other nodes work, restart and collect while one is away.
func (s *site) goOnWithout(d time.Duration) {
	s.work()
	restarted := s.any()
	s.stop(restarted)
	s.start(restarted)
	s.operate(d)
	s.work()
	s.spend(1)
}

func (s *site) absence(d time.Duration) {
	n := s.any()
	s.route(n, false)
	must(s.t, []func() error{n.Stop, n.Kill}[s.random.IntN(2)]())
	s.goOnWithout(d)
	s.start(n)
}

// sleep is an absence of a process that keeps running.
func (s *site) sleep(d time.Duration) {
	n := s.any()
	s.route(n, false)
	must(s.t, n.Pause())
	// A node that stops before it has noticed the failure leaves a roster that the sleeping node never
	// adopts. Its part of the strict budget would be unusable until the next period.
	for _, other := range s.serving {
		s.awaitProblem(other, "no answer from "+n.Name)
	}
	s.goOnWithout(d)
	must(s.t, n.Resume())
	s.until(func(ctx context.Context) error { return s.differences(ctx, n) })
	s.awaitProblem(n, "")
	s.route(n, true)
}

func (s *site) shutDown(d time.Duration) {
	for _, n := range s.Nodes() {
		s.stop(n)
	}
	s.skip(d)
	for _, n := range s.Nodes() {
		must(s.t, n.Launch())
	}
	for _, n := range s.Nodes() {
		must(s.t, n.WaitReady(within(s.t)))
		s.route(n, true)
	}
}

// killEachNode kills and starts the nodes after a batch of work.
func (s *site) killEachNode() {
	s.work()
	for _, n := range s.Nodes() {
		s.route(n, false)
		must(s.t, n.Kill())
		s.start(n)
	}
}

// jump sets some clocks wrong for an hour, in which one of their nodes may restart.
func (s *site) jump(by time.Duration, nodes ...*cluster.Node) {
	s.spendAll()
	for _, n := range nodes {
		s.wrong[n].Store(int64(by))
	}
	for _, n := range nodes {
		s.awaitProblem(n, "clock: ")
	}
	if n := nodes[0]; len(nodes) < len(s.Nodes()) { // the node goes on with the time of its peers
		if s.random.IntN(2) == 0 {
			s.stop(n)
			s.start(n)
		}
		s.work()
		s.spendAll()
	}
	s.operate(0)
	for _, n := range nodes {
		s.wrong[n].Store(0)
	}
	if len(nodes) == len(s.Nodes()) {
		for _, n := range nodes {
			s.awaitProblem(n, "has jumped")
		}
	}
	s.agree()
	_, err := nodes[0].Client.Usage.Record(s.t.Context(), s.lastEvent) // it must not be billed again
	must(s.t, err)
	s.operate(0)
}

func (s *site) restoreOldBackup() {
	n := s.any()
	archive := filepath.Join(s.t.TempDir(), "backup.tar.gz")
	command(s.t, nil, "backup", "--addr", n.HTTP, "--out", archive)
	s.work()
	s.operate(3 * day)
	s.stop(n)
	command(s.t, nil, "restore", archive, "--data-dir", n.DataDir(), "--replace")
	s.start(n)
	s.awaitProblem(n, "") // it is a new member, and has removed the old one
}

func (s *site) damageBlock() {
	n := s.any()
	before, err := n.Client.Cluster.Get(s.t.Context())
	must(s.t, err)
	s.stop(n)
	tables, err := filepath.Glob(filepath.Join(n.DataDir(), "store", "*.sst"))
	must(s.t, err)
	table := tables[s.random.IntN(len(tables))]
	damaged, err := os.ReadFile(table)
	must(s.t, err)
	damaged[s.random.IntN(len(damaged)*9/10)] ^= 0xff
	must(s.t, os.WriteFile(table, damaged, 0o600))

	must(s.t, n.Launch())
	s.until(func(ctx context.Context) error {
		_, err := n.Client.Backup(ctx, s.t.TempDir())
		return err
	})
	if now, _ := os.ReadFile(table); bytes.Equal(now, damaged) {
		s.t.Fatal("the backup of a damaged store has succeeded")
	}
	must(s.t, n.WaitReady(within(s.t)))
	must(s.t, s.differences(s.t.Context(), n))
	after, err := n.Client.Cluster.Get(s.t.Context())
	must(s.t, err)
	if old := idOf(before, n.Name); old != idOf(after, n.Name) {
		s.t.Log("the node has a new identity")
		_, err := s.any().Client.Cluster.Forget(s.t.Context(), old)
		must(s.t, err)
	}
	s.route(n, true)
}

func idOf(info client.ClusterInfo, name string) string {
	at := slices.IndexFunc(info.Members, func(m wire.Member) bool { return m.Name == name && m.State == wire.StateReady })
	return info.Members[at].Node
}
