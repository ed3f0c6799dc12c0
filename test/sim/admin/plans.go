package admin

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/ratelimit"
)

// freePlan matches all customers. Only paid plans are deleted.
const freePlan = "free"

var (
	paidPlans     = []string{"pro", "max"}
	planSizes     = map[string]int64{freePlan: 10_000, "pro": 20_000, "max": 30_000}
	customerNames = []string{"customer:1", "customer:2"}
)

// customer is what the simulator knows of an agent with plans.
type customer struct {
	assigned wire.Assignment // the last confirmed one
	used     int64
}

// putPlan stores a plan. Its budget has the name of the plan, so each assignment must carry the sum over.
func (w *world) putPlan(m *machine, name string) {
	budget := ratelimit.LimitSpec{Name: name, Capacity: ratelimit.WholeQuantity(planSizes[name])}
	budget.Window = &ratelimit.Window{Unit: ratelimit.Monthly}
	p := ratelimit.Policy{Name: name, Limits: []ratelimit.LimitSpec{budget}}
	if name == freePlan {
		p.Match = "customer:*"
	}
	w.request(m, "put the plan "+name, func(ctx context.Context, _ api.ChangeCall) error {
		return second(w.services[m].Admin.PutPolicy(ctx, tenant, p, api.Condition{}))
	})
}

// togglePlan deletes a paid plan, or creates it again.
func (w *world) togglePlan(m *machine) {
	name := pick(w, paidPlans...)
	if _, found := shown(m, name); !found {
		w.putPlan(m, name)
		return
	}
	w.request(m, "delete the plan "+name, func(ctx context.Context, _ api.ChangeCall) error {
		return w.services[m].Admin.DeletePolicy(ctx, tenant, name, api.Condition{})
	})
}

func (w *world) assign(m *machine) {
	a := wire.Assignment{Agent: pick(w, customerNames...), Policy: pick(w, "", freePlan, "pro", "max")}
	if a.Policy != "" && w.OneIn(2) {
		a.MonthStart = w.Rand.IntN(32)
		// A schedule runs on the 14th and 15th. These days would renew the quota, which year_test.go judges.
		if a.MonthStart >= 13 && a.MonthStart <= 15 {
			a.MonthStart += 3
		}
		a.Limits = map[string]ratelimit.Quantity{a.Policy: ratelimit.WholeQuantity(5000 + w.Rand.Int64N(3))}
	}
	confirmed := w.request(m, fmt.Sprintf("assign %s to %s", a.Agent, a.Terms()), func(ctx context.Context, by api.ChangeCall) error {
		return second(w.services[m].Admin.Assign(ctx, by, []wire.Assignment{a}))
	})
	if confirmed {
		w.customers[a.Agent].assigned = a
	}
}

// serveCustomer makes a call that every plan has room for.
func (w *world) serveCustomer(m *machine) {
	name, tokens := pick(w, customerNames...), 1+w.Rand.Int64N(9)
	var out bucket.Outcome
	w.Must(m.Buckets.Consume(w.Instant(m), &ratelimit.Request{Tenant: tenant, Agent: name, Tokens: tokens * ratelimit.Token}, &out))
	w.Flush(m)
	w.Logf("%v: %s uses %d tokens", m, name, tokens)
	w.customers[name].used += tokens
}

func (w *world) checkCustomer(m *machine, name string) {
	c := w.customers[name]
	plan, size := freePlan, planSizes[freePlan]
	_, exists := shown(m, c.assigned.Policy)
	if exists {
		plan, size = c.assigned.Policy, planSizes[c.assigned.Policy]
		if own, found := c.assigned.Limits[plan]; found {
			size = ratelimit.Tokens.Amount(own) / ratelimit.Token
		}
		w.Seen["assigned customer"]++
	}
	got, err := w.services[m].Explain(context.Background(), &ratelimit.Request{Tenant: tenant, Agent: name})
	w.Must(err)
	if got.Policy.Name != plan || got.Level != size-c.used {
		w.fail("plan", "%v: %s has %d left of %s, and the ledger has %d of %s", m, name, got.Level, got.Policy.Name, size-c.used, plan)
	}
	if c.assigned.Policy == "" || exists {
		return
	}
	w.Seen["assignment without its plan"]++
	if got.Assignment == nil || got.Assignment.Problem == "" {
		w.fail("plan", "%v does not say that %s has lost its plan", m, name)
	}
}
