package refill

import (
	"math"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file chooses the settings of a pool. Cautious settings deny requests that the downstream
// could serve, and generous ones let requests queue there. Which is worse depends on the traffic,
// so the tuner compares seven fixed combinations of settings, called arms.
//
// Each arm has a shadow: a simulated bucket, with a simulated queue of the downstream behind it.
// observe passes the requests to all shadows. Once a second, tick computes the loss of each arm,
// and choose may change the arm. In the mode `shadow`, the tuner only reports its choice.
//
// Suppose that 100 tokens are offered in one second. An arm that throttles 10 has a loss of 0.1. An
// arm that throttles none, but queues 5 beyond the allowed delay, has a loss of 4 · 5/100 = 0.2.
//
// The method is called Hedge. An arm's regret is its accumulated loss beyond that of the best arm,
// in which old losses fade. Its weight is proportional to exp(−regret).

// Arm is a combination of settings that the tuner can choose.
type Arm struct {
	// Headroom multiplies the reserve for guarantees, Depth the allowed queue delay; Slew
	// limits the growth of the rate per second.
	Headroom, Depth, Slew float64
}

// arms are the only settings that the tuner chooses from. The invariant is that no arm allows a
// longer queue than the pool does or a faster growth than without a tuner, so the worst possible
// effect is more throttling. That holds while no Depth exceeds 1. Headroom changes neither the size
// of the bucket nor its rate, but only how deep the requests beyond a guarantee may draw.
var arms = [...]Arm{
	{1, 1, Instant}, // the settings without a tuner
	{0.5, 1, Instant},
	{2, 1, Instant},
	{1, 0.75, Instant},
	{1, 0.5, Instant},
	{1, 1, 1.25},
	{0.5, 0.75, 1.25},
}

// Instant is the Slew of an arm without a limit.
const Instant = 1e9

const (
	excessWeight   = 4    // λ: loss of a token above the allowed queue, in throttled tokens
	tunerRate      = 8    // learning rate of Hedge, a second
	tunerDecay     = 0.98 // of the regrets, a second
	tunerMargin    = 0.02 // weight by which another arm must be better
	tunerDwell     = 30   // minimum seconds between changes
	tunerMaxRegret = 40   // bounds the regret, so that an arm can recover when the traffic changes
)

// tuner simulates a bucket for each arm on the same offered requests. Because offered demand
// does not depend on what is admitted, the result of each arm is known without trying it on
// live requests. Hedge weighs the arms by the loss
//
//	throttled / offered + λ · (tokens queued beyond the allowed delay) / offered
//
// The loss of one tick is capped at 1 + λ = 5, so that one second with a long queue and few offered
// tokens has a bounded effect.
//
// A nil tuner leaves all settings unchanged.
type tuner struct {
	on      bool
	chosen  int
	since   int64
	changes uint64
	regret  [len(arms)]float64
	shadow  [len(arms)]shadow
	offered float64
}

// shadow simulates the bucket of an arm and the queue behind it.
type shadow struct {
	bucket    ratelimit.Bucket
	limit     ratelimit.Limit
	floor     [3]int64
	rate      float64
	queue     float64 // tokens
	throttled float64
	excess    float64
}

func newTuner(mode string, now int64) *tuner {
	if mode != ratelimit.TunerShadow && mode != ratelimit.TunerOn {
		return nil
	}
	return &tuner{on: mode == ratelimit.TunerOn, since: now}
}

func (t *tuner) arm() Arm {
	if t == nil || !t.on {
		return arms[0]
	}
	return arms[t.chosen]
}

func (t *tuner) reserveFactor() float64 { return t.arm().Headroom }
func (t *tuner) queueFactor() float64   { return t.arm().Depth }

// limitGrowth limits the growth of the rate by the Slew of the chosen arm.
func (t *tuner) limitGrowth(part, before float64) float64 {
	if a := t.arm(); before > 0 && a.Slew < Instant {
		return min(part, before*a.Slew)
	}
	return part
}

// observe passes a request to all shadow buckets. n is what the request takes, in µtok. demand is
// what it adds to the offered load, in tokens. That is the same amount, or 0 for the retry of a
// denied request, which has been counted before.
//
// The tiers are, from first to last: requests within an agent's guarantee, requests within its
// planned rate, and all others. The first tier has the floor 0.
func (t *tuner) observe(now int64, n int64, demand float64, tier mlrefill.Tier, p *Pool) {
	if t == nil {
		return
	}
	t.offered += demand
	for i := range t.shadow {
		s := &t.shadow[i]
		// RateDen is 0 until buildLimit has created the bucket.
		if s.limit.RateDen == 0 {
			s.buildLimit(now, arms[i], p)
		}
		level := s.bucket.Level(now, &s.limit, nil)
		// A request passes if it leaves the floor of its tier in the bucket. A request that is too
		// large for that passes when the bucket is full.
		if level-n >= s.floor[tier] || n > s.limit.Capacity-s.floor[tier] && level >= s.limit.Capacity {
			s.bucket.Charge(now, &s.limit, nil, n)
			s.queue += float64(n) / ratelimit.Token
		} else {
			s.throttled += demand
		}
	}
}

// buildLimit gives a shadow the bucket that this node's part of the pool would have under an arm.
// The rate follows the pool's rate, but grows at most by the factor Slew. Depth scales the queue
// delay, and with it the capacity. Headroom scales the floors of the tiers. The first call creates
// a full bucket, and later calls resize it.
func (s *shadow) buildLimit(now int64, a Arm, p *Pool) {
	old := s.limit
	next := p.rate
	if s.rate > 0 && a.Slew < Instant {
		next = min(next, s.rate*a.Slew)
	}
	s.rate = next
	// A lender computes the capacity, which it calls Depth, and the floors. The 1 is the size of
	// the largest request, in tokens. KeepParallel raises the floors of the later tiers, to leave
	// room for guaranteed requests that arrive together.
	l := mlrefill.NewLender(s.rate, p.spec.QueueDelay()*p.part.queueFactor()*a.Depth, 1, p.occupancy)
	l.KeepParallel(p.parallelLocked(a.Depth) * p.part.share)
	s.limit = ratelimit.Limit{Capacity: int64(l.Depth * ratelimit.Token), Floor: unlimitedDebt, Durability: ratelimit.Async}.WithRate(s.rate)
	for t := range s.floor {
		s.floor[t] = int64(l.Floor(mlrefill.Tier(t), a.Headroom) * ratelimit.Token)
	}
	if old.RateDen == 0 {
		s.bucket = ratelimit.NewBucket(now, &s.limit, nil)
	} else {
		s.bucket.Relimit(now, &old, &s.limit, nil)
	}
}

// tick ends a second. The shadow queues drain at the rate served by the downstream, so an arm that
// admits more builds up a queue and a loss.
//
// Suppose that the downstream serves 100 tokens a second, and that the allowed delay is 0.5 s, or
// 50 tokens. Of 200 offered tokens, an arm with an empty queue admits 155 and throttles 45. After
// the second, 55 are queued, which is an excess of 5. The loss is (45 + 4 · 5)/200 = 0.325, and
// adds 8 · 0.325 = 2.6 to the regret. A queue that stays counts again in the next tick.
func (t *tuner) tick(now int64, p *Pool, served, seconds float64) {
	if t == nil || !(seconds > 0) {
		return
	}
	allowed := served * p.spec.QueueDelay()
	best := math.Inf(1)
	for i := range t.shadow {
		s := &t.shadow[i]
		s.queue = max(s.queue-served*seconds, 0)
		s.excess += max(s.queue-allowed, 0)
		loss := 0.0
		if t.offered > 0 {
			loss = min((s.throttled+excessWeight*s.excess)/t.offered, 1+excessWeight)
		}
		t.regret[i] = t.regret[i]*tunerDecay + tunerRate*loss*min(seconds, 1)
		s.throttled, s.excess = 0, 0
		best = min(best, t.regret[i])
		s.buildLimit(now, arms[i], p)
	}
	t.offered = 0
	// Subtracting the same amount from all regrets changes no weight. It keeps the best arm at 0,
	// so that the bound applies to the distance from that arm.
	for i := range t.regret {
		t.regret[i] = min(t.regret[i]-best, tunerMaxRegret)
	}
	t.choose(now)
}

// choose switches to a clearly better arm, if the last change is long enough ago. An arm replaces
// the best one so far only if its weight is higher by more than tunerMargin. So the result is
// within that margin of the highest weight. If the chosen arm has 0.30, it stays against 0.31, and
// yields to 0.33.
func (t *tuner) choose(now int64) {
	if now-t.since < tunerDwell*second {
		return
	}
	w := t.weights()
	best := t.chosen
	for i := range w {
		if w[i] > w[best]+tunerMargin {
			best = i
		}
	}
	if best != t.chosen {
		t.chosen, t.since = best, now
		t.changes++
	}
}

func (t *tuner) weights() (w [len(arms)]float64) {
	sum := 0.0
	for i, lag := range t.regret {
		w[i] = math.Exp(-lag)
		sum += w[i]
	}
	for i := range w {
		w[i] /= sum
	}
	return w
}
