package sim

import (
	"fmt"
	"math/rand/v2"
	"strings"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// Config is the setup of a schedule. All durations are far shorter than the product's, so that events that take days
// there occur often.
type Config struct {
	Seed     uint64
	Machines int // at the start
	Spares   int // machines that may join, or run a copy of another's disk
	Agents   int
	Zipf     bool `json:",omitempty"` // some agents are more active than others
	Keys     int  // number of registers, and of counters, in the key-value store
	Events   int  `json:",omitempty"` // usage events, each reported many times
	Calls    int  `json:",omitempty"` // with idempotency keys, likewise
	Holds    bool `json:",omitempty"` // clients open holds and settle them at any node
	Several  bool `json:",omitempty"` // there are agents with several limits

	Idle, Forget, Release, Tombstones time.Duration
	Age                               bool // all keys become idle at the end
	PageRows                          int
	ResidentCells                     int
	MergeEvery                        time.Duration `json:",omitempty"` // how long rows of peers are deferred
	Urgent                            bool          `json:",omitempty"` // rows near their limits leave without a flush
	Metered                           bool          `json:",omitempty"` // see meter
	Bite                              int           `json:",omitempty"` // largest cost of a request, in tokens; 0 = defaultMaxCost
	Default                           ratelimit.Policy
	Policies                          []ratelimit.Policy `json:",omitempty"` // that operators put and delete

	Net    Net
	Clocks []Clock // by machine
}

// Net describes the network faults. Probabilities are per mille.
type Net struct {
	Latency                 int64 // largest latency of an ordinary message, ms
	Drop, Dup, Slow, Damage int
	SlowMS                  int64 // largest latency of a slow message
}

// Clock is how a machine's clocks differ from true time.
type Clock struct {
	OffsetMS int64 // of the wall clock
	DriftPPM int64 // of both
}

// Op is one operation of a plan. R seeds all its random choices.
type Op struct {
	At   int64 // ms
	Kind OpKind
	M, P int // machine, and another one
	R    uint64
}

// Plan is a whole schedule.
type Plan struct {
	Config
	Ops []Op
}

// The longest suspension of a process, and the longest transit of a message including that. In the product, these bounds
// are minutes and days.
const maxPause = 15_000 // ms

func (c *Config) messageLife() time.Duration { return c.Idle/4 + (maxPause+5_000)*time.Millisecond }

// end returns the time at which the faults end.
func (p *Plan) end() int64 {
	if len(p.Ops) == 0 {
		return 0
	}
	return p.Ops[len(p.Ops)-1].At + 10_000
}

// NewPlan generates the plan of a seed.
func NewPlan(seed uint64) *Plan {
	r := rand.New(rand.NewPCG(seed, 0x51a7e))
	p := &Plan{Config: newConfig(seed, r)}
	if r.IntN(5) == 0 {
		p.meter(r)
	}
	weights := newWeights(r, &p.Config)
	// Short schedules cover many seeds; long ones reach deep states.
	steps := 20 + r.IntN(40)
	switch r.IntN(10) {
	case 0:
		steps = 150 + r.IntN(200)
	case 1, 2:
		steps = 60 + r.IntN(100)
	}
	var now int64
	pace := pick(r, 400, 1000, 2500) // approximate time between two operations, ms
	all := p.Machines + p.Spares
	for range steps {
		now += int64(pick(r, 0, r.IntN(pace), pace, 3*pace))
		p.Ops = append(p.Ops, Op{At: now, Kind: weights.draw(r), M: r.IntN(all), P: r.IntN(all), R: r.Uint64()})
	}
	if seed%diskFaultEvery == 3 && !p.Metered {
		p.diskFault(seed)
	}
	if seed%idleStretchEvery == 1 && !p.Metered && p.Idle < time.Hour {
		p.idleStretch(r)
	}
	return p
}

func pick[T any](r *rand.Rand, of ...T) T { return of[r.IntN(len(of))] }

func newConfig(seed uint64, r *rand.Rand) Config {
	c := Config{
		Seed:          seed,
		Machines:      pick(r, 1, 2, 2, 2, 3, 3, 3, 3, 4),
		Spares:        pick(r, 0, 0, 1),
		Agents:        pick(r, 1, 2, 4, 6),
		Zipf:          pick(r, true, false),
		Keys:          pick(r, 0, 1, 2),
		Idle:          pick(r, 24*time.Hour, 60*time.Second, 60*time.Second),
		Age:           pick(r, true, false, false),
		PageRows:      pick(r, 1, 2, 3, 4096),
		ResidentCells: pick(r, 1, 3, 1000),
	}
	c.Forget = 30 * c.Idle
	c.Release = 10 * time.Second
	c.Tombstones = 2 * c.Idle
	c.Default = newPolicy(r)
	for i := range pick(r, 0, 0, 2, 3) {
		p := newPolicy(r)
		p.Name = [...]string{"agent0", "all", "few"}[i]
		p.Match = [...]string{"", "agent*", "agent1*"}[i]
		c.Policies = append(c.Policies, p)
	}
	c.Net = Net{
		Latency: int64(pick(r, 0, 50, 2000)), Drop: pick(r, 0, 20, 150), Dup: pick(r, 0, 20, 150),
		Slow: pick(r, 0, 20, 100), SlowMS: int64(pick(r, 5_000, 25_000, 600_000)), Damage: pick(r, 0, 0, 20),
	}
	c.Net.SlowMS = min(c.Net.SlowMS, c.Idle.Milliseconds()/4)
	offset, drift := pick(r, 0, 2_000, int(c.Idle.Milliseconds())), pick(r, 0, 0, 500, 20_000)
	for range c.Machines + c.Spares {
		c.Clocks = append(c.Clocks, Clock{
			OffsetMS: int64(r.IntN(2*offset+1) - offset), DriftPPM: int64(r.IntN(2*drift+1) - drift),
		})
	}
	c.MergeEvery = [...]time.Duration{0, 2 * time.Second, 20 * time.Second}[seed/3%3] // not random, so that the other draws do not change
	c.Urgent = seed%7 >= 4
	events, calls := pick(r, 0, 0, 2, 6), pick(r, 0, 0, 0, 2, 6)
	if c.Holds = pick(r, true, false, false); c.Holds {
		c.Default.MaxHolds = int64(pick(r, 0, 0, 1, 3))
	}
	if seed%6 == 2 { // not drawn either
		c.limits(seed)
	}
	if offset <= 2_000 { // both expire by the wall clock
		c.Events, c.Calls = events, calls
	}
	return c
}

// newPolicy generates a limit that the traffic of a schedule sometimes exceeds.
func newPolicy(r *rand.Rand) ratelimit.Policy {
	p := ratelimit.Policy{
		Capacity: int64(pick(r, 10, 100, 1000)), RefillRate: ratelimit.Whole(int64(pick(r, 1, 10, 100))),
		IntervalSeconds: ratelimit.Whole(int64(pick(r, 1, 7, 60))),
		Durability:      pick(r, ratelimit.Async, ratelimit.Async, ratelimit.Reserve, ratelimit.Sync),
	}
	if floor := int64(pick(r, -1, -1, 0, 1_000_000)); floor >= 0 {
		p.Floor = &floor
	}
	if r.IntN(8) == 0 {
		p.Minority = ratelimit.MinorityHold
	}
	inline := true // calls of opInline have buckets of their own
	p.AllowInline = &inline
	return p
}

// Describe returns the setup of the cluster, which the trace omits.
func (p *Plan) Describe() string {
	var b strings.Builder
	l := p.Default.Limit()
	fmt.Fprintf(&b, "  %d machines, %d spare; %d agents with capacity %d, %s tokens in %s s, %s, floor %d",
		p.Machines, p.Spares, p.Agents, p.Default.Capacity, p.Default.RefillRate, p.Default.IntervalSeconds, p.Default.Durability, l.Floor/ratelimit.Token)
	for i := range p.Policies {
		fmt.Fprintf(&b, ", a policy %q", p.Policies[i].Name)
	}
	fmt.Fprintf(&b, "\n  idle after %v, forgotten after %v; %d rows a page, %d cells in memory", p.Idle, p.Forget, p.PageRows, p.ResidentCells)
	if n := p.Net; n.Drop+n.Dup+n.Slow+n.Damage > 0 {
		fmt.Fprintf(&b, "; of 1000 messages %d are lost, %d come twice, %d are late, %d are damaged", n.Drop, n.Dup, n.Slow, n.Damage)
	}
	for i, c := range p.Clocks {
		if c != (Clock{}) {
			fmt.Fprintf(&b, "; the clock of %s is off by %d ms and drifts by %d ppm", machineName(i), c.OffsetMS, c.DriftPPM)
		}
	}
	b.WriteString("\n\n")
	return b.String()
}

func machineName(i int) string { return string(rune('a' + i)) }
