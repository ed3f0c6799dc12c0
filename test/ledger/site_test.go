//go:build system && accidents

package ledger

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/cluster"
)

const (
	day = 24 * time.Hour
	// dailyLimit is the strict budget of the agent "strict", in calls of strictCall tokens.
	dailyLimit = 12
	strictCall = 1000
)

var patience = flag.Duration("patience", 90*time.Second, "the longest wait for a condition after an accident")

// site is a cluster under steady traffic, with its ledger.
type site struct {
	*writer
	*cluster.Cluster
	passed   *atomic.Int64
	wrong    map[*cluster.Node]*atomic.Int64
	admitted map[string]int // calls under the strict budget, by day

	mu      sync.Mutex // held during each call of the traffic
	serving []*cluster.Node
	calls   atomic.Int64 // confirmed increments of the counter "traffic"
}

func newStoppedSite(t *testing.T, binary string, seed uint64, names []string, flags ...string) *site {
	clawd(t) // builds the command now, because a later build would use up the patience for a condition
	dir := t.TempDir()
	s := &site{
		writer: newWriter(t, seed), Cluster: cluster.New(binary, dir, flags...), passed: sharedOffset(t, dir, "time-passed"),
		wrong: map[*cluster.Node]*atomic.Int64{}, admitted: map[string]int{},
	}
	s.now = func() time.Time { return time.Now().Add(time.Duration(s.passed.Load())).UTC() }
	for _, name := range names {
		n, err := s.Add(name)
		must(t, err)
		s.wrong[n] = sharedOffset(t, n.Dir, "clock-error")
	}
	t.Cleanup(func() {
		must(t, s.Close())
		for _, n := range s.Nodes() {
			if said := n.Log(); t.Failed() {
				t.Logf("%s said:\n%s", n.Name, said[max(0, len(said)-6000):])
			}
		}
	})
	return s
}

func newSite(t *testing.T, binary string, seed uint64, names []string, flags ...string) *site {
	s := newStoppedSite(t, binary, seed, names, flags...)
	var traffic sync.WaitGroup
	t.Cleanup(traffic.Wait)
	must(t, s.StartAll(within(t)))
	s.serving = s.Nodes()
	s.client = s.serving[0].Client
	s.putBudgets()
	_, err := s.client.Policies.Put(t.Context(), client.Policy{
		Name: "strict", Capacity: dailyLimit * strictCall, Durability: ratelimit.Sync,
		Terms: ratelimit.Terms{Mode: ratelimit.ModeStrict, Window: &ratelimit.Window{Unit: ratelimit.Daily}},
	})
	must(t, err)
	traffic.Go(func() { _ = task.Every(t.Context(), 100*time.Millisecond, s.call) })
	s.awaitCalls(3)
	return s
}

func (s *site) call() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if len(s.serving) == 0 {
		return
	}
	n := s.serving[int(s.calls.Load())%len(s.serving)]
	if _, err := n.Client.KV.Increment(s.t.Context(), "traffic", 1); err != nil && s.t.Context().Err() == nil {
		s.t.Errorf("a call to %s has failed: %v", n.Name, err)
	}
	s.calls.Add(1)
}

func (s *site) until(holds func(context.Context) error) {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), *patience)
	defer cancel()
	must(s.t, cluster.Until(ctx, func(context.Context) error {
		err := holds(s.t.Context())
		if err != nil {
			task.Sleep(ctx, 100*time.Millisecond) // many sites share the processors
		}
		return err
	}))
}

func (s *site) awaitCalls(count int64) {
	want := s.calls.Load() + count
	s.until(func(context.Context) error {
		if s.calls.Load() < want {
			return errors.New("the traffic has stopped")
		}
		return nil
	})
}

// route adds a node to the load balancer, or removes it once its peers have its writes.
func (s *site) route(n *cluster.Node, serves bool) {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	if serves {
		s.serving = append(s.serving, n)
		return
	}
	s.agreeLocked()
	s.serving = slices.DeleteFunc(s.serving, func(other *cluster.Node) bool { return other == n })
}

// agree waits until all serving nodes equal the ledger.
func (s *site) agree() {
	s.t.Helper()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.agreeLocked()
}

func (s *site) agreeLocked() {
	s.t.Helper()
	s.counters["traffic"] = s.calls.Load()
	defer delete(s.counters, "traffic")
	for _, n := range s.serving {
		s.until(func(ctx context.Context) error { return s.differences(ctx, n) })
	}
}

func (s *site) differences(ctx context.Context, n *cluster.Node) error {
	if err := s.compare(ctx, n.Client); err != nil {
		return fmt.Errorf("node %s: %w", n.Name, err)
	}
	return nil
}

// work makes changes of all kinds through one node.
func (s *site) work() {
	s.t.Helper()
	ctx := s.t.Context()
	s.client = s.any().Client
	s.put(ctx, 3000)
	s.decideCrowd(ctx, 2)
	for _, change := range []func(context.Context){s.hold, s.bill, s.count, s.changeSet, s.changeValue, s.changePolicy} {
		change(ctx)
	}
	s.agree()
}

func (s *site) any() *cluster.Node { return s.serving[s.random.IntN(len(s.serving))] }

// start starts a node, which must equal the ledger as soon as it is ready.
func (s *site) start(n *cluster.Node) {
	s.t.Helper()
	s.awaitCalls(int64(len(s.serving))) // each call makes its node store what it has merged
	must(s.t, n.Start(within(s.t)))
	must(s.t, s.differences(s.t.Context(), n))
	s.route(n, true)
}

func (s *site) stop(n *cluster.Node) {
	s.t.Helper()
	s.route(n, false)
	must(s.t, n.Stop())
}

// problems returns the checks of a node that are not ok.
func problems(ctx context.Context, n *cluster.Node) string {
	info, err := n.Client.Health.Check(ctx)
	if err != nil {
		return err.Error()
	}
	var list []string
	for _, c := range info.Checks {
		if c.Status != wire.HealthOK {
			list = append(list, c.Name+": "+c.Detail)
		}
	}
	return strings.Join(list, "\n")
}

// awaitProblem waits until the status of a node has a text, or is ok if the text is empty.
func (s *site) awaitProblem(n *cluster.Node, text string) {
	s.t.Helper()
	s.until(func(ctx context.Context) error {
		if got := problems(ctx, n); !strings.Contains(got, text) || text == "" && got != "" {
			return fmt.Errorf("the status of %s is %q, want %q", n.Name, got, text)
		}
		return nil
	})
}

// spend asks each serving node for up to some calls under the strict budget, and returns how many
// calls the nodes have admitted today.
func (s *site) spend(calls int) int {
	s.t.Helper()
	today := s.now().Format(time.DateOnly)
	for _, n := range s.serving {
		for range calls {
			d, err := n.Client.Agents.Consume(s.t.Context(), "strict", strictCall)
			must(s.t, err)
			if !d.Allowed {
				break
			}
			s.admitted[today]++
		}
	}
	if s.admitted[today] > dailyLimit {
		s.t.Fatalf("on %s, the nodes have admitted %d calls of %d", today, s.admitted[today], dailyLimit)
	}
	return s.admitted[today]
}

// spendAll checks that the whole strict budget of today is usable, and no more.
func (s *site) spendAll() {
	s.t.Helper()
	s.until(func(context.Context) error {
		if got := s.spend(dailyLimit + 1); got < dailyLimit {
			return fmt.Errorf("the nodes admit only %d calls of %d: %s", got, dailyLimit,
				command(s.t, nil, "explain", "strict", "--addr", s.serving[0].HTTP))
		}
		return nil
	})
}
