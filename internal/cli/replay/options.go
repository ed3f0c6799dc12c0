package replay

import (
	"errors"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/mlrefill"
)

// ErrOptions reports invalid options.
var ErrOptions = errors.New("replay: invalid options")

// Policies.
const (
	// Adaptive is the refill of a clawd pool: contractual guarantees, lending of unused
	// capacity at each request, division of the capacity between nodes by forecast, and
	// feedback.
	Adaptive = "adaptive"
	// Static gives each agent a bucket with a constant rate, proportional to its average
	// demand, which the policy knows beforehand, and tuned to StaticThrottle.
	Static = "static"
	// Split gives each agent a bucket with a constant rate: its share of the capacity.
	Split = "split"
	// Forecast gives each agent a bucket whose refill follows its forecast every second,
	// without a pool, between the rate of Split and the capacity.
	Forecast = "forecast"
	// Shared gives all agents one bucket that refills at the capacity, as a limit of a team does. It
	// assumes that all nodes know each other's consumption at once.
	Shared = "shared"
	// Reactive is Adaptive without a forecast: no agent has a planned rate beyond its guarantee, and
	// the nodes divide the capacity by their last demand.
	Reactive = "reactive"
	// Ideal knows the queue of the downstream: it admits requests in order while the queue is
	// at most the capacity times MaxDelay.
	Ideal = "ideal"
)

var Policies = []string{Adaptive, Static, Split, Forecast, Shared, Reactive, Ideal}

// Placements of agents on nodes.
const (
	Sticky = "sticky" // each agent always uses the same node
	Spread = "spread" // each request uses a random node
)

// How the nodes divide the capacity of a pool.
const (
	PartsForecast = "forecast" // by forecast
	PartsEqual    = "equal"    // in equal parts
)

// DefaultRoundTrip stands for nodes in different zones of one region.
const DefaultRoundTrip = 2 * time.Millisecond

// Tick is the sampling interval of the downstream.
const Tick = 100 * time.Millisecond

// ServiceTime is the latency of a request without queueing.
const ServiceTime = 74 * time.Millisecond

// Patience is the queueing time above which the downstream rejects requests.
const Patience = 2 * time.Second

// Brownout multiplies the capacity by Factor between the seconds From and To.
type Brownout struct {
	From, To float64
	Factor   float64
}

// Options describe the scenario.
type Options struct {
	// Capacity is G, the capacity of the downstream in requests per second.
	Capacity float64
	// Believed is the capacity that the limiter assumes. Default: Capacity.
	Believed float64
	// MaxDelay is the maximum queueing time of requests in the downstream. Default: 500 ms.
	MaxDelay time.Duration
	// Policy is one of Policies. Default: Adaptive.
	Policy string
	// Nodes is the number of nodes. Default: 1.
	Nodes int
	// MergeInterval is the interval at which nodes exchange their state, a multiple of Tick.
	// Default: 1 s.
	MergeInterval time.Duration
	// Placement is Sticky (default) or Spread.
	Placement string
	// Parts is PartsForecast (default) or PartsEqual.
	Parts string
	// RoundTrip is the mean time in which a node answers another one that asks for tokens.
	// Default: DefaultRoundTrip.
	RoundTrip time.Duration
	// NoTransfers keeps nodes from asking each other for tokens, as PartsEqual does.
	NoTransfers bool
	// Brownouts reduce the capacity temporarily.
	Brownouts []Brownout
	// Slowdowns, Hiccups and Failures (a fraction of the requests) affect the downstream
	// independently of the load.
	Slowdowns []Slowdown
	Hiccups   Hiccups
	Failures  float64
	// NoFeedback disables the limiter's feedback about the downstream.
	NoFeedback bool
	// Fault breaks the forecast model after a quarter of the time; see Faults.
	Fault string
	// StaticThrottle is the throttle rate for which Static is tuned. Default: 4.2 %.
	StaticThrottle float64
	// Seed determines placement, arrival phases and random faults.
	Seed uint64
	// Prior is the initial state of the model. Default: the prior in the binary.
	Prior *mlrefill.Prior
	// Progress, if set, receives the completed fraction, 0..1, about every simulated minute.
	Progress func(done float64)
}

