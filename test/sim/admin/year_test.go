package admin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/literal"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// A customer subscribes, upgrades, cancels and buys credit for a year. It can spend exactly what a
// plain ledger says, and the bills of its periods have each call once.
func TestNoScheduleDeniesWhatACustomerHasPaidFor(t *testing.T) {
	seen := Seen{}
	isComplete := eachSeed(t, 25, func(seed uint64, story io.Writer) {
		y := &year{shop: openShop(seed, seen, story), plans: make(map[string]offer)}
		y.run()
	})
	t.Log(seen)
	for _, event := range []string{"new billing day", "rollover", "late usage", "rolling restart", "all credit spent", "all allowance spent"} {
		if isComplete && seen[event] == 0 {
			t.Errorf("never seen: %s", event)
		}
	}
}

// offer is a plan: tokens for the model "chat" in each month, and credit for the model "image".
type offer struct {
	name                string
	allowance, rollover int64
	hasCredit           bool
	welcome             int64
}

// month is a period of the ledger, with the terms at its end.
type month struct {
	offer
	start, end time.Time
	used       int64
}

// sale is a billed call.
type sale struct {
	at      time.Time
	dollars int64
}

// year is a shop beside the ledger of its customer.
type year struct {
	*shop
	zone  *time.Location
	plans map[string]offer
	// mixesModes is set if a budget may be strict under only some plans.
	mixesModes bool

	billingDay     int
	months         []*month
	welcome, saved int64 // of credit: the starting amount, and the purchases less the spending
	sales          []sale
}

func (y *year) run() {
	var err error
	y.zone, err = time.LoadLocation(pick(y.world, "UTC", "Asia/Tokyo", "America/Denver"))
	y.Must(err)
	y.wait(time.Duration(y.Rand.IntN(60)) * day)
	y.mixesModes = y.OneIn(4)
	y.putPlans()
	now := y.now().In(y.zone)
	start := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, y.zone)
	y.months = []*month{{offer: y.plans[freePlan], start: start, end: y.renewalAfter(start)}}
	y.welcome = y.plans[freePlan].welcome
	y.Must(y.node(0).Statements.SetUsageClosing(context.Background(), tenant, wire.UsageClosing{Days: 3}))
	y.wait(2 * day) // A period that ends before its plan exists would carry nothing over.
	for end := now.AddDate(1, 0, 0); y.now().Before(end); {
		// Each step begins early in an hour, so that no period ends during it.
		hours := time.Duration(1+y.Rand.IntN(pick(y.world, 2, 48, 600))) * time.Hour
		y.wait(y.now().Truncate(time.Hour).Add(hours + time.Minute).Sub(y.now()))
		y.renew()
		pick(y.world, y.changePlan, y.changePlan, y.chat, y.chat, y.draw, y.buy, y.reportLate)()
		if y.OneIn(30) {
			y.restartAll()
		}
		y.checkBudgets()
	}
	y.checkBills()
}

func (y *year) putPlans() {
	w := y.world
	monthMode, creditMode := pick(w, "", ratelimit.ModeStrict), pick(w, "", ratelimit.ModeStrict)
	for i, name := range []string{freePlan, "pro", "max"} {
		o := offer{name: name, allowance: []int64{100, 1000, 10_000}[i], hasCredit: !y.OneIn(3)}
		if y.mixesModes {
			monthMode, creditMode = pick(w, "", ratelimit.ModeStrict), pick(w, "", ratelimit.ModeStrict)
		}
		o.rollover = o.allowance * pick[int64](w, 0, 0, 1, 2, 6) / 2
		p := ratelimit.Policy{Name: name, Limits: []ratelimit.LimitSpec{{
			Name: pick(w, "monthly", name), Capacity: ratelimit.WholeQuantity(o.allowance), Models: []string{"chat"},
			Terms: ratelimit.Terms{
				Window:   &ratelimit.Window{Unit: ratelimit.Monthly, Zone: y.zone.String()},
				Rollover: ratelimit.WholeQuantity(o.rollover), Mode: monthMode,
			},
		}}}
		if o.hasCredit {
			o.welcome = pick[int64](w, 0, 5, 8)
			p.Limits = append(p.Limits, ratelimit.LimitSpec{
				Name: "credit", Unit: ratelimit.Money, Capacity: ratelimit.WholeQuantity(o.welcome), Prepaid: true,
				Models: []string{"image"}, Terms: ratelimit.Terms{Mode: creditMode},
			})
		}
		if name == freePlan {
			p.Match = "customer:*"
		}
		y.plans[name] = o
		y.edit(y.anyNode(), wire.Change{Put: []wire.Policy{p}})
	}
}

