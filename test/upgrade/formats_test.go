//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"testing"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

// meter reserves and settles calls of one agent, and counts what it has billed.
type meter struct {
	t      *testing.T
	billed uint64
}

func (m *meter) reserve(n *cluster.Node, key string) string {
	m.t.Helper()
	d, err := n.Client.Holds.Create(client.WithIdempotencyKey(m.t.Context(), "clawd-retry:"+key), "payer", client.HoldRequest{Tokens: new(int64(1))})
	if err != nil || !d.Allowed {
		m.t.Fatalf("%+v, %v", d, err)
	}
	return d.ID
}

func (m *meter) settle(n *cluster.Node, id string) {
	m.t.Helper()
	usage := client.HoldUsage{Model: "m", Usage: meteredUsage}
	_, err := n.Client.Holds.SettleWith(m.t.Context(), id, client.Settlement{Agent: "payer", Tokens: new(int64(1)), Usage: &usage})
	must(m.t, err)
	m.billed++
}

func (m *meter) expectBill(nodes ...*cluster.Node) {
	m.t.Helper()
	for _, n := range nodes {
		must(m.t, cluster.Until(within(m.t), func(ctx context.Context) error {
			bill, err := n.Client.Usage.Statement(ctx, "payer", client.StatementOptions{From: statementsFrom, To: statementsFrom.AddDate(0, 0, 395)})
			if want := rating.Nano(m.billed) * costOfACall; err != nil || bill.Total != want {
				return fmt.Errorf("%s bills %v, want %v: %w", n.Name, bill.Total, want, err)
			}
			return nil
		}))
	}
}

// putPrice gives the calls of a meter their price.
func putPrice(t *testing.T, n *cluster.Node) {
	t.Helper()
	must(t, failure(n.Client.Prices.Put(t.Context(), fromJSON[client.Price](t,
		`{"model":"m","currency":"USD","effective_from":"2020-01-01T00:00:00Z","input_per_million":"1","output_per_million":"1"}`))))
}

// hasSchema5 reports whether a node of 0.11.0 writes no compact formats.
func hasSchema5(t *testing.T, n *cluster.Node) bool {
	t.Helper()
	return fromJSON[struct {
		Unfinished bool `json:"upgrade_unfinished"`
	}](t, get(t, n.Client, "/v1/cluster")).Unfinished
}

// startWithSchema5 starts a cluster of 0.11.0 that writes no compact formats.
func startWithSchema5(t *testing.T, before string, names ...string) *cluster.Cluster {
	t.Helper()
	f := cluster.New(before, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	for _, name := range names {
		must(t, failure(f.Add(name)))
	}
	must(t, f.StartAllWithSchema5(within(t)))
	for _, n := range f.Nodes() {
		if !hasSchema5(t, n) {
			t.Fatalf("%s writes the compact formats", n.Name)
		}
	}
	putPrice(t, f.Nodes()[0])
	return f
}

func TestBillsLastThroughTheChangeOfTheFormats(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f, m := startWithSchema5(t, before, "a", "b"), meter{t: t}
	a, b := f.Nodes()[0], f.Nodes()[1]
	restart := func(n *cluster.Node, binary string) {
		must(t, failure(cluster.Converged(within(t), a, b)))
		must(t, n.Kill())
		n.SetBinary(binary)
		must(t, n.Start(within(t)))
		must(t, f.Assembled(within(t), a, b))
	}
	unmarked := m.reserve(a, "unmarked")
	m.settle(a, m.reserve(a, "1"))

	restart(a, now)
	m.settle(a, m.reserve(a, "2"))
	m.expectBill(a, b)
	must(t, cluster.Until(within(t), func(context.Context) error {
		if hasSchema5(t, b) {
			return errors.New("the member of the last release has not followed")
		}
		return nil
	}))
	compact := m.reserve(a, "compact")
	if compact[0] != 'u' || unmarked[0] == 'u' {
		t.Fatalf("the reservations are %s before the upgrade and %s after it", unmarked, compact)
	}
	m.settle(a, m.reserve(a, "3"))
	restart(a, now)
	for key, id := range map[string]string{"unmarked": unmarked, "compact": compact} {
		for _, n := range f.Nodes() {
			if again := m.reserve(n, key); again != id {
				t.Errorf("%s answers the key %s with %s, want %s", n.Name, key, again, id)
			}
		}
		m.settle(b, id)
		// Clients report a reservation that they have lost as an event with its ID.
		must(t, failure(cluster.Converged(within(t), a, b)))
		result, err := a.Client.Usage.Record(t.Context(), client.UsageEvent{EventID: id, Agent: "payer", Model: "m", Usage: meteredUsage})
		if err != nil || !result.Duplicate {
			t.Errorf("the event of the reservation %s gets %+v, %v", key, result, err)
		}
	}
	m.expectBill(a, b)

	restart(b, now)
	m.settle(b, m.reserve(b, "4"))
	for _, n := range f.Nodes() {
		restart(n, before)
		m.settle(n, m.reserve(n, "after the rollback of "+n.Name))
		m.expectBill(a, b)
	}
}

func TestANewClusterAcceptsAMemberOfTheLastRelease(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f, m := cluster.New(now, t.TempDir()), meter{t: t}
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	b, err := f.Add("b")
	must(t, err)
	b.SetBinary(before)
	must(t, f.StartAll(within(t)))
	putPrice(t, a)
	must(t, failure(cluster.Converged(within(t), a, b)))
	if hasSchema5(t, b) {
		t.Error("the member of the last release writes no compact formats")
	}
	for _, n := range f.Nodes() {
		m.settle(n, m.reserve(n, n.Name))
	}
	m.expectBill(a, b)
}
