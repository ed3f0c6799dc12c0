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
	"github.com/openclaw/clawd/test/sim/rig"
)

// A customer subscribes, upgrades, cancels and buys packs and credit for a year. It can spend exactly
// what a plain ledger says, and the bills of its periods have each call once.
func TestNoScheduleDeniesWhatACustomerHasPaidFor(t *testing.T) {
	seen := Seen{}
	isComplete := eachSeed(t, 12, func(seed uint64, story io.Writer) {
		y := newYear(openShop(seed, seen, story))
		y.hasMishaps, y.hasOutages = true, true
		y.onExpiry = pick(y.world, "", "", ratelimit.ExpiryEstimate)
		y.creditUnit = pick(y.world, ratelimit.Money, ratelimit.Money, ratelimit.Tokens)
		y.run()
		y.payAfterDeletion()
	})
	t.Log(seen)
	for _, event := range []string{
		"new billing day", "rollover", "late usage", "rolling restart", "all credit spent", "all allowance spent", "crash", "new division",
		"late webhook", "stale webhook", "return", "pack that outlasts its period", "starting credit kept", "credit kept by 0.9.0",
		"own amount kept", "lost answer", "expiry", "late settlement", "returned reservation",
		"void while a node is down", "edited plan", "long outage", "payment after a deletion", "refund", "refund beyond the settled calls",
	} {
		if isComplete && seen[event] == 0 {
			t.Errorf("never seen: %s", event)
		}
	}
}

func TestYearsThatHaveFoundAFault(t *testing.T) {
	for seed, story := range map[uint64]string{
		820311: "a call runs while its credit becomes strict again, on a node that a lower starting credit has left in debt",
		900323: "the nodes read different sums in a new division of credit that is not strict, restart, and make it strict again",
		900433: "late usage belongs to the earlier of two shortened periods",
	} {
		var err error
		func() {
			defer rig.Catch(seed, &err)
			newYear(openShop(seed, Seen{}, nil)).run()
		}()
		if err != nil {
			t.Errorf("%s: %v", story, err)
		}
	}
}