func (y *year) anyNode() int { return y.Rand.IntN(len(y.Machines)) }

func (y *year) running() *month { return y.months[len(y.months)-1] }

// renewalAfter walks the calendar to the first billing day after the day of t.
func (y *year) renewalAfter(t time.Time) time.Time {
	for t = t.In(y.zone); ; {
		t = time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, y.zone)
		endsShortMonth := t.Day() < y.billingDay && t.AddDate(0, 0, 1).Day() == 1
		if t.Day() == cmp.Or(y.billingDay, 1) || endsShortMonth {
			return t
		}
	}
}

func (y *year) renew() {
	for m := y.running(); !y.now().Before(m.end); m = y.running() {
		y.months = append(y.months, &month{offer: m.offer, start: m.end, end: y.renewalAfter(m.end)})
	}
}

func (y *year) changePlan() {
	today := y.now().In(y.zone)
	a := wire.Assignment{Policy: pick(y.world, "", "pro", "max")}
	next := y.plans[cmp.Or(a.Policy, freePlan)]
	if a.Policy != "" {
		returning := y.running().start.Day()
		a.MonthStart = pick(y.world, y.billingDay, y.billingDay, returning, today.Day(), today.AddDate(0, 0, -1).Day(), y.Rand.IntN(32))
	}
	if a.Policy != "" && y.OneIn(4) {
		next.allowance = 500 + y.Rand.Int64N(2000)
		p, _ := shown(y.Machines[0], a.Policy)
		a.Limits = map[string]ratelimit.Quantity{p.Limits[0].Name: ratelimit.WholeQuantity(next.allowance)}
	}
	y.subscribe(y.anyNode(), a)

	isNewDay := a.MonthStart != 0 && a.MonthStart != y.billingDay
	y.billingDay = a.MonthStart
	if m := y.running(); isNewDay {
		y.Seen["new billing day"]++
		m.end = y.renewalAfter(time.Date(today.Year(), today.Month(), today.Day()-2, 0, 0, 0, 0, y.zone))
		if !m.end.After(m.start) {
			m.end = y.renewalAfter(m.start)
		}
		y.renew()
	}
	y.running().offer = next
	y.welcome = max(y.welcome, next.welcome)
}

func (y *year) allowanceLeft() int64 {
	present, last := y.running(), len(y.months)-1
	var carried int64
	for _, m := range y.months[max(last-3, 0):last] {
		unused := min(m.allowance, present.allowance) + carried - m.used
		carried = max(min(unused, m.rollover, present.rollover), 0)
	}
	if carried > 0 {
		y.Seen["rollover"]++
	}
	return present.allowance + carried - present.used
}

func (y *year) chat() { y.running().used += y.spend("chat", "allowance", y.allowanceLeft()) }

func (y *year) draw() {
	if y.running().hasCredit {
		y.saved -= y.spend("image", "credit", y.welcome+y.saved)
	}
}

func (y *year) buy() {
	if amount := 1 + y.Rand.Int64N(50); y.running().hasCredit {
		y.Must(y.topUp(y.anyNode(), payer, "credit", amount))
		y.saved += amount
	}
}

