//go:build root

package callers

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/test/cluster"
	"github.com/openclaw/clawd/test/marked"
)

var (
	seed   = flag.Uint64("seed", 1, "chooses the order, the nodes and the moments of the failures")
	routes = flag.String("routes", "list,balancer", "how the workers reach the nodes")
	page   = flag.String("page", "", "write the table into this page")

	earlier = flag.String("earlier", "", "a node that fails changes between this binary and the present one")
)

// slotTime is how long a dead worker may keep a slot.
const slotTime = 2 * time.Minute

func shortly[T any](long, short T) T {
	if testing.Short() {
		return short
	}
	return long
}

func TestWhatCallersSee(t *testing.T) {
	w := newWorld(t)
	random := rand.New(rand.NewPCG(*seed, 0))
	workers := w.startWorkers()
	endLongCalls := w.beginLongCalls(workers)
	isEarlier := map[*cluster.Node]bool{}
	for round := range shortly(3, 1) {
		for _, i := range random.Perm(len(nodeFailures)) {
			victim := w.Nodes()[min(round, 1)*random.IntN(3)] // A list prefers the first node.
			if *earlier != "" && nodeFailures[i].name != "paused" {
				isEarlier[victim] = !isEarlier[victim]
				binary := *nodeBinary
				if isEarlier[victim] {
					binary = *earlier
				}
				t.Logf("%s is %s, and returns with %s", victim.Name, nodeFailures[i].name, binary)
				victim.SetBinary(binary)
			}
			w.failOneNode(workers, fmt.Sprint("pro:", nodeFailures[i].name, round), nodeFailures[i], victim, random)
		}
	}
	w.failAllNodes(workers)
	w.killWorkers(w.startWorkers())
	endLongCalls()
	w.stopWorkers(workers)
	t.Log("\n" + w.table.format(kinds))
	if *page != "" && !t.Failed() {
		w.must(marked.Rewrite(*page, "callers", w.table.format(kinds)))
	}
}

func (w *world) startWorkers() (all []*worker) {
	for _, k := range kinds {
		for route := range strings.SplitSeq(*routes, ",") {
			all = append(all, w.startWorker(k, route))
		}
	}
	return all
}

// each does something for all workers at once, with the customer of each.
func each(workers []*worker, prefix string, do func(k *worker, customer string)) {
	var all sync.WaitGroup
	for _, k := range workers {
		all.Go(func() { do(k, k.customer(prefix)) })
	}
	all.Wait()
}

// count enters an outcome that must be a success.
func (w *world) count(row string, k *worker, err error) {
	if err != nil {
		w.t.Errorf("%s: %s by %s: %v", row, k.name, k.route, err)
		w.table.add(row, k, 0, 1)
		return
	}
	w.table.add(row, k, 1, 1)
}

// introduce makes calls until a node has decided one, so that each worker knows its customer.
func (w *world) introduce(workers []*worker, prefix string) {
	each(workers, prefix, func(k *worker, customer string) {
		if err := w.until(func(ctx context.Context) error { return k.call(ctx, customer) }); err != nil {
			w.t.Error(err)
		}
	})
}

// serve keeps two calls of each customer open while something happens.
func (w *world) serve(workers []*worker, prefix, row string, mustServe func(*worker) bool, happen func()) {
	w.introduce(workers, prefix)
	ctx, stop := context.WithCancel(w.t.Context())
	var callers sync.WaitGroup
	defer callers.Wait()
	defer stop()
	keepCalling := func(k *worker, customer string) {
		for ctx.Err() == nil {
			err := k.call(w.t.Context(), customer)
			if mustServe(k) {
				w.count(row, k, err)
			}
			if err != nil {
				task.Sleep(ctx, time.Second)
			}
		}
	}
	for range 2 {
		callers.Go(func() { each(workers, prefix, keepCalling) })
	}
	happen()
}

// expectBills compares the statements of all nodes with the ledger of the model.
func (w *world) expectBills(workers []*worker, prefix, row string) {
	each(workers, prefix, func(k *worker, customer string) {
		if !k.bills {
			return
		}
		used := w.model.used(customer)
		var billed account
		err := w.until(func(ctx context.Context) error {
			for _, n := range w.Nodes() {
				s, err := n.Client.Usage.Statement(ctx, customer, client.StatementOptions{From: time.Now().AddDate(0, 0, -1)})
				billed = account{}
				for _, item := range s.Items {
					billed.calls += item.Requests
					billed.output += item.OutputTokens
				}
				if err != nil || billed != used {
					return errors.Join(err, fmt.Errorf("%s has used %+v, and %s bills %+v", customer, used, n.Name, billed))
				}
			}
			return nil
		})
		if err != nil {
			w.t.Errorf("%s: %v", row, err)
		}
		w.table.add(row, k, billed.calls, used.calls)
	})
}

func (w *world) openHolds(customer string) ([]client.Hold, error) {
	list, err := w.Nodes()[1].Client.Holds.List(w.t.Context(), customer, client.ListOptions{})
	return list.Holds, err
}

// slotsEndBy returns an error if a hold of the customer lasts beyond a deadline.
func (w *world) slotsEndBy(customer string, deadline time.Time) error {
	holds, err := w.openHolds(customer)
	for _, h := range holds {
		if end := time.UnixMilli(int64(h.ExpiresAt)); end.After(deadline) {
			return fmt.Errorf("%s lacks a slot for %v", customer, time.Until(end).Round(time.Second))
		}
	}
	return err
}

type nodeFailure struct {
	name  string
	begin func(*cluster.Node) error
	end   func(*cluster.Node, context.Context) error
}

