package mlrefill

import "math"

// Tier is the kind of demand that a request belongs to.
type Tier uint8

const (
	// Guaranteed demand is within the agent's guarantee.
	Guaranteed Tier = iota
	// Planned demand exceeds the guarantee, but not the planned rate.
	Planned
	// Borrowed demand exceeds the planned rate.
	Borrowed
)

// Lender reports how far each tier may draw down the bucket of a pool, or of a node's part of it.
// The bucket refills at the capacity of the pool and so limits the load on the downstream; its
// depth limits the queue there.
//
//	depth  ─ ┬ full: the queue is empty
//	         │   all tiers
//	margin ─ ┼ applies only while the pool is contended
//	         │   planned and guaranteed
//	reserve ─┤
//	         │   guaranteed only
//	burst  ─ ┤
//	         │   guaranteed only: parallel requests, or a very short max_queue_delay
//	0      ─ ┴ refuse
type Lender struct {
	// Depth is the capacity of the bucket, in requests.
	Depth float64
	// Reserve is kept for guaranteed demand.
	Reserve float64
	// Margin is kept, in addition to Reserve, for planned demand.
	Margin float64
	// Burst is kept, below Reserve, for guaranteed requests that arrive together.
	Burst float64
}

const (
	// tickSeconds is the resolution at which an overload can be noticed.
	tickSeconds = 0.1
	// slackSeconds is shorter, so that a slightly high estimate of the capacity does not count
	// as an overload.
	slackSeconds = 0.07
	// burstSeconds of guaranteed demand fit into every shared bucket. A gateway that has waited
	// for a processor sends that much at once.
	burstSeconds = 0.03
	// reservePart of the depth is reserved for guarantees when there is no slack.
	reservePart = 0.1
	marginPart  = 0.05
)

// Occupancy reports how many agents use a pool.
type Occupancy uint8

const (
	// SingleAgent needs no reserve.
	SingleAgent Occupancy = iota
	// Shared has several agents, whose expected demand is below the capacity.
	Shared
	// Contended has several agents, whose expected demand exceeds the capacity.
	Contended
)

// NewLender divides the bucket of a pool that refills at rate and allows a queue delay of delay
// seconds. cost is the size of the largest request.
//
// All tiers may use rate·delay. When the delay is long compared to a tick, guarantees get a
// slack in addition to it; otherwise a part of the depth is reserved for them. Whatever the delay, they may use
// burstSeconds.
func NewLender(rate, delay, cost float64, o Occupancy) Lender {
	depth := rate*delay + cost
	if o == SingleAgent {
		return Lender{Depth: depth}
	}
	slack := rate * clamp((delay-tickSeconds)/4, 0, slackSeconds)
	total := max(depth, min(depth+slack, rate*(delay+slackSeconds)))
	l := Lender{Depth: total, Reserve: max(total-depth, 0)}
	if slack == 0 {
		l.Reserve = depth * reservePart
	}
	if o == Contended {
		l.Margin = depth * marginPart
	}
	if l.Depth-l.Reserve-l.Margin < cost { // in a small pool, a request must still fit
		l.Margin = max(l.Depth-l.Reserve-cost, 0)
		l.Reserve = max(min(l.Reserve, l.Depth-cost), 0)
	}
	l.Burst = max(rate*burstSeconds+cost-l.Depth, 0)
	l.Depth += l.Burst
	return l
}

// maxParallel is the most that a guarantee covers at once: the requests of a web page. It does not
// grow with the cost of a request, because a batch of model calls would then take the reserve from a chat.
const maxParallel = 8

// ParallelTokens returns the whole tokens that an agent with a guaranteed rate may take at once: those
// of one second, if they fit into half of the pool's queue.
func ParallelTokens(guarantee, queue float64) float64 {
	return math.Floor(min(guarantee, queue/2, maxParallel))
}

// KeepParallel keeps tokens for guaranteed requests that arrive together. The depth stays, so
// the queue delay does not grow.
func (l *Lender) KeepParallel(tokens float64) {
	l.Burst = max(l.Burst, tokens-l.Reserve)
}

// Floor returns the level below which a tier may not draw the bucket. headroom multiplies the
// reserve and the margin.
func (l *Lender) Floor(t Tier, headroom float64) float64 {
	switch t {
	case Guaranteed:
		return 0
	case Planned:
		return l.Burst + l.Reserve*headroom
	}
	return l.Burst + (l.Reserve+l.Margin)*headroom
}

// GuaranteeDepth returns the capacity of an agent's guarantee bucket: one request, plus the
// unevenness of arrivals. It must be small because all agents can draw their guarantees from
// the reserve at once; larger ones would exhaust it at the start of a burst.
func GuaranteeDepth(rate, cost float64) float64 {
	return cost + max(rate*0.02, min(rate*0.1, cost))
}
