package refill

import (
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file has one node's state of a pool. All nodes together must not send more than the
// downstream takes, so each node admits requests only from its own part of the capacity.
//
// Suppose that A, B and C estimate the capacity at 900, 1,000 and 1,050 tokens a second. The agreed
// capacity, written Ĝ, is the median, 1,000. The ledger, which records the share of each node,
// gives A 30 %. The bucket of A then refills at 300 tokens a second; see adoptLocked.
//
// The ledger guarantees that the shares in use never add up to more than 100 %, because a node
// gives a share up before another node can use it. So the rates add up to at most Ĝ. While the
// nodes disagree on Ĝ, the bound is the greatest of their values.
//
// take decides a request against that bucket. tick runs about once a second: it updates the
// estimate from the reports about the downstream, plans the rates of the agents, and publishes this
// node's statement, which tells the other nodes its demand and its share.
//
// These details matter below:
//
//   - Offered tokens, or demand, are what requests ask for, whether or not they are admitted.
//   - The occupancy says whether the pool has one agent, has several, or is contended because they
//     are expected to ask for more than this node's part.
//   - A quiet agent is one that is expected to stay within its guarantee.
//   - The tuner adjusts the queue delay, the reserve and the growth of the rate; see tuner.go.
//   - A node is in a minority if it reaches less than half of the members, or the half without the
//     smallest node ID. Its part is then at most an equal one.

// Pool is this node's part of the capacity of a downstream.
type Pool struct {
	c            *Controller
	tenant, name string
	agents       agentSet

	// Each request reads these with one atomic load.
	guaranteeScale atomic.Uint64 // float64 bits: fraction of the guarantees in effect
	maxRate        atomic.Uint64 // float64 bits: upper limit of the capacity, tokens a second
	maxQueue       atomic.Uint64 // float64 bits: the tokens of max_queue_delay at maxRate

	mu   sync.Mutex // guards the following
	spec ratelimit.Pool

	part        *Part
	occupancy   mlrefill.Occupancy
	agreed      float64 // Ĝ, tokens a second
	rate        float64 // this node's part of Ĝ
	queueFactor float64 // of the allowed queue

	demand       mlrefill.DemandModel
	capacity     *mlrefill.Downstream
	queueFactors mlrefill.QueueFactor
	queueMembers int     // number of nodes that queueFactors is for
	prevAllowed  float64 // allowed queue delay at the previous tick, seconds
	feedback     feedback
	ledger       *mlrefill.Ledger
	exchange     exchange
	tuner        *tuner

	window     window // since the last tick
	lastWindow window // the window before the last tick
	totals     Totals
	lastPlan   PoolPlan
}

// window counts what happened between two ticks.
type window struct {
	offered, admitted, borrowed float64 // tokens
	admittedRequests            float64 // admitted
	saturated                   bool
	seconds                     float64
}

// Totals count since the start of the process. Tokens are whole tokens.
type Totals struct {
	Offered, Admitted, Borrowed float64
	// Avoidable and Unavoidable count requests refused for lack of capacity: Avoidable when the
	// pool held the tokens but reserved them for guarantees, Unavoidable otherwise.
	Avoidable, Unavoidable uint64
	// Ceiling counts requests refused by the agent's own bucket.
	Ceiling   uint64
	Fallbacks [reasonCount]uint64 // by reason
}

// unlimitedDebt is the debt limit of a pool's bucket, which lets requests larger than the
// bucket pass and repays them later.
const unlimitedDebt = int64(1) << 52

// poolID returns the key of a pool.
func poolID(tenant, name string) string { return tenant + "\x00" + name }

func newPool(c *Controller, tenant, name string, spec ratelimit.Pool, now int64) *Pool {
	p := &Pool{
		c: c, tenant: tenant, name: name, spec: spec, occupancy: mlrefill.Shared, queueMembers: 1,
		queueFactors: mlrefill.NewQueueFactor(1), ledger: mlrefill.NewLedger(c.opts.Self),
		demand: mlrefill.NewDemandModel(c.model, now, mlrefill.Jitter(c.opts.Seed, poolID(tenant, name))), lastPlan: PoolPlan{Why: WarmingUp},
	}
	p.feedback.lastEstimate = now
	p.queueFactor = p.queueFactors.Value()
	p.setScale(1)
	p.resetCapacity()
	p.publishLimits()
	p.part = NewPart(now, p.sizeLocked(), p.startTransferLocked)
	p.tuner = newTuner(spec.Tuner, now)
	return p
}

// Name returns the name of the pool within its tenant.
func (p *Pool) Name() string { return p.name }

// Tenant returns the tenant of the pool.
func (p *Pool) Tenant() string { return p.tenant }

// resetCapacity starts a new estimate of the capacity. Without a hard maximum, the stated capacity
// is the upper limit. With one, the estimate may grow to that maximum, and begins at the stated
// capacity, or at a tenth of the maximum if none is stated.
func (p *Pool) resetCapacity() {
	stated, hard := p.spec.CapacityPerSecond.Float(), p.spec.HardMax.Float()
	p.capacity = new(mlrefill.Downstream)
	switch {
	case hard == 0:
		p.capacity.Capacity = mlrefill.NewCapacity(stated)
	case stated == 0:
		p.capacity.Capacity = mlrefill.NewUnknownCapacity(hard*unknownCapacityStart, hard)
	default:
		p.capacity.Capacity = mlrefill.NewUnknownCapacity(stated, hard)
	}
}

func (p *Pool) publishLimits() {
	p.maxRate.Store(math.Float64bits(p.capacity.Limit()))
	p.maxQueue.Store(math.Float64bits(p.capacity.Limit() * p.spec.QueueDelay()))
}

// unknownCapacityStart is the initial estimate of an unknown capacity as a fraction of the hard
// maximum.
const unknownCapacityStart = 0.1

// configure applies a changed specification.
func (p *Pool) configure(spec ratelimit.Pool, now int64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	old := p.spec
	p.spec = spec
	if old.CapacityPerSecond != spec.CapacityPerSecond || old.HardMax != spec.HardMax {
		if old.HardMax == 0 && spec.HardMax == 0 {
			p.capacity.SetStated(spec.CapacityPerSecond.Float())
		} else {
			p.resetCapacity()
		}
	}
	p.publishLimits()
	if old.Tuner != spec.Tuner {
		p.tuner = newTuner(spec.Tuner, now)
	}
	p.adoptLocked(now)
}

func (p *Pool) scale() float64     { return math.Float64frombits(p.guaranteeScale.Load()) }
func (p *Pool) setScale(x float64) { p.guaranteeScale.Store(math.Float64bits(x)) }
func (p *Pool) ceiling() float64   { return math.Float64frombits(p.maxRate.Load()) }

func (p *Pool) sizeLocked() Size {
	return Size{
		Rate: p.rate, Capacity: p.agreed, Delay: p.spec.QueueDelay() * p.tuner.queueFactor(), QueueFactor: p.queueFactor,
		Headroom: p.tuner.reserveFactor(), Occupancy: p.occupancy, Parallel: p.parallelLocked(p.tuner.queueFactor()),
	}
}

// parallelLocked returns the tokens that a contended pool keeps for the parallel requests of quiet
// agents, or 0 if they would be fewer than 2. depth is the factor by which the tuner scales the
// allowed queue delay.
func (p *Pool) parallelLocked(depth float64) float64 {
	tokens := mlrefill.ParallelTokens(p.lastPlan.QuietGuarantee, p.agreed*p.spec.QueueDelay()*depth)
	if p.occupancy != mlrefill.Contended || tokens < 2 {
		return 0
	}
	return tokens
}

// resizeLocked sets the rate and adapts the bucket.
func (p *Pool) resizeLocked(now int64, rate float64, use mlrefill.Occupancy) {
	p.rate, p.occupancy = rate, use
	p.part.Resize(now, p.sizeLocked())
}

// adoptLocked applies the agreed capacity and this node's part of it.
func (p *Pool) adoptLocked(now int64) {
	m := p.c.members.Load()
	p.agreed = p.agreedCapacityLocked(now)
	part := p.ledger.Part(p.agreed, m.Minority, m.serving())
	if part < p.agreed {
		// Keeps rounding errors from lifting the sum of the parts above the capacity. The whole
		// pool stays exact, or its bucket would lack a millionth of the last token of a burst.
		part *= 1 - 1e-9
	}
	// limitGrowth may slow the rise from the present rate, and never returns more than part.
	p.resizeLocked(now, p.tuner.limitGrowth(part, p.rate), p.occupancy)
}

// take decides a request for d.Tokens µtok. demand is what the request adds to the demand, in whole
// tokens. A retry may add less than it asks for.
//
// d.Fits means that the agent's own bucket has the tokens. A request that does not fit is denied,
// and is no demand on the pool. d.Counted means that the request is repeated after a wait for other
// nodes, so its demand has been counted. The tokens come from the request's ticket, or else from
// the bucket, or else as an overdraft.
func (p *Pool) take(now int64, d *Draw, demand float64, tier mlrefill.Tier) Drawn {
	p.mu.Lock()
	defer p.mu.Unlock()
	tokens := float64(d.Tokens) / ratelimit.Token
	if d.Fits && !d.Counted {
		p.demand.Observe(p.c.model, now, demand)
		p.window.offered += demand
		p.totals.Offered += demand
		p.tuner.observe(now, d.Tokens, demand, tier, p)
	}
	switch {
	// Spend and Take each take all the tokens or none, so exactly one source pays. A transfer has
	// already paid for the tokens of a ticket. Take refuses if the level is too low for the tier.
	case d.Fits && (d.Ticket.Spend(now, d.Tokens) || p.part.Take(now, d.Tokens, tier)):
	case d.Fits && p.mayOverdrawLocked(now, d.Tokens, tier):
		p.part.Charge(now, d.Tokens)
	default:
		return p.refuseLocked(now, d, tier)
	}
	p.window.admitted += tokens
	p.window.admittedRequests++
	p.totals.Admitted += tokens
	if tier != mlrefill.Guaranteed {
		p.window.borrowed += tokens
		p.totals.Borrowed += tokens
	}
	return Drawn{OK: true, Room: p.part.room(now, tier)}
}

// mayOverdrawLocked lets guaranteed requests use the depth that a guessed limit has taken from the
// bucket. The reserve of such a bucket is often smaller than one model call.
//
// Under a guessed limit, the bucket shrinks with the rate. A guaranteed request may take it into
// debt by as much as it has shrunk.
//
// Suppose that a guess lowers Ĝ from 1,000 to 600 tokens a second, that this node has 30 % of it,
// and that the queue delay is 0.5 s. The bucket shrinks from about 150 tokens to 90, so depth is
// 400 × 180 / 600 × 0.5 = 60. At a level of 10, a request for 70 passes, and leaves −60.
//
// The refill must repay that debt, so the overdraft allows a burst, but no higher rate. The burst
// is about what the bucket would have allowed without the guess.
func (p *Pool) mayOverdrawLocked(now, n int64, tier mlrefill.Tier) bool {
	withheld := p.withheldLocked()
	if tier != mlrefill.Guaranteed || withheld == 0 || p.agreed == 0 {
		return false
	}
	depth := withheld * p.rate / p.agreed * p.spec.QueueDelay() * ratelimit.Token
	return float64(n-p.part.level(now)) <= depth
}

// refuseLocked denies a request, unless it can wait for tokens of other nodes.
// d.Await is what the whole call needs of the pool, or 0 if the call must not wait.
func (p *Pool) refuseLocked(now int64, d *Draw, tier mlrefill.Tier) Drawn {
	if d.Fits && d.Await > 0 {
		if k := p.part.Await(now, d.Await, tier); k != nil {
			return Drawn{Ticket: k}
		}
	}
	p.part.askAhead(now)
	p.countRefusalLocked(d, p.part.room(now, mlrefill.Guaranteed))
	return Drawn{Room: p.part.room(now, tier), Wait: p.waitLocked(now, d.Tokens, tier)}
}

// could reports whether a tier can expect n µtok now. It also returns the available tokens
// and, if they do not suffice, the time to wait.
func (p *Pool) could(now, n int64, tier mlrefill.Tier) (enough bool, room int64, wait time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	wait = p.waitLocked(now, n, tier)
	return wait == 0, p.part.room(now, tier), wait
}

// waitLocked returns the time until a tier gets n µtok. A node with less than an
// equal part expects to get a larger one with the next plans, so it reports a shorter time.
// With half of an equal part, a wait of 10 s is reported as 5 s. The shortening stops at 1 s.
func (p *Pool) waitLocked(now, n int64, tier mlrefill.Tier) time.Duration {
	if p.mayOverdrawLocked(now, n, tier) {
		return 0
	}
	wait := p.part.expectedWait(now, n, tier)
	equal := p.capacity.Rate() / float64(p.c.members.Load().serving())
	if p.rate >= equal {
		return wait
	}
	return min(wait, max(time.Second, time.Duration(float64(wait)*p.rate/equal)))
}

// countRefusalLocked counts a denial by its cause; see Totals. level is what a guaranteed request
// could get.
func (p *Pool) countRefusalLocked(d *Draw, level int64) {
	switch {
	case !d.Fits:
		p.totals.Ceiling++
		return
	case level >= d.Tokens:
		p.totals.Avoidable++
	default:
		p.totals.Unavoidable++
	}
	p.window.saturated = true
}

// waitFor returns the time after which a guaranteed request can get n µtok.
func (p *Pool) waitFor(now int64, n int64) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.waitLocked(now, n, mlrefill.Guaranteed)
}

