//go:build upgrade

package upgrade

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

// costOfACall is what meteredUsage costs under the price of putPrice.
const costOfACall = rating.Nano(15_000)

// Each call repeats its reservation and its settlement at the next node, which often runs the
// other release. The first node is killed, and the rollback ends on 0.11.0 again.
func TestARollingUpgradeFromSchema5ChargesEachCallOnce(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f := startWithSchema5(t, before, "a", "b", "c")
	nodes := f.Nodes()
	must(t, failure(nodes[0].Client.Policies.Put(t.Context(), fromJSON[client.Policy](t, `{"name":"payer","durability":"sync","limits":[
		{"name":"budget","unit":"money","capacity":"100",`+monthly+`},
		{"name":"credit","unit":"money","capacity":"100","prepaid":true}]}`))))
	must(t, failure(cluster.Converged(within(t), nodes...)))

	p := &payers{nodes: nodes}
	ofSchema5, err := p.call(within(t), 0, 0)
	must(t, err)
	stop := p.start(t)
	replace := func(n *cluster.Node, end func() error, binary string) {
		p.awaitCalls(t)
		must(t, end())
		p.awaitCalls(t)
		n.SetBinary(binary)
		must(t, n.Start(within(t)))
		must(t, f.Assembled(within(t), nodes...))
	}
	replace(nodes[0], nodes[0].Kill, now)
	replace(nodes[1], nodes[1].Stop, now)
	replace(nodes[2], nodes[2].Stop, now)
	p.awaitCalls(t)
	stop()
	p.expectCharged(t)

	// The charge of this call is stored beside its claim.
	must(t, failure(nodes[1].Client.Usage.Void(t.Context(), ofSchema5, "a test call")))
	p.billed.Add(-1)
	p.expectCharged(t)

	stop = p.start(t)
	for _, n := range nodes {
		replace(n, n.Stop, before)
	}
	p.awaitCalls(t)
	stop()
	// The budgets of 0.11.0 can pay twice for a repeated call, and no later node is left to refund that.
	p.expectBilled(t)
	t.Logf("%d calls", p.billed.Load())
}

// payers make metered calls of the agent "payer".
type payers struct {
	nodes        []*cluster.Node
	keys, billed atomic.Int64
}

// start runs a caller for each node. stop returns when each has completed its last call.
func (p *payers) start(t *testing.T) (stop func()) {
	running, cancel := context.WithCancel(t.Context())
	var callers sync.WaitGroup
	for first := range p.nodes {
		callers.Go(func() {
			for at := first; running.Err() == nil; at++ {
				ctx, cancel := context.WithTimeout(t.Context(), patience)
				_, err := p.call(ctx, at, p.keys.Add(1))
				cancel()
				if err != nil {
					t.Error(err)
					return
				}
				task.Sleep(running, pace)
			}
		})
	}
	stop = func() {
		cancel()
		callers.Wait()
	}
	t.Cleanup(stop)
	return stop
}

// call reserves and settles, and returns the ID of its reservation.
func (p *payers) call(ctx context.Context, at int, key int64) (id string, err error) {
	reserve := func(ctx context.Context, c *client.Client) error {
		request := client.HoldRequest{Call: &client.ModelCall{Model: "m", InputTokens: 10, MaxOutputTokens: 1000}}
		held, err := c.Holds.Create(client.WithIdempotencyKey(ctx, fmt.Sprint("clawd-retry:", key)), "payer", request)
		if err != nil {
			return err
		}
		id = held.ID
		return held.Err()
	}
	settle := func(ctx context.Context, c *client.Client) error {
		usage := client.HoldUsage{Model: "m", Usage: meteredUsage}
		return failure(c.Holds.SettleWith(ctx, id, client.Settlement{Agent: "payer", Usage: &usage}))
	}
	for _, step := range []func(context.Context, *client.Client) error{reserve, reserve, settle, settle} {
		err := cluster.Until(ctx, func(ctx context.Context) error {
			at++
			return step(ctx, p.nodes[at%len(p.nodes)].Client)
		})
		if err != nil {
			return "", fmt.Errorf("call %d: %w", key, err)
		}
	}
	p.billed.Add(1)
	return id, nil
}

// awaitCalls waits until the callers have completed some more calls.
func (p *payers) awaitCalls(t *testing.T) {
	t.Helper()
	want := p.billed.Load() + 20
	must(t, cluster.Until(within(t), func(context.Context) error {
		if got := p.billed.Load(); got < want {
			return fmt.Errorf("%d calls are complete, want %d", got, want)
		}
		return nil
	}))
}

func (p *payers) expectBilled(t *testing.T) {
	t.Helper()
	(&meter{t: t, billed: uint64(p.billed.Load())}).expectBill(p.nodes...)
}

// expectCharged checks the bill, the budget and the credit on each node.
func (p *payers) expectCharged(t *testing.T) {
	t.Helper()
	p.expectBilled(t)
	want := rating.Nano(p.billed.Load()) * costOfACall
	for _, n := range p.nodes {
		must(t, cluster.Until(within(t), func(ctx context.Context) error {
			list, err := n.Client.Budgets.List(ctx, client.BudgetOptions{})
			if err != nil || len(list.Budgets) != 2 {
				return fmt.Errorf("%s has the budgets %+v: %w", n.Name, list.Budgets, err)
			}
			for _, b := range list.Budgets {
				if used := fromJSON[rating.Nano](t, fmt.Sprintf("%q", b.Used)); used != want {
					return fmt.Errorf("%s has used %v of %s, and holds %q, want %v", n.Name, used, b.Name, b.Held, want)
				}
			}
			return nil
		}))
	}
}
