//go:build upgrade

package upgrade

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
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

func TestBillsLastThroughTheChangeOfTheFormats(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f, m := cluster.New(before, t.TempDir()), meter{t: t}
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	b, err := f.Add("b")
	must(t, err)
	must(t, f.StartAll(within(t)))
	must(t, failure(a.Client.Prices.Put(t.Context(), fromJSON[client.Price](t,
		`{"model":"m","currency":"USD","effective_from":"2020-01-01T00:00:00Z","input_per_million":"1","output_per_million":"1"}`))))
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
	if err := a.Client.Cluster.FinishUpgrade(t.Context()); !errors.Is(err, client.ErrConflict) || !strings.Contains(err.Error(), "member b") {
		t.Fatalf("beside the last release, the upgrade is finished: %v", err)
	}
	m.settle(a, m.reserve(a, "2"))
	m.expectBill(a, b)

	restart(b, now)
	ofOldFormats := m.reserve(b, "old")
	must(t, f.FinishUpgrade(t.Context()))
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

	// The last release refuses the store instead of showing too small a bill, and leaves it whole.
	must(t, b.Stop())
	b.SetBinary(before)
	must(t, b.Launch())
	if code, err := b.Ended(within(t)); err != nil || code == 0 || !strings.Contains(b.Log(), "schema 6 is not supported") {
		t.Fatalf("the rollback ends with %d, %v", code, err)
	}
	b.SetBinary(now)
	must(t, b.Start(within(t)))
	m.expectBill(b)
}

func TestANewClusterRefusesAMemberOfTheLastRelease(t *testing.T) {
	t.Parallel()
	before, now := binaries(t, lastRelease(t))
	f := cluster.New(now, t.TempDir())
	t.Cleanup(func() { end(t, f) })
	a, err := f.Add("a")
	must(t, err)
	must(t, f.StartAll(within(t)))
	b, err := f.Add("b")
	must(t, err)
	b.SetBinary(before)
	must(t, b.Launch())
	const cause = "cannot read the formats"
	must(t, cluster.Until(within(t), func(context.Context) error {
		if status := get(t, a.Client, "/readyz?verbose"); !strings.Contains(status, cause) || !strings.Contains(b.Log(), cause) {
			return fmt.Errorf("the status is %s", status)
		}
		return nil
	}))
	answer, err := http.Get("http://" + b.HTTP + "/readyz")
	must(t, err)
	must(t, answer.Body.Close())
	if answer.StatusCode == http.StatusOK {
		t.Error("the refused member is ready")
	}
}