// reportLate bills a call of more than a day ago, which may belong to the period before.
func (y *year) reportLate() {
	at := y.now().Add(-30 * time.Hour)
	for _, m := range y.months[1:] {
		if !at.Before(m.start) && at.Before(m.end) {
			y.Seen["late usage"]++
			y.record(y.anyNode(), 7, rating.Event{Model: "chat", Consume: true, OccurredAt: rating.UnixMS(at.UnixMilli())})
			y.sales = append(y.sales, sale{at, 7})
			m.used += 7
		}
	}
}

// spend uses a part of a balance, or all of it.
func (y *year) spend(model, balance string, left int64) (spent int64) {
	usable := left
	if y.mixesModes { // Each node rounds its rights down when a budget becomes strict again.
		usable--
	}
	if usable > 0 {
		spent = pick(y.world, usable, 1+y.Rand.Int64N(usable), 1+usable/10)
		if !y.isServed(model, spent, 6) {
			y.fail("paid", "at %v, the customer is denied %d of its %s of %d", y.now(), spent, balance, left)
		}
		y.sales = append(y.sales, sale{y.now(), spent})
		y.record(y.anyNode(), spent, rating.Event{Model: model})
	}
	if spent >= left {
		y.Seen["all "+balance+" spent"]++
		if y.isServed(model, 1, 1) {
			y.fail("once", "at %v, the customer gets more than its %s of %d", y.now(), balance, left)
		}
	}
	return spent
}

// isServed makes a call, and repeats it while the rights to a strict budget are on their way.
func (y *year) isServed(model string, amount int64, attempts int) bool {
	at := y.anyNode()
	for range attempts {
		q := ratelimit.Request{Tenant: tenant, Agent: payer, ModelName: model, Tokens: amount * ratelimit.Token, Money: amount * int64(rating.Unit)}
		d, err := y.node(at).Consume(context.Background(), &q, nil)
		if !errors.Is(err, api.ErrInvalid) {
			y.Must(err)
		}
		if d.Cause != ratelimit.CauseRights {
			return d.Allowed
		}
		y.Seen["call that waits for rights"]++
		y.wait(35 * time.Second)
	}
	return false
}

func (y *year) checkBudgets() {
	m := y.running()
	want := map[ratelimit.Unit]string{ratelimit.Tokens: fmt.Sprint(y.allowanceLeft(), " from ", m.start.UTC(), " to ", m.end.UTC())}
	if m.hasCredit {
		want[ratelimit.Money] = fmt.Sprint(y.welcome + y.saved)
	}
	got := make(map[ratelimit.Unit]string)
	for _, b := range y.budgets(y.anyNode(), payer) {
		got[b.Unit] = b.Left
		if b.Period != wire.PeriodNone {
			got[b.Unit] += fmt.Sprint(" from ", time.UnixMilli(int64(b.PeriodStart)).UTC(), " to ", time.UnixMilli(int64(b.PeriodEnd)).UTC())
		}
	}
	if text(got) != text(want) {
		y.fail("ledger", "at %v, the customer has %v, and the ledger has %v", y.now(), got, want)
	}
}

func (y *year) checkBills() {
	var missing int64
	for _, m := range y.months {
		from, to, err := literal.DaysOfPeriod(m.start, m.end, y.zone)
		y.Must(err)
		var want int64
		for _, s := range y.sales {
			if !s.at.Before(m.start) && s.at.Before(m.end) {
				want += s.dollars
			}
		}
		bill := y.statement(y.anyNode(), api.StatementQuery{From: from, To: to, Zone: y.zone})
		got := int64(bill.Total / rating.Unit)
		if got != want && !bill.Approximate {
			y.fail("bill", "the bill from %v to %v is $%d, and the ledger has $%d", m.start, m.end, got, want)
		}
		missing += want - got
	}
	if missing != 0 {
		y.fail("bill", "the bills of all periods lack $%d of the ledger", missing)
	}
}
