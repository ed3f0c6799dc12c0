package admin

import (
	"cmp"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// changePlan delivers a webhook of the payment provider. A pack that the customer has bought with
// the plan may arrive before it or after it.
func (y *year) changePlan() {
	a, paidOn := y.drawWebhook()
	if y.OneIn(4) {
		y.buyPack()
	}
	had := y.running().offer
	y.subscribe(y.anyNode(), a)

	next := y.plans[cmp.Or(a.Policy, freePlan)]
	if a.KeepLimits && a.Policy == y.assigned.Policy && a.Limits == nil && y.assigned.Limits != nil {
		y.Seen["own amount kept"]++
		a.Limits = y.assigned.Limits
	}
	for _, amount := range a.Limits {
		next.allowance = ratelimit.Tokens.Amount(amount) / ratelimit.Token
	}
	y.followBillingDay(a, paidOn, next)
	y.running().offer = next
	y.changeCredit(had, next)
	if y.OneIn(4) {
		y.buyPack()
	}
}

// drawWebhook returns an assignment, and the day of its payment if it states one. That day may be
// long past, because webhooks arrive late and in any order.
func (y *year) drawWebhook() (a wire.Assignment, paidOn time.Time) {
	a.Policy = pick(y.world, "", "pro", "max")
	if a.Policy == "" {
		return a, paidOn
	}
	today, day := y.now().In(y.zone), y.assigned.MonthStart
	a.MonthStart = pick(y.world, day, day, y.running().start.Day(), today.Day(), today.AddDate(0, 0, -1).Day(), y.Rand.IntN(32))
	if y.OneIn(3) {
		daysLate := y.Rand.IntN(pick(y.world, 2, 6, 45))
		paidOn = time.Date(today.Year(), today.Month(), today.Day()-daysLate, 0, 0, 0, 0, y.zone)
		for paidOn.Before(y.opened) { // Nobody has paid for a plan before it existed.
			paidOn = paidOn.AddDate(0, 0, 1)
		}
		a.PeriodStart = paidOn.Format(time.DateOnly)
		a.MonthStart = pick(y.world, paidOn.Day(), paidOn.Day(), cmp.Or(day, 1))
	}
	if y.OneIn(3) {
		a.Limits = map[string]ratelimit.Quantity{y.monthlyLimit(a.Policy): ratelimit.WholeQuantity(500 + y.Rand.Int64N(2000))}
	}
	a.KeepLimits = y.OneIn(2)
	return a, paidOn
}

// followBillingDay makes a the assignment of the ledger, and moves the end of the running month.
func (y *year) followBillingDay(a wire.Assignment, paidOn time.Time, next offer) {
	m, isReturn := y.running(), y.hasLeft && a.Policy != ""
	isNewDay := a.MonthStart != 0 && a.MonthStart != y.assigned.MonthStart
	if a.Policy == "" && y.assigned.Policy != "" {
		y.hasLeft = true
		m.isCancelled = true
	}
	y.hasLeft = y.hasLeft && !isReturn
	y.assigned = a
	switch {
	case paidOn.After(m.start):
		y.Seen["late webhook"]++
		m.end = paidOn
		for !y.now().Before(y.renewalAfter(m.end)) { // No month lies wholly before the webhook.
			m.end = y.renewalAfter(m.end)
		}
	case !paidOn.IsZero():
		y.Seen["stale webhook"]++
	case isNewDay:
		y.Seen["new billing day"]++
		end := y.renewalAfter(y.now().In(y.zone).AddDate(0, 0, -2))
		if !end.After(m.start) {
			end = y.renewalAfter(m.start)
		}
		if !isReturn || end.Before(m.end) {
			m.end = end
		}
	}
	y.renew()
	if !isReturn {
		return
	}
	y.Seen["return"]++
	if m.isCancelled && m != y.running() { // The customer has paid for a part of that month.
		m.beforePacks = &offer{allowance: max(m.allowance, next.allowance), rollover: max(m.rollover, next.rollover)}
	}
	m.isCancelled = false
}