func (o Options) withDefaults() Options {
	setDefault(&o.Believed, o.Capacity)
	setDefault(&o.MaxDelay, 500*time.Millisecond)
	setDefault(&o.Policy, Adaptive)
	setDefault(&o.Nodes, 1)
	setDefault(&o.MergeInterval, time.Second)
	setDefault(&o.RoundTrip, DefaultRoundTrip)
	setDefault(&o.Placement, Sticky)
	setDefault(&o.Parts, PartsForecast)
	setDefault(&o.StaticThrottle, 0.042)
	if o.Prior == nil {
		p := mlrefill.DefaultPrior()
		o.Prior = &p
	}
	return o
}

func setDefault[T comparable](v *T, d T) {
	var zero T
	if *v == zero {
		*v = d
	}
}

func (o *Options) validate() error {
	bad := func(format string, args ...any) error {
		return fmt.Errorf("%w: "+format, append([]any{ErrOptions}, args...)...)
	}
	switch {
	case !(o.Capacity > 0) || o.Capacity > maxPerSecond:
		return bad("the capacity of the pool must be greater than 0 and at most %d requests a second", maxPerSecond)
	case !(o.Believed > 0) || o.Believed > maxPerSecond:
		return bad("the believed capacity must be greater than 0 and at most %d requests a second", maxPerSecond)
	case o.MaxDelay < time.Millisecond || o.MaxDelay > time.Minute:
		return bad("the queue delay must be between 1ms and 1m")
	case !slices.Contains(Policies, o.Policy):
		return bad("unknown policy %q: want one of %s", o.Policy, strings.Join(Policies, ", "))
	case o.Nodes < 1 || o.Nodes > 100:
		return bad("the number of nodes must be between 1 and 100")
	case o.MergeInterval < Tick || o.MergeInterval%Tick != 0 || o.MergeInterval > time.Hour:
		return bad("the merge interval must be a multiple of %v", Tick)
	case o.RoundTrip < 0 || o.RoundTrip > time.Minute:
		return bad("the round trip must be positive and at most 1m")
	case o.Placement != Sticky && o.Placement != Spread:
		return bad("the placement must be %s or %s", Sticky, Spread)
	case o.Parts != PartsForecast && o.Parts != PartsEqual:
		return bad("parts must be %s or %s", PartsForecast, PartsEqual)
	case o.Fault != "" && faults[o.Fault] == nil:
		return bad("unknown model fault %q: want one of %s", o.Fault, strings.Join(Faults(), ", "))
	case !(o.StaticThrottle > 0 && o.StaticThrottle < 1):
		return bad("the static throttle rate must be between 0 and 1")
	}
	for _, b := range o.Brownouts {
		if !(b.From >= 0 && b.To > b.From && b.Factor > 0 && b.Factor <= 1) || math.IsInf(b.To, 0) {
			return bad("a brown-out needs FROM < TO and a factor between 0 and 1")
		}
	}
	for _, s := range o.Slowdowns {
		if !(s.From >= 0 && s.To > s.From && s.More > 0) || math.IsInf(s.To, 0) {
			return bad("a slowdown needs FROM < TO and a positive duration")
		}
	}
	if !(o.Hiccups.Share >= 0 && o.Hiccups.Share <= 1) || o.Hiccups.Mean < 0 || o.Hiccups.Mean > time.Minute {
		return bad("hiccups need a fraction between 0 and 1 and a mean of at most 1m")
	}
	if !(o.Failures >= 0 && o.Failures < 1) {
		return bad("the fraction of failed requests must be between 0 and 1")
	}
	return nil
}
