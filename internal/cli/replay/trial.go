package replay

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/cli/trace"
	"github.com/openclaw/clawd/ratelimit"
)

// Trial is what a set of policies would have done to recorded requests, on one node. The requests
// are as recorded: a client that would have waited after a denial is not simulated.
type Trial struct {
	From     time.Time    `json:"from"` // of the first interval, at or before the first request
	To       time.Time    `json:"to"`
	Relative bool         `json:"relative,omitempty"` // From is not known: all times count from 1970
	Requests int64        `json:"requests"`
	Admitted int64        `json:"admitted"`
	Denied   int64        `json:"denied"`
	Limits   []LimitTrial `json:"limits"`
	Agents   []AgentTrial `json:"agents"` // the most denied ones first
	// Intervals divide the time from From on for a chart.
	Interval  float64    `json:"interval_seconds"`
	Intervals []Interval `json:"intervals"`
	// Notes name the parts of the policies that were not tried.
	Notes []string `json:"notes,omitempty"`
}

// LimitTrial is the effect of one limit of a policy.
type LimitTrial struct {
	Limit string             `json:"limit"`
	Scope string             `json:"scope"`
	Unit  ratelimit.Unit     `json:"unit"`
	Size  ratelimit.Quantity `json:"capacity"`
	// Refill is the amount per second that returns; 0 for a budget.
	Refill float64 `json:"refill_per_second,omitempty"`
	// IsWindow reports a fixed or sliding window whose refill grows with its capacity.
	IsWindow bool `json:"is_window,omitempty"`
	// Needed is the smallest capacity with which the limit would have denied nothing.
	Needed ratelimit.Quantity `json:"needed_capacity"`
	// Denied counts the requests that did not fit, also if the limit only records or throttles.
	Denied int64 `json:"denied"`
	// Oversized counts the requests that cost more than the capacity: no waiting helps them.
	Oversized int64 `json:"oversized,omitempty"`
}

// AgentTrial is the effect on one agent.
type AgentTrial struct {
	Agent    string `json:"agent"`
	Policy   string `json:"policy"`
	Requests int64  `json:"requests"`
	Admitted int64  `json:"admitted"`
	Denied   int64  `json:"denied"`
	// Tokens is what the agent asked for.
	Tokens int64 `json:"tokens"`
	// FirstDenied is the time of the first denied request.
	FirstDenied time.Time `json:"first_denied,omitzero"`
	// WorstMinute is the minute with the most denied requests, and WorstDenied is their number.
	WorstMinute time.Time `json:"worst_minute,omitzero"`
	WorstDenied int64     `json:"worst_minute_denied,omitempty"`
	// Needed is the smallest capacity of the policy with which its bucket would have denied the
	// agent nothing; 0 if the policy has no capacity for each agent.
	Needed ratelimit.Quantity `json:"needed_capacity,omitempty"`
}

// Interval is the requests in a part of the time.
type Interval struct {
	Admitted int64 `json:"admitted"`
	Denied   int64 `json:"denied"`
}

// maxIntervals bounds the number of intervals.
const maxIntervals = 120

// PolicySet is the policies to try.
type PolicySet struct {
	Policies []ratelimit.Policy
	// Default is for agents that no policy matches.
	Default ratelimit.Policy
}

// Try applies policies to a recording. progress, if set, receives the completed fraction.
func Try(r *trace.Recording, set PolicySet, progress func(done float64)) (*Trial, error) {
	if len(r.Requests) == 0 {
		return nil, fmt.Errorf("%w: %s has no requests", ErrLoad, r.Name)
	}
	policies := slices.Clone(set.Policies)
	for i := range policies { // unused periods before the recording leave nothing
		policies[i].SetSince(&ratelimit.Policy{}, r.Start())
	}
	set.Default.SetSince(&ratelimit.Policy{}, r.Start())
	t := &trial{
		recording: r, table: ratelimit.NewTable(policies, set.Default),
		agents: make([]*tried, len(r.Agents)), gauges: make(map[gaugeKey]*gauge),
		chance: arrivals{chance: rand.New(rand.NewPCG(0, 1))},
		out:    &Trial{From: r.Start(), To: r.End(), Relative: r.Relative},
	}
	t.divide()
	if r.Totals {
		t.playTotals(progress)
	} else {
		for i := range r.Requests {
			if progress != nil && i&0xffff == 0 {
				progress(float64(i) / float64(len(r.Requests)))
			}
			t.request(&r.Requests[i], r.Requests[i].At)
		}
	}
	t.finish()
	return t.out, nil
}

