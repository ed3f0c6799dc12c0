package admin

import (
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// This file has what goes wrong between a caller and its node: lost answers, calls that outlive
// their reservations, and bills that must be voided. It also has the edits of plans.

// mishap lets one call go wrong, and then reserves the whole balance.
func (y *year) mishap() {
	if !y.running().hasCredit {
		return
	}
	y.buy()
	if dollars := y.creditLeft() / 4; dollars > 0 {
		pick(y.world, y.loseAnswer, y.loseAnswer, y.outliveReservation, y.outliveReservation, y.voidCall)(dollars)
	}
	y.agree(3)
	y.checkWholeCredit()
}

// mayCrash reports whether a crash keeps the ledger exact. A strict monthly limit has the
// durability reserve, and loses up to 1 % in a crash.
func (y *year) mayCrash() bool { return !y.hasStrictMonth }

// reserveOnce asks one node for a reservation with an idempotency key, and lets no peer hear of it.
func (y *year) reserveOnce(m *machine, once api.Once, dollars int64) (call reservation, isGranted bool) {
	once.Held = func(d *api.HoldDecision) []byte { return []byte(d.ID) }
	q := hold.Request{Request: requestFor("image", dollars), TTL: 2 * time.Minute, OnExpiry: y.onExpiry}
	d, err := y.services[m].OpenHold(context.Background(), &q, &once)
	y.Must(err)
	y.Flush(m)
	y.Logf("%v: %v reserves %d with the key %s: %v", y.now(), m, dollars, once.Key, d.Allowed)
	return reservation{d.ID, dollars}, d.Allowed
}

// loseAnswer lets a node store a reservation whose answer never arrives. The caller repeats its
// request at another node. Only the call may cost something, whenever the nodes hear of each other.
func (y *year) loseAnswer(dollars int64) {
	at := y.anyNode()
	first, next := y.Machines[at], y.Machines[(at+1)%len(y.Machines)]
	once := api.Once{Tenant: tenant, Key: y.newID(), ForRetries: !y.OneIn(4)}
	if _, isGranted := y.reserveOnce(first, once, dollars); !isGranted {
		return
	}
	y.credit.reserved += dollars
	y.Now += stepMS
	call, isGranted := y.reserveOnce(next, once, dollars)
	if !isGranted { // That node lacks the rights. It soon knows the key, and repeats the answer.
		y.agree(2)
		answer, err := y.services[next].BeginOnce(context.Background(), new(once))
		y.Must(err)
		call.id = string(answer)
	}
	y.Seen["lost answer"]++
	crashes := y.mayCrash() && y.OneIn(2)
	if crashes {
		y.Crash(first)
	}
	if y.OneIn(2) { // The nodes compare the two reservations while the call runs.
		if crashes {
			y.restart(first)
			crashes = false
		}
		y.agree(2)
		y.renewCall(call)
	}
	if y.OneIn(4) {
		y.Must(second(y.services[next].CancelHold(context.Background(), tenant, call.id)))
		y.credit.reserved -= dollars
	} else {
		y.settleCall(next, call)
	}
	if crashes {
		y.agree(2)
		// Only the key shows that an estimate belongs to a call that was paid, and the nodes keep it for a day.
		switch {
		case y.onExpiry == "":
			y.prolongOutage(3 * day)
		case !once.ForRetries:
			y.prolongOutage(20 * time.Hour)
		}
		y.restart(first)
	}
	y.agree(2)
}

// prolongOutage keeps a node down beyond the time in which a reservation can be settled.
func (y *year) prolongOutage(longest time.Duration) {
	if y.hasOutages {
		y.Seen["long outage"]++
		y.wait(pick(y.world, 20*time.Minute, longest))
		y.collect()
		y.renew()
	}
}

// loseNodeWithReservation lets a node crash with a reservation of which no other node has heard.
func (y *year) loseNodeWithReservation() {
	if !y.running().hasCredit || y.creditLeft() <= 0 || !y.mayCrash() || y.onExpiry != "" {
		return
	}
	m := y.Machines[y.anyNode()]
	y.reserveOnce(m, api.Once{Tenant: tenant, Key: y.newID()}, 1)
	y.Crash(m)
	y.prolongOutage(3 * day)
	y.restart(m)
	y.checkWholeCredit()
}

// payAfterDeletion deletes the customer at one node, while another one that is cut off confirms a payment.
// It ends the year, because the ledger knows no deletions.
func (y *year) payAfterDeletion() {
	if !y.running().hasCredit {
		return
	}
	y.Seen["payment after a deletion"]++
	y.Must(y.node(0).DeleteAgent(context.Background(), tenant, payer))
	y.Now += 2000
	payment := wire.TopUpRequest{ID: y.newID(), Owner: payer, Name: "credit", Amount: "20"}
	y.Must(second(y.node(1).Admin.TopUp(context.Background(), tenant, "", payment)))
	y.agree(3)
	y.Must(second(y.node(y.anyNode()).Admin.TopUp(context.Background(), tenant, "", payment)))
	y.agree(1)
	for at := range y.Machines {
		b, err := y.node(at).Admin.Balance(context.Background(), &api.BalanceQuery{Tenant: tenant, Owner: payer, Limit: 5})
		y.Must(err)
		if b.ToppedUp != "20" || b.Used != "0" {
			y.fail("paid", "after a deletion and a payment of 20, the balance is %s", text(b))
		}
	}
}

// renewCall lets a call run for longer than the first lifetime of its reservation, at times.
func (y *year) renewCall(call reservation) {
	if y.OneIn(2) {
		return
	}
	y.Seen["renewal after a lost answer"]++
	s := hold.Settlement{Tenant: tenant, AsHeld: true, TTL: 10 * time.Minute}
	y.Must(second(y.node(y.anyNode()).SettleHold(context.Background(), call.id, &s, false)))
	y.agree(1)
	y.wait(3 * time.Minute)
	y.checkBudgets()
}

// outliveReservation lets a reservation expire. Its caller has crashed, or settles it late.
func (y *year) outliveReservation(dollars int64) {
	onExpiry := pick(y.world, ratelimit.ExpiryEstimate, "")
	call := y.reserveWith(hold.Request{TTL: time.Minute, OnExpiry: onExpiry}, dollars)
	y.agree(1)
	y.credit.reserved -= dollars
	if onExpiry == ratelimit.ExpiryEstimate {
		y.credit.expired[call.id] = dollars
	}
	y.Seen["expiry"]++
	if m := y.Machines[y.anyNode()]; y.mayCrash() && y.OneIn(3) {
		y.Crash(m)
		y.wait(pick(y.world, 2*time.Minute, 15*time.Minute))
		y.prolongOutage(3 * day)
		y.restart(m)
	}
	y.wait(pick(y.world, 2*time.Minute, 15*time.Minute))
	y.collect()
	if y.OneIn(4) {
		y.restartAll()
	}
	y.agree(2)
	y.checkBudgets()
	if y.OneIn(3) {
		y.returnExpired()
	}
	if y.OneIn(2) {
		y.Seen["late settlement"]++
		delete(y.credit.expired, call.id)
		y.credit.reserved += dollars
		y.settleCall(y.Machines[y.anyNode()], call)
	}
}

// collect lets the nodes forget the reservations that have ended long enough ago.
func (y *year) collect() {
	for _, m := range y.Running() {
		y.Must(second(m.Collect(y.Instant(m), 0)))
	}
}

// returnExpired lets an operator return what an expired reservation has cost.
// It may be an old one. A second operator repeats that at another node, at the same moment.
func (y *year) returnExpired() {
	if len(y.credit.expired) == 0 {
		return
	}
	y.Seen["returned reservation"]++
	id := pick(y.world, slices.Sorted(maps.Keys(y.credit.expired))...)
	for range 1 + y.Rand.IntN(2) {
		at := y.anyNode()
		y.Logf("%v: node %d returns %d", y.now(), at, y.credit.expired[id])
		y.Must(second(y.node(at).Admin.ReturnExpired(context.Background(), tenant, wire.ReturnRequest{Agent: payer, Reservation: id})))
	}
	delete(y.credit.expired, id)
	y.agree(3)
}

// refund gives tokens back, perhaps after a new division and beside a running call. It returns at most what
// settled calls have cost, because a reservation still returns its own amount.
func (y *year) refund() {
	c := &y.credit
	if !y.running().hasCredit || c.used == 0 || y.creditUnit != ratelimit.Tokens {
		return
	}
	var calls []reservation
	if dollars := y.creditLeft() / 4; dollars > 0 && y.OneIn(2) {
		calls = append(calls, y.reserve(dollars))
		y.agree(1)
	}
	if y.OneIn(2) {
		calls = y.redivide(calls)
	}
	y.Seen["refund"]++
	at, dollars := y.anyNode(), 1+y.Rand.Int64N(2*c.used)
	y.Logf("%v: node %d refunds %d of %d", y.now(), at, dollars, c.used)
	q := ratelimit.Request{Tenant: tenant, Agent: payer, ModelName: "image", Tokens: dollars * ratelimit.Token}
	y.Must(second(y.node(at).Refund(context.Background(), &q, nil)))
	if dollars > c.used {
		y.Seen["refund beyond the settled calls"]++
		dollars = c.used
	}
	c.used -= dollars
	c.refunded += dollars
	y.agree(3)
	for _, call := range calls {
		y.endCall(call)
	}
	y.agree(3)
	y.checkWholeCredit()
}

// voidCall bills a call by mistake, and voids it. A node may be down meanwhile.
func (y *year) voidCall(dollars int64) {
	call := y.reserve(dollars)
	y.agree(1)
	used := y.settleCall(y.Machines[y.anyNode()], call)
	y.agree(2)
	if used == 0 {
		return
	}
	var down *machine
	if y.mayCrash() && y.OneIn(2) {
		down = y.Machines[y.anyNode()]
		y.Seen["void while a node is down"]++
		y.Crash(down)
		y.agree(2)
	}
	m := pick(y.world, y.Running()...)
	y.Logf("%v: %v voids %d", y.now(), m, used)
	y.Must(second(y.services[m].Statements.CorrectUsage(context.Background(), tenant, api.UsageCorrection{EventID: call.id, Reason: "mistake"})))
	y.credit.used -= used
	y.sales = y.sales[:len(y.sales)-1]
	y.agree(2)
	if down == nil {
		return
	}
	if y.OneIn(3) {
		y.Crash(m)
		y.restart(m)
	}
	y.restart(down)
}

// editPlan changes the starting credit of a plan. The customers of that plan get the new amount,
// whatever they have spent. If that takes credit which the customer has bought, the node must ask
// for a confirmation.
func (y *year) editPlan() {
	o := y.plans[pick(y.world, freePlan, "pro", "max")]
	if !o.hasCredit {
		return
	}
	y.Seen["edited plan"]++
	o.welcome = pick[int64](y.world, 0, 5, 8, 100)
	p := y.policies[o.name]
	p.Limits[1].Capacity = ratelimit.WholeQuantity(o.welcome)
	y.plans[o.name] = o
	boughtLeft := func() int64 { return max(min(y.creditLeft(), y.credit.bought), 0) }
	before := boughtLeft()
	if m := y.running(); m.name == o.name {
		m.welcome = o.welcome
	}
	change, operator := wire.Change{Put: []wire.Policy{p}}, y.node(y.anyNode()).Admin
	y.Logf("%v: change %s", y.now(), text(change))
	_, err := operator.Change(context.Background(), api.ChangeCall{Tenant: tenant}, change)
	switch {
	case errors.Is(err, api.ErrTakesCredit):
		y.Seen["edit that takes bought credit"]++
		_, err = operator.Change(api.WithCreditTaken(context.Background()), api.ChangeCall{Tenant: tenant}, change)
	case boughtLeft() < before:
		y.fail("paid", "at %v, an edit has lowered the bought credit from %d to %d without a confirmation", y.now(), before, boughtLeft())
	}
	y.Must(err)
	y.agree(1)
}
