package clusters

import (
	"context"
	"encoding/json"
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/rating"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// newCluster starts a cluster that sells 1,000 tokens a month to each customer.
func newCluster(t *testing.T, name string) *client.Client {
	const anyPort = "127.0.0.1:0"
	const plan = `{"name": "plan", "match": "customer:*", "limits": [{"name": "monthly", "capacity": 1000, "window": {"unit": "month"}}]}`
	n, err := node.Open(t.Context(), node.Options{Cluster: name, DataDir: t.TempDir(), HTTPAddr: anyPort, PeerAddr: anyPort, GossipAddr: anyPort})
	check(t, err)
	t.Cleanup(func() { check(t, n.Close(context.Background())) })
	select {
	case <-n.Ready():
	case <-n.Done():
		t.Fatal("the node has stopped")
	}
	c, err := client.New(n.HTTPAddr(), client.Options{Timeout: time.Minute})
	check(t, err)
	var policy client.Policy
	check(t, json.Unmarshal([]byte(plan), &policy))
	_, err = c.Policies.Put(t.Context(), policy)
	check(t, err)
	return c
}

func TestANewClusterGrantsNoSecondBudget(t *testing.T) {
	work := func() wire.HoldUsage { return wire.HoldUsage{Model: "m", Usage: rating.Usage{OutputTokens: 600}} }
	all := Clusters{}
	var customers []Customer
	for _, newest := range []string{"one", "two", "three"} {
		all[newest] = newCluster(t, newest)
		for range 5 {
			customers = append(customers, Customer{fmt.Sprint("customer:", len(customers)), newest})
		}
		for _, c := range customers {
			allowed, err := all.Meter(t.Context(), c, 600, work)
			if isFirstCall := c.Cluster == newest; err != nil || allowed != isFirstCall {
				t.Errorf("with %d clusters, the call of %v is allowed: %v, %v", len(all), c, allowed, err)
			}
		}
	}
	if allowed, err := all.Meter(t.Context(), Customer{"customer:0", "four"}, 600, work); allowed || err == nil {
		t.Error("a call has gone to another cluster than its customer's")
	}

	items, err := all.Bills(t.Context())
	check(t, err)
	billed := make(map[string]uint64)
	for _, item := range items {
		billed[item.Agent] += item.OutputTokens
	}
	for _, c := range customers {
		if billed[c.Agent] != 600 {
			t.Errorf("%s was billed %d tokens, want 600", c.Agent, billed[c.Agent])
		}
	}
}