// trial is the state of Try.
type trial struct {
	recording *trace.Recording
	table     *ratelimit.Table
	agents    []*tried
	gauges    map[gaugeKey]*gauge
	order     []*gauge // in which the gauges were made
	chance    arrivals
	step      int64
	out       *Trial
}

// tried is the state of one agent.
type tried struct {
	AgentTrial
	gauges       []*gauge
	own          *gauge // of the policy's capacity for each agent
	minute       int64
	deniedMinute int64 // in the current minute
}

// gaugeKey identifies a bucket: the agent is -1 for a group.
type gaugeKey struct {
	rule  *ratelimit.Rule
	agent int32
}

// divide chooses the length of the intervals.
func (t *trial) divide() {
	span := t.out.To.Sub(t.out.From)
	step := time.Second
	for _, longer := range []time.Duration{
		5 * time.Second, 10 * time.Second, 30 * time.Second, time.Minute, 5 * time.Minute, 10 * time.Minute, 30 * time.Minute,
		time.Hour, 3 * time.Hour, 6 * time.Hour, 12 * time.Hour, 24 * time.Hour,
	} {
		if span/step < maxIntervals {
			break
		}
		step = longer
	}
	for span/step >= maxIntervals {
		step *= 2
	}
	t.step = int64(step)
	t.out.Interval = step.Seconds()
	t.out.From = t.out.From.Truncate(step)
	t.out.Intervals = make([]Interval, t.out.To.Sub(t.out.From)/step+1)
}

// playTotals spreads the requests of each second over it, as Run does.
func (t *trial) playTotals(progress func(float64)) {
	all := t.recording.Requests
	latest := make([]*trace.Request, len(t.recording.Agents)) // of the current second
	var demands []Demand
	for i := 0; i < len(all); {
		if progress != nil && i&0xfff == 0 {
			progress(float64(i) / float64(len(all)))
		}
		at := all[i].At / second
		demands = demands[:0]
		for ; i < len(all) && all[i].At/second == at; i++ {
			if all[i].Count > 0 {
				latest[all[i].Agent] = &all[i]
				demands = append(demands, Demand{all[i].Agent, all[i].Count})
			}
		}
		order := t.chance.of(demands)
		for j, agent := range order {
			t.request(latest[agent], at*second+int64(j)*second/int64(len(order)))
		}
	}
}

func (t *trial) request(q *trace.Request, at int64) {
	a := t.agents[q.Agent]
	if a == nil {
		a = t.newAgent(q.Agent)
	}
	denied, wouldDeny := false, false
	for _, g := range a.gauges {
		g.look(at, q)
		denied = denied || g.denies()
		wouldDeny = wouldDeny || g.rule.Shadow && !g.fits
	}
	if !denied {
		for _, g := range a.gauges {
			if !wouldDeny || !g.rule.Simulated {
				g.take(at)
			}
		}
	}
	interval := &t.out.Intervals[(at-t.out.From.UnixNano())/t.step]
	a.Requests++
	a.Tokens += q.Tokens
	if !denied {
		a.Admitted++
		interval.Admitted++
		return
	}
	interval.Denied++
	a.deny(at)
}

func (a *tried) deny(at int64) {
	if a.Denied++; a.Denied == 1 {
		a.FirstDenied = time.Unix(0, at).UTC()
	}
	if minute := at / int64(time.Minute); minute != a.minute || a.deniedMinute == 0 {
		a.minute, a.deniedMinute = minute, 0
	}
	if a.deniedMinute++; a.deniedMinute > a.WorstDenied {
		a.WorstDenied = a.deniedMinute
		a.WorstMinute = time.Unix(a.minute*60, 0).UTC()
	}
}