// giveBack undoes a take of n µtok, because another limit has denied the call. k is the ticket of
// the request, or nil.
func (p *Pool) giveBack(now int64, n int64, isGuaranteed bool, k *Ticket) {
	p.mu.Lock()
	defer p.mu.Unlock()
	// The tokens of a ticket return to the ticket. The bucket has kept no room for them, and would
	// lose what does not fit.
	if !k.giveBack(n) {
		p.part.Refund(now, n)
	}
	tokens := float64(n) / ratelimit.Token
	p.window.admitted -= tokens
	p.window.admittedRequests--
	p.totals.Admitted -= tokens
	if !isGuaranteed {
		p.window.borrowed -= tokens
		p.totals.Borrowed -= tokens
	}
}

// tick does the periodic work of the pool, and appends the registers to send to writes. seconds is
// the time since the last tick.
func (p *Pool) tick(pl *planner, now int64, seconds float64, writes []Write) []Write {
	p.mu.Lock()
	p.feedbackLocked(now, seconds)
	p.adoptLocked(now)
	p.mu.Unlock()
	p.plan(pl, now)
	p.mu.Lock()
	defer p.mu.Unlock()
	// The tuner simulates queues that drain at the rate which the downstream serves. Under
	// congestion, that is at most the rate of the calls that were reported as completed.
	served := p.rate
	if p.capacity.Congested() {
		served = min(served, p.feedback.completed)
	}
	p.tuner.tick(now, p, served, seconds)
	s, due := p.publishLocked(now, seconds)
	p.window.seconds = seconds
	p.lastWindow, p.window = p.window, window{}
	if due {
		writes = p.appendStatementLocked(s, writes)
	}
	if b, ok := p.beginLocked(); ok {
		if value, err := EncodeBeginning(b); err == nil {
			writes = append(writes, Write{WriteLedger, p.tenant, p.name, value})
		}
	}
	return writes
}

// setMembersLocked applies a new list of members. A new pool opens without waiting for a member
// that is away and has never published a statement. A node in a minority takes no member for away,
// or both sides of a partition could open the pool, each with the whole capacity.
func (p *Pool) setMembersLocked(m *Members, now int64) {
	var away []uint64
	if !m.Minority { // in a minority, this node is the unreachable one
		away = slices.DeleteFunc(slices.Clone(m.Nodes), func(id uint64) bool { return slices.Contains(m.Ready, id) })
	}
	p.ledger.SetGone(m.Gone)
	p.ledger.SetStopped(m.Stopped)
	p.ledger.SetMembers(m.Nodes, away)
	p.setPeersLocked(m, now)
	p.adoptLocked(now)
}
