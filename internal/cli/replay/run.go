package replay

import (
	"fmt"
	"math"
	"math/rand/v2"
)

// request is an agent's call to a node.
type request struct {
	node    int
	agent   int32
	arrived int64
}

// limiter decides in virtual time. Times begin with start, because the times of a bucket must
// be positive.
type limiter interface {
	// offer passes the decision about one request to engine.decided, now or after a transfer.
	offer(request)
	// tick runs at each multiple of Tick, before the requests at that time.
	tick(now int64, down *downstream)
}

// localLimiter decides each request at once.
type localLimiter interface {
	admit(node int, agent int32, now int64) bool
	tick(now int64, down *downstream)
}

// atOnce makes a localLimiter a limiter.
type atOnce struct {
	localLimiter
	engine *engine
}

func (l atOnce) offer(r request) {
	l.engine.decided(r, r.arrived, l.admit(r.node, r.agent, r.arrived))
}

// start is the time of second 0.
const start = second

// Run simulates a load.
func Run(l *Load, o Options) (Result, error) {
	o = o.withDefaults()
	if err := o.validate(); err != nil {
		return Result{}, err
	}
	if len(l.Seconds) == 0 || len(l.Agents) == 0 {
		return Result{}, fmt.Errorf("%w: %s is empty", ErrLoad, l.Name)
	}
	e := newEngine(l, &o)
	e.run()
	m, _ := newModel(&Options{Prior: o.Prior})
	r := e.stats.result(e.down, ScoreForecasts(l, m))
	if c, ok := e.limiter.(*cluster); ok {
		r.QuestionsPerSecond = float64(c.Questions) / float64(len(l.Seconds))
	}
	r.WaitedRate = ratio(float64(e.waited), float64(r.Offered))
	return r, nil
}

func (e *engine) newLimiter() (limiter, func()) {
	l, o := e.load, e.opts
	m, breakIt := newModel(o)
	switch o.Policy {
	case Ideal:
		return atOnce{&ideal{down: e.down, delay: o.MaxDelay.Seconds()}, e}, breakIt
	case Static:
		return atOnce{newFixedRates(tunedRates(l, o)), e}, breakIt
	case Split:
		return atOnce{newFixedRates(splitRates(l, o)), e}, breakIt
	case Shared:
		return atOnce{newSharedRate(o), e}, breakIt
	case Forecast:
		return atOnce{newForecastOnly(l, o, m), e}, breakIt
	}
	return newCluster(e, m), breakIt
}

type engine struct {
	load       *Load
	opts       *Options
	down       *downstream
	limiter    limiter
	breakModel func()
	network    network
	stats      *statistics
	waited     int64 // requests that waited for a transfer
	// observe, if set, sees each decision.
	observe func(agent int32, arrived, now int64, ok bool)
}

func newEngine(l *Load, o *Options) *engine {
	e := &engine{load: l, opts: o, down: newDownstream(o), stats: newStatistics(l, o)}
	e.network = network{chance: rand.New(rand.NewPCG(o.Seed, 7)), roundTrip: float64(o.RoundTrip)}
	e.limiter, e.breakModel = e.newLimiter()
	return e
}

// decided counts a request, and sends it to the downstream if it was admitted.
func (e *engine) decided(r request, now int64, ok bool) {
	if e.observe != nil {
		e.observe(r.agent, r.arrived, now, ok)
	}
	if now > r.arrived {
		e.waited++
	}
	if ok {
		e.down.serve(r.node, now-start, now-r.arrived)
	}
	e.stats.count(r.agent, ok)
}

func (e *engine) run() {
	a := arrivals{chance: rand.New(rand.NewPCG(e.opts.Seed, 1))}
	places := newPlacement(e.load, e.opts)
	next := int64(start)
	for sec, demands := range e.load.Seconds {
		if sec == len(e.load.Seconds)/4 {
			e.breakModel()
		}
		if e.opts.Progress != nil && sec%60 == 0 {
			e.opts.Progress(float64(sec) / float64(len(e.load.Seconds)))
		}
		order := a.of(demands)
		n := int64(len(order))
		for j, agent := range order {
			now := start + int64(sec)*second + int64(j)*second/n
			next = e.runTicks(next, now)
			e.limiter.offer(request{places.of(agent), agent, now})
		}
		next = e.runTicks(next, start+int64(sec+1)*second-1)
		if sec == len(e.load.Seconds)-1 {
			e.network.deliver(math.MaxInt64)
		}
		rate, _ := e.down.rate(int64(sec) * second)
		e.stats.endSecond(rate)
	}
}

// runTicks runs all ticks and messages from next to now, and returns the following tick.
func (e *engine) runTicks(next, now int64) int64 {
	for ; next <= now; next += int64(Tick) {
		e.network.deliver(next)
		e.down.tick(next - start)
		e.limiter.tick(next, e.down)
	}
	e.network.deliver(now)
	return next
}

// placement determines the node of a request.
type placement struct {
	chance *rand.Rand
	nodes  int
	node   []int
}

func newPlacement(l *Load, o *Options) *placement {
	p := &placement{chance: rand.New(rand.NewPCG(o.Seed, 2)), nodes: o.Nodes}
	if o.Placement == Spread {
		return p
	}
	for range l.Agents {
		p.node = append(p.node, p.chance.IntN(o.Nodes))
	}
	return p
}

func (p *placement) of(agent int32) int {
	if p.node != nil {
		return p.node[agent]
	}
	return p.chance.IntN(p.nodes)
}

// ideal admits requests by the actual queue of the downstream.
type ideal struct {
	down  *downstream
	delay float64
}

func (i *ideal) admit(_ int, _ int32, now int64) bool {
	i.down.advance(now - start)
	rate, _ := i.down.rate(now - start)
	return i.down.backlog <= rate*i.delay
}

func (*ideal) tick(int64, *downstream) {}