func (t *trial) newAgent(i int32) *tried {
	name := t.recording.Agents[i]
	c, _ := t.table.Lookup(name)
	a := &tried{AgentTrial: AgentTrial{Agent: name, Policy: c.Policy.Name}}
	t.agents[i] = a
	if c.Policy.Pool != "" {
		t.note("the pool %q is not simulated: use --pool-capacity", c.Policy.Pool)
	}
	if c.Plan.Missing != "" {
		t.note("the limits of the parent %q are not tried: it is not among the policies", c.Plan.Missing)
	}
	for _, rule := range c.Plan.Rules {
		switch {
		case rule.Unit == ratelimit.Concurrency:
			t.note("the limit %q of open holds is not tried: a recording has no holds", rule.Label)
			continue
		case rule.Factors != nil:
			t.note("the limit %q is not tried: a recording has no token classes", rule.Label)
			continue
		case len(rule.Models) > 0 || rule.Prepaid():
			t.note("the limit %q is not tried: a recording has no models and no top-ups", rule.Label)
			continue
		case rule.Scope == ratelimit.ScopeSession:
			t.note("the limit %q is not tried: it counts sessions", rule.Label)
			continue
		case rule.Unit == ratelimit.Money && !t.recording.Input.HasMoney:
			t.note("the limit %q is not tried: no column has the cost in money", rule.Label)
			continue
		case rule.Unit == ratelimit.Money && t.recording.Input.Unpriced > 0:
			t.note("%d requests have no valid amount of money and count as free", t.recording.Input.Unpriced)
		}
		key := gaugeKey{rule, i}
		if rule.Scope == ratelimit.ScopeGroup {
			key.agent = -1
		}
		g := t.gauges[key]
		if g == nil {
			limit := c.Limit
			if rule.Compiled != nil {
				limit = rule.Compiled.Limit
			}
			g = newGauge(rule, limit, t.recording.Requests[0].At)
			t.gauges[key] = g
			t.order = append(t.order, g)
		}
		if key.agent >= 0 && rule.Name == ratelimit.CapacityName {
			a.own = g
		}
		a.gauges = append(a.gauges, g)
	}
	return a
}

func (t *trial) note(format string, args ...any) {
	if note := fmt.Sprintf(format, args...); !slices.Contains(t.out.Notes, note) && len(t.out.Notes) < 20 {
		t.out.Notes = append(t.out.Notes, note)
	}
}

// finish adds up the results of agents and limits.
func (t *trial) finish() {
	for _, a := range t.agents {
		if a == nil { // all its totals are 0
			continue
		}
		if a.own != nil {
			a.Needed = a.own.needed()
		}
		t.out.Requests += a.Requests
		t.out.Admitted += a.Admitted
		t.out.Denied += a.Denied
		t.out.Agents = append(t.out.Agents, a.AgentTrial)
	}
	slices.SortStableFunc(t.out.Agents, func(a, b AgentTrial) int {
		return cmp.Or(cmp.Compare(b.Denied, a.Denied), cmp.Compare(b.Requests, a.Requests), cmp.Compare(a.Agent, b.Agent))
	})
	index := make(map[*ratelimit.Rule]int)
	for _, g := range t.order {
		i, ok := index[g.rule]
		if !ok {
			i = len(t.out.Limits)
			index[g.rule] = i
			l := LimitTrial{Limit: g.rule.Label, Scope: g.rule.Scope, Unit: g.rule.Unit, Size: g.rule.Unit.Quantity(g.rule.Size)}
			if g.rule.Budget == nil {
				l.Refill = float64(g.limit.RateNum) / float64(g.limit.RateDen) * second / float64(g.rule.Unit.Scale())
			}
			l.IsWindow = returnsCapacity(&g.limit)
			t.out.Limits = append(t.out.Limits, l)
		}
		l := &t.out.Limits[i]
		l.Needed = max(l.Needed, g.needed())
		l.Denied += g.denied
		l.Oversized += g.oversized
	}
}

// gauge is a bucket or a budget, and what it would have needed to deny nothing.
type gauge struct {
	rule   *ratelimit.Rule
	limit  ratelimit.Limit
	origin int64 // time at which the clock of the buckets is start
	bucket ratelimit.Bucket
	excess ratelimit.Bucket // of the throttle

	// demand takes everything and refills like bucket. With its capacity of wide, its deficit is the
	// capacity that would have sufficed until now.
	demand ratelimit.Bucket
	wide   ratelimit.Limit
	most   int64

	period         *ratelimit.Period
	spent, asked   int64 // in the period
	earlier        [ratelimit.MaxCarry]struct{ start, spent int64 }
	before         [ratelimit.MaxCarry]int64
	amount         int64
	fits, throttle bool

	denied, oversized int64
}

