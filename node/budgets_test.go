package node

import (
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/service/webhook"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/test/virtual"
)

func storeBudgetPolicy(t *testing.T, n *Node, name, policy string) {
	t.Helper()
	eventually(t, "the policy is stored", func() bool {
		status, p := call[wire.Problem](t, http.MethodPut, n.HTTPAddr(), "/v1/policies/"+name, json.RawMessage(policy))
		if status == http.StatusBadRequest {
			t.Fatal(p.Detail)
		}
		return status/100 == 2
	})
}

func spendMoney(t *testing.T, n *Node, agent, money string) (int, wire.Denial) {
	t.Helper()
	return call[wire.Denial](t, http.MethodPost, n.HTTPAddr(), "/v1/agents/"+agent+"/consume", json.RawMessage(`{"amounts":{"money":"`+money+`"}}`))
}

// budgetsOf follows the pages of a list, and returns each budget as OWNER USED/LIMIT.
func budgetsOf(t *testing.T, n *Node, query string) string {
	t.Helper()
	var all []string
	for after := ""; ; {
		status, page := call[wire.BudgetList](t, http.MethodGet, n.HTTPAddr(), "/v1/budgets?"+query+"&after="+url.QueryEscape(after), nil)
		if status != http.StatusOK {
			t.Fatalf("%s: %d", query, status)
		}
		for _, b := range page.Budgets {
			all = append(all, fmt.Sprintf("%s %s/%s", b.Owner, b.Used, b.Limit))
		}
		if after = page.Next; after == "" {
			return strings.Join(all, ", ")
		}
	}
}

const monthlyMoney = `{"name":"money","unit":"money","window":{"unit":"month"},"capacity":`

// Parallel callers on three nodes spend a strict prepaid balance exactly, and each node gets the same top-up.
func TestAStrictPrepaidBalanceOnThreeNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		a := open(t, peered(t, "a"))
		nodes := []*Node{a, open(t, peered(t, "b", a)), open(t, peered(t, "c", a))}
		waitReady(t, nodes...)
		meet(t, nodes...)
		storeBudgetPolicy(t, a, "customer", `{"mode":"strict","limits":[{"name":"credit","unit":"money","capacity":"0","prepaid":true}]}`)
		var admitted atomic.Int64
		for round := int64(1); round <= 2; round++ {
			var callers sync.WaitGroup
			for _, n := range nodes {
				eventually(t, "the node has the policy", func() bool { return budgetsOf(t, n, "") != "" })
				in := wire.TopUpRequest{ID: fmt.Sprint("payment-", round), Owner: "customer", Amount: "5"}
				if status, _ := call[wire.TopUp](t, http.MethodPost, n.HTTPAddr(), "/v1/budgets/top-ups", in); status/100 != 2 {
					t.Fatalf("the top-up: %d", status)
				}
			}
			eventually(t, "the balance is spent", func() bool {
				for _, n := range slices.Concat(nodes, nodes) {
					callers.Go(func() {
						for range 6 {
							d, err := n.service.Consume(t.Context(), &ratelimit.Request{Tenant: api.DefaultTenant, Agent: "customer", Money: 250_000_000}, nil)
							if err == nil && d.Allowed {
								admitted.Add(1)
							}
						}
					})
				}
				callers.Wait()
				return admitted.Load() >= 20*round
			})
			for _, n := range nodes {
				if status, _ := spendMoney(t, n, "customer", "0.01"); status != http.StatusTooManyRequests || admitted.Load() != 20*round {
					t.Fatalf("%d calls for $0.25 were admitted after %d top-ups of $5, and one more gets %d", admitted.Load(), round, status)
				}
			}
		}
	})
}

// This test needs real time, because a webhook uses the sockets of the system.
func TestTheFirstDenialOfABudgetIsAnEvent(t *testing.T) {
	t.Parallel()
	var mu sync.Mutex
	texts := map[string]string{}
	receiver := startServer(t, http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		var e webhook.Event
		if err := json.NewDecoder(r.Body).Decode(&e); err != nil {
			t.Error(err)
		}
		mu.Lock()
		defer mu.Unlock()
		texts[r.Header.Get("Webhook-Id")] = e.Type + " " + e.Text
	}))
	t.Cleanup(receiver.Close)
	o := peered(t, "a")
	o.Webhook = webhook.Endpoint{URL: receiver.URL, Secret: strings.Repeat("Y2xh", 8), AllowPrivate: true}
	n := withAprilBudget(t, o)
	storeBudgetPolicy(t, n, "a", `{"limits":[`+monthlyMoney+`"1","warn_at":[1]}]}`)
	storeBudgetPolicy(t, n, "quiet", `{"limits":[`+monthlyMoney+`"1"}]}`)
	spendMoney(t, n, "quiet", "0.9")
	spendMoney(t, n, "quiet", "0.9")
	spendMoney(t, n, "a", "0.9")
	call[wire.Agent](t, http.MethodGet, n.HTTPAddr(), "/v1/agents/a?money=0.3", nil) // a query must not count as a denial
	spendMoney(t, n, "a", "0.05")
	for range 3 {
		spendMoney(t, n, "a", "0.2")
	}
	eventually(t, "the event arrives", func() bool {
		mu.Lock()
		defer mu.Unlock()
		for _, text := range texts {
			if len(texts) > 1 || !strings.HasPrefix(text, `limit.denied Agent "a" was denied a call, because limit "a/money" has $0.05 of $1.00 left.`) {
				t.Errorf("the events are %q", texts)
			}
		}
		return len(texts) > 0
	})
}

// BenchmarkListBudgets lists the ten nearest budgets, which reads all, and the first hundred by name.
func BenchmarkListBudgets(b *testing.B) {
	for _, agents := range []int{10_000, 100_000} {
		n, err := Open(b.Context(), Options{Name: "a", DataDir: b.TempDir(), HTTPAddr: "127.0.0.1:0", PeerAddr: "127.0.0.1:0", GossipAddr: "127.0.0.1:0"})
		if err != nil {
			b.Fatal(err)
		}
		<-n.Ready()
		p := wire.Policy{Name: "all", Match: "*", Capacity: 1_000_000, Terms: ratelimit.Terms{Window: &ratelimit.Window{Unit: ratelimit.Monthly}}}
		if _, err := n.service.Admin.PutPolicy(b.Context(), api.DefaultTenant, p, api.Condition{}); err != nil {
			b.Fatal(err)
		}
		for i := range agents {
			q := ratelimit.Request{Tenant: api.DefaultTenant, Agent: fmt.Sprint("agent-", i), Tokens: int64(i+1) * ratelimit.Token}
			if _, err := n.service.Consume(b.Context(), &q, nil); err != nil {
				b.Fatal(err)
			}
		}
		for name, q := range map[string]api.BudgetQuery{"nearest": {Nearest: true, Limit: 10}, "name": {Limit: 100}} {
			b.Run(fmt.Sprintf("%s/%d", name, agents), func(b *testing.B) {
				for q.Tenant = api.DefaultTenant; b.Loop(); {
					list, err := n.service.Admin.ListBudgets(b.Context(), &q)
					if err != nil || len(list.Budgets) != q.Limit || q.Nearest && list.Budgets[0].Used != fmt.Sprint(agents) {
						b.Fatal(list, err)
					}
				}
			})
		}
		if err := n.Close(b.Context()); err != nil {
			b.Fatal(err)
		}
	}
}
