package admin

import (
	"context"
	"encoding/json"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// The law of credit: a prepaid balance equals its starting credit and its top-ups, less what calls
// have used or reserved. On a healthy cluster, all of that balance can be spent.

// credit is the ledger of a prepaid balance, in dollars.
type credit struct {
	kept           int64 // of the starting credit of plans that have ended
	bought         int64
	used, reserved int64
}

// reservation is a running call.
type reservation struct {
	id      string
	dollars int64
}

func (y *year) creditLeft() int64 {
	c := &y.credit
	return max(y.running().welcome, c.kept) + c.bought - c.used - c.reserved
}

func (y *year) draw() {
	if y.running().hasCredit {
		y.credit.used += y.spend("image", "credit", y.creditLeft())
	}
}

func (y *year) buy() {
	if amount := 1 + y.Rand.Int64N(50); y.running().hasCredit {
		y.Must(y.topUp(y.anyNode(), payer, "credit", amount))
		y.credit.bought += amount
	}
}

// changeCredit follows a change of the plan. The customer keeps the starting credit that it has spent.
func (y *year) changeCredit(had, next offer) {
	c := &y.credit
	if spent := min(had.welcome, c.used+c.reserved); spent > max(c.kept, next.welcome) {
		y.Seen["starting credit kept"]++
		c.kept = spent
	}
	if next.hasCredit && had.welcome > next.welcome && y.OneIn(6) {
		y.Seen["credit kept by 0.9.0"]++
		c.kept = max(c.kept, had.welcome)
		y.storeAsRelease090(next, c.kept)
	}
}

// storeAsRelease090 rewrites the assignment as a node of 0.9.0 would have stored it. That release
// keeps the whole starting amount of the earlier plan.
func (y *year) storeAsRelease090(plan offer, dollars int64) {
	m := y.Machines[y.anyNode()]
	key := policy.AssignmentKey(tenant, payer)
	have, _, err := m.Registers.Get(key.Encode())
	y.Must(err)
	record := map[string]any{"policy": plan.name, "ended": true}
	if !have.Deleted {
		clear(record)
		y.Must(json.Unmarshal(have.Value, &record))
	}
	sums, found := record["sums"].(map[string]any)
	if !found {
		sums = make(map[string]any)
	}
	sums["credit"] = map[string]any{"key": "credit", "credit": map[string]any{"unit": "money", "amount": dollars}}
	record["sums"] = sums
	value, err := json.Marshal(record)
	y.Must(err)
	y.Must(second(m.Registers.Set(y.Instant(m), key, crdt.Register{Value: value})))
	y.agree(1)
}

// disturbCalls lets something happen while calls run, and then reserves the whole balance.
func (y *year) disturbCalls() {
	if !y.running().hasCredit {
		return
	}
	y.buy()
	var calls []reservation
	for range 3 {
		if dollars := y.creditLeft() / 4; dollars > 0 {
			calls = append(calls, y.reserve(dollars))
		}
	}
	y.agree(1)
	y.checkBudgets()
	switch y.Rand.IntN(4) {
	case 0:
		y.changePlan()
	case 1:
		calls = y.redivide(calls)
	default:
		calls = y.crash(calls)
	}
	for _, call := range calls {
		y.endCall(call)
	}
	y.agree(3)
	y.checkBudgets()
	if dollars := y.creditLeft(); dollars > 0 && y.running().hasCredit && !y.mixesModes {
		call := y.reserve(dollars)
		y.agree(1)
		y.Must(second(y.node(y.anyNode()).CancelHold(context.Background(), tenant, call.id)))
		y.credit.reserved -= dollars
		y.agree(2)
	}
}

// crash kills a node, and ends some calls while it is down. It returns the other calls.
func (y *year) crash(calls []reservation) []reservation {
	if y.hasStrictMonth { // Such a limit has the durability reserve, and loses up to 1 % in a crash.
		return calls
	}
	m := y.Machines[y.anyNode()]
	y.Crash(m)
	y.agree(2)
	for len(calls) > 0 && y.OneIn(2) {
		y.endCall(calls[0])
		calls = calls[1:]
		y.agree(1)
	}
	y.start(m)
	m.Buckets.Requests.Enable()
	y.agree(8)
	return calls
}

// redivide runs clawd budget redivide while calls end and begin at any step. It returns the calls
// that still run.
func (y *year) redivide(calls []reservation) []reservation {
	if !y.hasStrictCredit {
		return calls
	}
	operator := y.Machines[y.anyNode()]
	if operator.Rights.Redivide(y.Instant(operator)) == 0 {
		y.fail("paid", "%v refuses to divide the budgets again", operator)
	}
	y.Note(operator, "new division")
	for range 40 {
		y.Now += 20
		m := y.Machines[y.anyNode()]
		y.PullAll(m)
		y.tick(m)
		if len(calls) > 0 && y.OneIn(10) {
			y.endCall(calls[0])
			calls = calls[1:]
		}
		if y.creditLeft() > 0 && y.OneIn(4) && y.mayCall(y.anyNode(), "image", 1).Allowed {
			y.credit.used++
		}
	}
	y.agree(6)
	return calls
}

// reserve begins a call, and repeats the request while the rights are on their way.
func (y *year) reserve(dollars int64) reservation {
	at := y.anyNode()
	for range 6 {
		q := hold.Request{Request: requestFor("image", dollars), TTL: time.Hour}
		d, err := y.node(at).OpenHold(context.Background(), &q, nil)
		y.Must(err)
		if d.Allowed {
			y.Logf("%v: node %d reserves %d", y.now(), at, dollars)
			y.credit.reserved += dollars
			return reservation{d.ID, dollars}
		}
		y.wait(35 * time.Second)
	}
	y.fail("paid", "at %v, the customer cannot reserve %d of its credit of %d", y.now(), dollars, y.creditLeft())
	return reservation{}
}

// endCall settles a call on any running node.
func (y *year) endCall(call reservation) {
	m, used := pick(y.world, y.Running()...), y.Rand.Int64N(call.dollars+1)
	y.Logf("%v: %v settles %d of %d", y.now(), m, used, call.dollars)
	s := hold.Settlement{Tenant: tenant, Final: true, Used: used * ratelimit.Token, Money: used * int64(rating.Unit), MoneyGiven: true}
	y.Must(second(y.services[m].SettleHold(context.Background(), call.id, &s, true)))
	y.credit.reserved -= call.dollars
	y.credit.used += used
}