var nodeFailures = []nodeFailure{
	{"killed", (*cluster.Node).Kill, (*cluster.Node).Start},
	{"paused", (*cluster.Node).Pause, func(n *cluster.Node, _ context.Context) error { return n.Resume() }},
	{"restarted", (*cluster.Node).Stop, (*cluster.Node).Start},
}

func (w *world) failOneNode(workers []*worker, prefix string, failure nodeFailure, victim *cluster.Node, random *rand.Rand) {
	ctx := w.t.Context()
	w.serve(workers, prefix, "One node fails: calls served", func(*worker) bool { return true }, func() {
		task.Sleep(ctx, time.Duration(1000+random.IntN(2000))*time.Millisecond)
		w.must(failure.begin(victim))
		task.Sleep(ctx, shortly(20*time.Second, 5*time.Second))
		w.must(failure.end(victim, ctx))
		w.must(w.Assembled(ctx, w.Nodes()...))
		task.Sleep(ctx, 5*time.Second) // HAProxy takes a node back after two checks.
	})
	w.expectBills(workers, prefix, "One node fails: calls billed")
	each(workers, prefix, func(_ *worker, customer string) {
		if err := w.slotsEndBy(customer, time.Now().Add(slotTime)); err != nil {
			w.t.Errorf("after lost answers: %v", err)
		}
	})
}

func (w *world) failAllNodes(workers []*worker) {
	ctx := w.t.Context()
	w.introduce(workers, "free:away")
	w.expectBills(workers, "free:away", "")
	w.serve(workers, "pro:away", "All nodes are away: calls served", func(k *worker) bool { return k.hasFallback }, func() {
		task.Sleep(ctx, time.Second)
		for _, n := range w.Nodes() {
			w.must(n.Kill())
		}
		end := time.Now().Add(shortly(time.Minute, 5*time.Second))
		each(workers, "free:away", w.expectHalfOfTheRequests)
		task.Sleep(ctx, time.Until(end))
		for _, n := range w.Nodes() {
			w.must(n.Launch())
		}
		w.must(w.Assembled(ctx, w.Nodes()...))
	})
	w.expectBills(workers, "pro:away", "All nodes are away: calls billed")
	w.expectBills(workers, "free:away", "All nodes are away: calls billed")
}

func (w *world) expectHalfOfTheRequests(k *worker, customer string) {
	if !k.hasFallback {
		return
	}
	const left = freeRequests - 1
	served := uint64(0)
	for served < left && k.call(w.t.Context(), customer) == nil {
		served++
	}
	if served != left/2 {
		w.t.Errorf("%s had %d requests left, and was served %d times", customer, left, served)
	}
	w.table.add("All nodes are away: requests allowed, of those that a customer had left", k, served, left)
}

// openCalls begins a call at each worker. The returned function lets the model answer, and waits.
func (w *world) openCalls(workers []*worker, prefix string, ended func(*worker, error)) (answer func()) {
	w.introduce(workers, prefix)
	w.expectBills(workers, prefix, "")
	gate := make(chan struct{})
	var calls sync.WaitGroup
	each(workers, prefix, func(k *worker, customer string) {
		before := w.model.used(customer)
		w.model.delay(customer, gate)
		calls.Go(func() { ended(k, k.call(w.t.Context(), customer)) })
		err := w.until(func(context.Context) error {
			if holds, _ := w.openHolds(customer); w.model.used(customer) == before || (k.bills && len(holds) == 0) {
				return fmt.Errorf("the call of %s has not begun", customer)
			}
			return nil
		})
		if err != nil {
			w.t.Error(err)
		}
	})
	w.t.Cleanup(calls.Wait)
	return func() {
		close(gate)
		calls.Wait()
	}
}

func (w *world) expectAnswer(_ *worker, err error) {
	if err != nil {
		w.t.Error(err)
	}
}

// beginLongCalls opens calls that last through the failures of the nodes.
func (w *world) beginLongCalls(workers []*worker) (end func()) {
	answer := w.openCalls(workers, "pro:long", w.expectAnswer)
	began := time.Now()
	return func() {
		task.Sleep(w.t.Context(), shortly(20*time.Minute, 0)-time.Since(began))
		each(workers, "pro:long", func(k *worker, customer string) {
			if !k.bills {
				return
			}
			w.count("A call lasts 20 minutes: slots kept", k, w.until(func(context.Context) error {
				if w.slotsEndBy(customer, began.Add(slotTime)) == nil {
					return errors.New("the hold was not renewed")
				}
				return nil
			}))
		})
		answer()
		w.expectBills(workers, "pro:long", "A call lasts 20 minutes: calls billed")
	}
}

func (w *world) killWorkers(workers []*worker) {
	answer := w.openCalls(workers, "pro:dead", func(*worker, error) {})
	defer answer()
	deadline := time.Now().Add(slotTime)
	each(workers, "pro:dead", func(k *worker, customer string) {
		killed := k.Kill()
		task.Sleep(w.t.Context(), shortly(time.Until(deadline), 0))
		if k.bills {
			w.count("A worker is killed: slots free after two minutes", k, errors.Join(killed, w.slotsEndBy(customer, deadline)))
		}
	})
}

// stopWorkers ends each worker during a call. A node fails, too, so some settlements must be repeated.
func (w *world) stopWorkers(workers []*worker) {
	answer := w.openCalls(workers, "pro:stopped", w.expectAnswer)
	for _, k := range workers {
		w.must(k.Signal(syscall.SIGTERM))
	}
	w.must(w.Nodes()[0].Kill())
	answer()
	for _, k := range workers {
		select {
		case <-k.Exited():
		case <-time.After(patience):
			w.t.Errorf("%s by %s does not stop", k.name, k.route)
		}
	}
	w.must(w.Nodes()[0].Start(w.t.Context()))
	w.expectBills(workers, "pro:stopped", "A worker shuts down cleanly: calls billed")
}
