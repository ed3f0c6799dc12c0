package admin

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// The law of credit: a prepaid balance equals its starting credit and its top-ups, less what calls
// have used, the open reservations, and the expired reservations that the nodes list. What calls
// have used equals their bills, less refunds. On a healthy cluster, all of that balance can be spent.

// credit is the ledger of a prepaid balance, in dollars.
type credit struct {
	kept           int64 // of the starting credit of plans that have ended
	bought         int64
	used, reserved int64
	refunded       int64            // of billed calls; used does not include it
	topUps         map[string]int64 // by their IDs
	expired        map[string]int64 // what reservations without a settlement cost, by their IDs
}

func (c *credit) expiredSum() (dollars int64) {
	for _, one := range c.expired {
		dollars += one
	}
	return dollars
}

// reservation is a running call.
type reservation struct {
	id      string
	dollars int64
}

func (y *year) creditLeft() int64 {
	c := &y.credit
	return max(y.running().welcome, c.kept) + c.bought - c.used - c.reserved - c.expiredSum()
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
		y.credit.topUps[y.lastID()] = amount
	}
}

// checkBalance compares the lines of the balance, and all pages of its entries, with the ledger.
func (y *year) checkBalance() {
	c := &y.credit
	q := api.BalanceQuery{Tenant: tenant, Owner: payer, Limit: 5}
	at := len(y.sales) % len(y.Machines) // A random choice would change the story of an earlier seed.
	topUps, expired := make(map[string]int64), make(map[string]int64)
	for {
		b, err := y.node(at).Admin.Balance(context.Background(), &q)
		y.Must(err)
		got := fmt.Sprintln(b.StartingCredit, b.ToppedUp, b.Used, b.Reserved, b.Expired, b.Left)
		want := fmt.Sprintln(max(y.running().welcome, c.kept), c.bought, c.used, c.reserved, c.expiredSum(), y.creditLeft())
		if got != want {
			y.fail("lines", "at %v, the balance has the lines %q, and the ledger has %q", y.now(), got, want)
		}
		for _, e := range b.Entries {
			dollars, err := strconv.ParseInt(e.Amount, 10, 64)
			y.Must(err)
			if e.Kind == wire.EntryTopUp {
				topUps[e.ID] += dollars
			} else if e.ReturnedAt == 0 {
				expired[e.ID] += dollars
			}
		}
		if q.After = b.Next; q.After == "" {
			break
		}
	}
	if !maps.Equal(topUps, c.topUps) || !maps.Equal(expired, c.expired) {
		y.fail("lines", "at %v, the balance lists %v and %v, and the ledger has %v and %v", y.now(), topUps, expired, c.topUps, c.expired)
	}
}

// checkBilledCredit compares what calls have used of the credit with their bills of the whole year.
func (y *year) checkBilledCredit() {
	bill := y.statement(0, api.StatementQuery{From: y.opened.UTC().Truncate(day), To: y.now().Truncate(day), Zone: time.UTC})
	var billed int64
	for _, item := range bill.Items {
		if item.Model == "image" {
			billed += int64(item.InputTokens)
		}
	}
	if used := y.credit.used + y.credit.refunded; billed != used {
		y.fail("bill", "calls have used $%d of the credit, and their bills have $%d", used, billed)
	}
}

// changeCredit follows a change of the plan. The customer keeps the starting credit that it has spent.
func (y *year) changeCredit(had, next offer) {
	c := &y.credit
	if spent := min(had.welcome, c.used+c.reserved+c.expiredSum()); spent > max(c.kept, next.welcome) {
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
	sums["credit"] = map[string]any{"key": "credit", "credit": map[string]any{"unit": y.creditUnit, "amount": dollars}}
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
	y.checkWholeCredit()
}

// checkWholeCredit compares the balance with the ledger, and then reserves all of it.
func (y *year) checkWholeCredit() {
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
	if !y.mayCrash() {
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
	y.restart(m)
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
	var unbilled int64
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
			unbilled++
		}
	}
	y.agree(6)
	if unbilled > 0 && y.hasMishaps {
		y.sales = append(y.sales, sale{y.now(), unbilled})
		y.record(y.anyNode(), unbilled, rating.Event{Model: "image"})
	}
	return calls
}

// reserve begins a call.
func (y *year) reserve(dollars int64) reservation {
	return y.reserveWith(hold.Request{TTL: time.Hour}, dollars)
}

// reserveWith repeats the request for a reservation while the rights are on their way.
func (y *year) reserveWith(terms hold.Request, dollars int64) reservation {
	at := y.anyNode()
	for range 6 {
		q := terms
		q.Request = requestFor("image", dollars)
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
func (y *year) endCall(call reservation) { y.settleCall(pick(y.world, y.Running()...), call) }

// settleCall settles a call as the clients do: with its usage, and with the name of its agent.
func (y *year) settleCall(m *machine, call reservation) (used int64) {
	used = y.Rand.Int64N(call.dollars + 1)
	y.Logf("%v: %v settles %d of %d", y.now(), m, used, call.dollars)
	s := hold.Settlement{Tenant: tenant, Agent: payer, Final: true, Used: used * ratelimit.Token}
	if used > 0 && y.hasMishaps {
		s.Usage = &rating.Event{Model: "image", Usage: rating.Usage{InputTokens: uint64(used)}}
		y.sales = append(y.sales, sale{y.now(), used})
	} else {
		s.Money, s.MoneyGiven = used*int64(rating.Unit), true
	}
	y.Must(second(y.services[m].SettleHold(context.Background(), call.id, &s, false)))
	y.credit.reserved -= call.dollars
	y.credit.used += used
	return used
}