func TestYearsWithMishapsThatHaveFoundAFault(t *testing.T) {
	for seed, story := range map[uint64]string{
		181:   "two nodes return the same expired reservation, and one of them undoes its return",
		40715: "an edit lowers a balance below what a new division has counted, and the customer leaves the plan and returns",
		40924: "a node restarts while it owes a void, and the credit then stops being strict for a while",
	} {
		var err error
		func() {
			defer rig.Catch(seed, &err)
			y := newYear(openShop(seed, Seen{}, nil))
			y.hasMishaps, y.onExpiry = true, ratelimit.ExpiryEstimate
			y.run()
		}()
		if err != nil {
			t.Errorf("%s: %v", story, err)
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
	packs      int64     // bought in this month
	packsEnd   time.Time // the latest end that was promised for one of them
	// isCancelled is set if the customer has been unassigned in this month.
	isCancelled bool
	// beforePacks has the terms that count as spent before the packs, if they differ from offer.
	beforePacks *offer
}

// sale is a billed call.
type sale struct {
	at      time.Time
	dollars int64
}

// year is a shop beside the ledger of its customer.
type year struct {
	*shop
	zone   *time.Location
	opened time.Time // when the plans were stored
	plans  map[string]offer
	// policies has the plans as they were stored.
	policies map[string]wire.Policy
	// hasMishaps adds the steps of mishaps_test.go. They would change the story of an earlier seed.
	hasMishaps bool
	// hasOutages keeps crashed nodes down for days, and adds refunds, which would do the same.
	hasOutages bool
	// onExpiry is stated by the reservations whose answers are lost.
	onExpiry string
	// creditUnit is money or tokens. The ledger is the same, because a token costs a dollar.
	creditUnit ratelimit.Unit
	// mixesModes is set if a budget may be strict under only some plans.
	mixesModes bool

	// hasStrictMonth and hasStrictCredit are set if some plan has such a limit.
	hasStrictMonth, hasStrictCredit bool

	assigned wire.Assignment // with the own amounts that apply
	hasLeft  bool            // the last change was an unassignment
	months   []*month
	credit   credit
	sales    []sale
}

func newYear(s *shop) *year {
	y := &year{shop: s, creditUnit: ratelimit.Money, plans: make(map[string]offer), policies: make(map[string]wire.Policy)}
	y.credit.topUps, y.credit.expired = make(map[string]int64), make(map[string]int64)
	return y
}

func (y *year) run() {
	var err error
	y.zone, err = time.LoadLocation(pick(y.world, "UTC", "Asia/Tokyo", "America/Denver"))
	y.Must(err)
	y.wait(time.Duration(y.Rand.IntN(60)) * day)
	y.mixesModes = y.OneIn(4)
	y.putPlans()
	now := y.now().In(y.zone)
	y.opened = now
	start := time.Date(now.Year(), now.Month(), 1, 0, 0, 0, 0, y.zone)
	y.months = []*month{{offer: y.plans[freePlan], start: start, end: y.renewalAfter(start)}}
	y.Must(y.node(0).Statements.SetUsageClosing(context.Background(), tenant, wire.UsageClosing{Days: 3}))
	y.wait(2 * day) // A period that ends before its plan exists would carry nothing over.
	steps := []func(){y.changePlan, y.changePlan, y.chat, y.chat, y.draw, y.buy, y.buyPack, y.reportLate, y.disturbCalls}
	if y.hasMishaps {
		steps = append(steps, y.mishap, y.mishap, y.editPlan)
	}
	if y.hasOutages {
		steps = append(steps, y.loseNodeWithReservation, y.refund)
	}
	for end := now.AddDate(1, 0, 0); y.now().Before(end); {
		// Each step begins early in an hour, so that no period ends during it.
		hours := time.Duration(1+y.Rand.IntN(pick(y.world, 2, 48, 600))) * time.Hour
		y.wait(y.now().Truncate(time.Hour).Add(hours + time.Minute).Sub(y.now()))
		y.renew()
		pick(y.world, steps...)()
		if y.OneIn(30) {
			y.restartAll()
		}
		y.checkBudgets()
	}
	y.checkBills()
}

func (y *year) putPlans() {
	w := y.world
	monthMode, creditMode := pick(w, "", ratelimit.ModeStrict), pick(w, "", ratelimit.ModeStrict, ratelimit.ModeStrict)
	for i, name := range []string{freePlan, "pro", "max"} {
		o := offer{name: name, allowance: []int64{100, 1000, 10_000}[i], hasCredit: !y.OneIn(3)}
		if y.mixesModes {
			monthMode, creditMode = pick(w, "", ratelimit.ModeStrict), pick(w, "", ratelimit.ModeStrict)
		}
		y.hasStrictMonth = y.hasStrictMonth || monthMode != ""
		y.hasStrictCredit = y.hasStrictCredit || o.hasCredit && creditMode != ""
		o.rollover = o.allowance * pick[int64](w, 0, 0, 1, 2, 6) / 2
		p := ratelimit.Policy{Name: name, Limits: []ratelimit.LimitSpec{{
			Name: pick(w, "monthly", name), Capacity: ratelimit.WholeQuantity(o.allowance), Models: []string{"chat"},
			Terms: ratelimit.Terms{
				Window:   &ratelimit.Window{Unit: ratelimit.Monthly, Zone: y.zone.String()},
				Rollover: ratelimit.WholeQuantity(o.rollover), Mode: monthMode,
			},
		}}}
		if o.hasCredit {
			o.welcome = pick[int64](w, 0, 5, 8, 100)
			p.Limits = append(p.Limits, ratelimit.LimitSpec{
				Name: "credit", Unit: y.creditUnit, Capacity: ratelimit.WholeQuantity(o.welcome), Prepaid: true,
				Models: []string{"image"}, Terms: ratelimit.Terms{Mode: creditMode},
			})
		}
		if name == freePlan {
			p.Match = "customer:*"
		}
		y.plans[name], y.policies[name] = o, p
		y.edit(y.anyNode(), wire.Change{Put: []wire.Policy{p}})
	}
}

func (y *year) running() *month { return y.months[len(y.months)-1] }

// renewalAfter walks the calendar to the first billing day after the day of t.
func (y *year) renewalAfter(t time.Time) time.Time {
	for t = t.In(y.zone); ; {
		t = time.Date(t.Year(), t.Month(), t.Day()+1, 0, 0, 0, 0, y.zone)
		endsShortMonth := t.Day() < y.assigned.MonthStart && t.AddDate(0, 0, 1).Day() == 1
		if t.Day() == cmp.Or(y.assigned.MonthStart, 1) || endsShortMonth {
			return t
		}
	}
}

func (y *year) renew() {
	for m := y.running(); !y.now().Before(m.end); m = y.running() {
		y.months = append(y.months, &month{offer: m.offer, start: m.end, end: y.renewalAfter(m.end)})
	}
}

// carriedInto returns what the earlier months leave to the i-th one under some terms.
func (y *year) carriedInto(i int, present offer) (carried int64) {
	for _, m := range y.months[max(i-3, 0):i] {
		unused := min(m.allowance, present.allowance) + carried - m.used
		carried = max(min(unused, m.rollover, present.rollover), 0)
	}
	return carried
}

// earlierPacks returns the unspent part of the packs that were promised beyond their months.
func (y *year) earlierPacks() (rest int64) {
	var restEnd time.Time
	for i, m := range y.months[:len(y.months)-1] {
		terms := *cmp.Or(m.beforePacks, &m.offer)
		beyondAllowance := max(m.used-terms.allowance-y.carriedInto(i, terms), 0)
		var lasting int64
		if restEnd.After(m.end) {
			lasting += rest
		}
		if m.packsEnd.After(m.end) {
			lasting += m.packs
		}
		rest = max(min(rest+m.packs-beyondAllowance, lasting), 0)
		if m.packsEnd.After(restEnd) {
			restEnd = m.packsEnd
		}
	}
	return rest
}

func (y *year) allowanceLeft() int64 {
	present := y.running()
	carried, packs := y.carriedInto(len(y.months)-1, present.offer), y.earlierPacks()
	if carried > 0 {
		y.Seen["rollover"]++
	}
	if packs > 0 {
		y.Seen["pack that outlasts its period"]++
	}
	return present.allowance + carried + packs + present.packs - present.used
}

func (y *year) chat() { y.running().used += y.spend("chat", "allowance", y.allowanceLeft()) }

// buyPack tops up the running month.
func (y *year) buyPack() {
	m, amount := y.running(), 1+y.Rand.Int64N(2000)
	y.Must(y.topUp(y.anyNode(), payer, y.monthlyLimit(m.name), amount))
	m.packs += amount
	if m.end.After(m.packsEnd) {
		m.packsEnd = m.end
	}
}

func (y *year) monthlyLimit(plan string) string {
	p, _ := shown(y.Machines[0], plan)
	return p.Limits[0].Name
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
		d := y.mayCall(at, model, amount)
		if d.Cause != ratelimit.CauseRights {
			return d.Allowed
		}
		y.Seen["call that waits for rights"]++
		y.wait(35 * time.Second)
	}
	return false
}

func requestFor(model string, amount int64) ratelimit.Request {
	return ratelimit.Request{Tenant: tenant, Agent: payer, ModelName: model, Tokens: amount * ratelimit.Token, Money: amount * int64(rating.Unit)}
}

// mayCall asks a node once.
func (y *year) mayCall(at int, model string, amount int64) ratelimit.Decision {
	q := requestFor(model, amount)
	d, err := y.node(at).Consume(context.Background(), &q, nil)
	if !errors.Is(err, api.ErrInvalid) {
		y.Must(err)
	}
	return d
}

func (y *year) checkBudgets() {
	m := y.running()
	want := map[string]string{"month": fmt.Sprint(y.allowanceLeft(), " from ", m.start.UTC(), " to ", m.end.UTC())}
	if m.hasCredit {
		want["credit"] = fmt.Sprint(y.creditLeft())
	}
	got := make(map[string]string)
	for _, b := range y.budgets(y.anyNode(), payer) {
		if b.Period == wire.PeriodNone {
			got["credit"] = b.Left
		} else {
			got["month"] = fmt.Sprint(b.Left, " from ", time.UnixMilli(int64(b.PeriodStart)).UTC(), " to ", time.UnixMilli(int64(b.PeriodEnd)).UTC())
		}
	}
	if text(got) != text(want) {
		y.fail("ledger", "at %v, the customer has %v, and the ledger has %v", y.now(), got, want)
	}
	if m.hasCredit {
		y.checkBalance()
	}
}

func (y *year) checkBills() {
	if y.hasMishaps {
		y.checkBilledCredit()
	}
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
