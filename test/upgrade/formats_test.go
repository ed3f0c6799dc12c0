//go:build upgrade

package upgrade

import (
	"context"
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

var meteredUsage = rating.Usage{InputTokens: 10, CachedInputTokens: 3, OutputTokens: 5, Requests: 1}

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
			if want := rating.Nano(m.billed) * 15 * 1000; err != nil || bill.Total != want {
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

func TestBillsLastThroughTheChangeOfTheFormats(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f, m := cluster.New(before, t.TempDir()), meter{t: t}
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	b, err := f.Add("b")
	must(t, err)
	must(t, f.StartAllBeforeTheUpgrade(within(t)))
	putPrice(t, a)
	restart := func(n *cluster.Node, binary string) {
		must(t, failure(cluster.Converged(within(t), a, b)))
		must(t, n.Kill())
		n.SetBinary(binary)
		must(t, n.Start(within(t)))
		must(t, f.Assembled(within(t), a, b))
	}
	ofRelease := m.reserve(a, "release")
	m.settle(a, m.reserve(a, "1"))

	restart(a, now)
	m.settle(a, m.reserve(a, "2"))
	m.expectBill(a, b)

	// The member of the last release follows the change.
	ofOldFormats := m.reserve(a, "old")
	must(t, f.FinishUpgrade(t.Context()))
	awaitCompact(t, b.Client)
	compact := m.reserve(a, "compact")
	if compact[0] != 'u' || ofOldFormats[0] == 'u' {
		t.Fatalf("the reservations are %s before the change and %s after it", ofOldFormats, compact)
	}
	m.settle(a, m.reserve(a, "3"))
	restart(a, now)
	for key, id := range map[string]string{"release": ofRelease, "old": ofOldFormats, "compact": compact} {
		for _, n := range f.Nodes() {
			if again := m.reserve(n, key); again != id {
				t.Errorf("%s answers the key %s with %s, want %s", n.Name, key, again, id)
			}
		}
		m.settle(b, id)
		// Released clients report a reservation that they have lost as an event with its ID.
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
	for _, n := range f.Nodes() {
		if !isCompact(t, n.Client) {
			t.Errorf("%s writes the old formats", n.Name)
		}
		m.settle(n, m.reserve(n, n.Name))
	}
	m.expectBill(a, b)
}

// The old formats exist for release 0.9.0, which only the long form builds.
func TestReleasesReadTheBillsOfAnUnfinishedUpgrade(t *testing.T) {
	forReleasesSince(t, compactRelease-1, func(t *testing.T, r release) {
		before, now := binaries(t, r)
		f, m := cluster.New(now, t.TempDir()), meter{t: t}
		t.Cleanup(func() { end(t, f) })
		n, err := f.Add("a")
		must(t, err)
		must(t, f.StartAllBeforeTheUpgrade(within(t)))
		putPrice(t, n)
		m.settle(n, m.reserve(n, "settled"))
		open := m.reserve(n, "open")

		must(t, n.Stop())
		n.SetBinary(before)
		must(t, n.Start(within(t)))
		m.settle(n, open)
		m.expectBill(n)
	})
}