// widest is the greatest capacity of a bucket.
const widest = ratelimit.MaxTokens * ratelimit.Token

// returnsCapacity reports whether a limit is a window that returns its whole capacity each time.
func returnsCapacity(l *ratelimit.Limit) bool {
	return l.Span > 0 || l.Period > 0 && int64(l.TimeToFill()) == l.Period
}

func newGauge(rule *ratelimit.Rule, limit ratelimit.Limit, first int64) *gauge {
	g := &gauge{rule: rule, limit: limit, origin: first, wide: limit}
	g.wide.Capacity, g.wide.Floor = widest, widest
	if limit.Period > 0 && returnsCapacity(&limit) {
		g.wide.RateNum, g.wide.RateDen = widest, uint64(limit.Period)
	}
	g.bucket = ratelimit.NewBucket(start, &g.limit, nil)
	g.demand = ratelimit.NewBucket(start, &g.wide, nil)
	g.bucket.Align(start, first/int64(time.Millisecond), &g.limit)
	g.demand.Align(start, first/int64(time.Millisecond), &g.wide)
	if rule.Throttle != nil {
		g.excess = ratelimit.NewBucket(start, &rule.Throttle.Limit, nil)
	}
	return g
}

// look finds out whether a request fits, and counts its demand.
func (g *gauge) look(at int64, q *trace.Request) {
	now := start + at - g.origin
	g.amount = g.amountOf(q)
	g.throttle = false
	if g.rule.Budget != nil {
		g.enter(g.rule.Budget.Period(at / int64(time.Millisecond)))
		g.asked += g.amount
		g.most = max(g.most, g.asked)
		g.fits = g.rule.Budget.Left(g.rule.Size, g.period, g.spent, &g.before) >= g.amount
	} else {
		g.demand.Charge(now, &g.wide, nil, g.amount)
		g.most = max(g.most, g.wide.Capacity-g.demand.Level(now, &g.wide, nil))
		g.fits = g.bucket.Level(now, &g.limit, nil) >= g.amount
	}
	if g.rule.Size == 0 {
		g.fits = false
		g.denied++
		return
	}
	if g.fits || g.amount == 0 {
		g.fits = true
		return
	}
	g.denied++
	most := g.rule.Size
	if g.rule.Budget != nil {
		most = g.rule.Budget.Most(most)
	}
	if g.amount > most {
		g.oversized++
	} else if g.rule.Throttle != nil {
		g.throttle = g.excess.Level(now, &g.rule.Throttle.Limit, nil) >= g.amount
	}
}

func (g *gauge) amountOf(q *trace.Request) int64 {
	n := q.Tokens
	switch g.rule.Unit {
	case ratelimit.Requests:
		n = 1
	case ratelimit.Money:
		return q.Money // in the smallest amount already
	}
	return min(n, math.MaxInt64/ratelimit.Token/4) * ratelimit.Token
}

func (g *gauge) denies() bool { return !g.fits && !g.throttle && !g.rule.Flag && !g.rule.Shadow }

// take counts an admitted request, beyond the limit as debt.
func (g *gauge) take(at int64) {
	now := start + at - g.origin
	if g.throttle {
		g.excess.Charge(now, &g.rule.Throttle.Limit, nil, g.amount)
	}
	if g.rule.Budget != nil {
		g.spent += g.amount
		return
	}
	g.bucket.Charge(now, &g.limit, nil, g.amount)
}

// enter begins the next period of a budget and finds the sums of those before it.
func (g *gauge) enter(p *ratelimit.Period) {
	if p == g.period {
		return
	}
	if g.period != nil {
		copy(g.earlier[1:], g.earlier[:])
		g.earlier[0].start, g.earlier[0].spent = g.period.Start, g.spent
	}
	g.period = p
	g.spent = 0
	g.asked = 0
	for i := range p.Carry {
		g.before[i] = 0
		for _, e := range g.earlier {
			if e.start == p.Before[i] && e.spent > 0 {
				g.before[i] = e.spent
			}
		}
	}
}

// needed rounds up to whole units, except for money.
func (g *gauge) needed() ratelimit.Quantity {
	n := g.most
	if g.rule.Unit != ratelimit.Money {
		n = (n + ratelimit.Token - 1) / ratelimit.Token * ratelimit.Token
	}
	return g.rule.Unit.Quantity(n)
}
