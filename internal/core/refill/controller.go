package refill

import (
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/mlrefill"
	"github.com/openclaw/clawd/ratelimit"
)

// This file has the entry point of the package. A Controller owns the pools of a node, and the
// adaptive rates of the agents without a pool. The caller passes it the pools with SetPool and the
// members with SetMembers, and calls Tick about once a second to plan the rates.
//
// The controller sends nothing itself. Tick and Announce return registers, which the caller stores
// and replicates.
//
// The invariant is that the nodes' shares never add up to more than the pool. A share moves only
// when its owner gives it away in a statement. Suppose that A has 40 tokens a second, and gives 10
// to B. If A lost that record, it would use 40 while B uses the 10, too. So a statement must be
// durable before it leaves the node, and the statements outlive the deletion of their pool.

// Options configures a Controller.
type Options struct {
	// Self is the identity of this node. Required.
	Self uint64
	// Seed spreads the recalibration of nodes and agents over the window.
	Seed uint64
	// Model is the initial forecast model; nil = the default.
	Model *mlrefill.Model
	Controls
}

// Controls turn parts of the planning off, so that a replay can show what they add. A node sets none.
type Controls struct {
	// NoForecast plans no rate beyond a guarantee, and divides a pool by the nodes' last demand.
	NoForecast bool
	// EqualParts gives each node the same part of a pool.
	EqualParts bool
}

// Controller manages the adaptive rates of one node. See the package comment.
type Controller struct {
	opts    Options
	model   *mlrefill.Model
	members atomic.Pointer[Members]
	jumped  atomic.Int64 // time of the last clock jump or pause of the process

	startTransfer atomic.Pointer[func(*Pool, *Transfer) <-chan struct{}] // nil until EnableTransfers

	pools         atomic.Pointer[map[string]*Pool]
	announcements chan struct{} // signals that Announce has something to return
	mu            sync.Mutex    // guards changes of pools and unopened
	unopened      map[string]poolHistory
	standalone    standaloneAgents

	ticking  sync.Mutex
	lastTick int64
	planner  planner
	ticks    Ticks
}

// Ticks counts the calls of Tick that came more than lateTick after the one before.
type Ticks struct {
	Jumps uint64 // clock jumps and pauses of the process
}

// Members is the membership of the cluster as seen by this node.
type Members struct {
	// Nodes are all members, including this one, that have neither left nor been forgotten.
	Nodes []uint64
	// Ready are the reachable members, including this one.
	Ready []uint64
	// Stopped are the members that have stopped in order.
	Stopped []uint64
	// Gone are the nodes that have left or been forgotten.
	Gone []uint64
	// Minority reports that this node reaches less than half of the members.
	Minority bool
	// RoundTrip is the round-trip time to the farthest reachable member.
	RoundTrip time.Duration
}

func (m *Members) count() int { return max(len(m.Nodes), 1) }

// serving counts the members that run or have crashed.
func (m *Members) serving() int { return max(len(m.Nodes)-len(m.Stopped), 1) }

// New returns a controller without pools whose only member is this node.
func New(o Options) *Controller {
	c := &Controller{opts: o, model: o.Model, unopened: make(map[string]poolHistory), announcements: make(chan struct{}, 1)}
	if c.model == nil {
		c.model = mlrefill.NewModel(mlrefill.DefaultPrior())
	}
	c.members.Store(&Members{Nodes: []uint64{o.Self}, Ready: []uint64{o.Self}})
	c.pools.Store(&map[string]*Pool{})
	c.standalone.init()
	return c
}

func (c *Controller) pool(id string) *Pool { return (*c.pools.Load())[id] }

// Pool returns a pool by name, nil if it does not exist.
func (c *Controller) Pool(tenant, name string) *Pool { return c.pool(poolID(tenant, name)) }

// HasPools reports whether any pool exists.
func (c *Controller) HasPools() bool { return len(*c.pools.Load()) > 0 }

// Pools lists the pools by tenant and name.
func (c *Controller) Pools() []*Pool {
	m := *c.pools.Load()
	list := make([]*Pool, 0, len(m))
	for _, id := range slices.Sorted(maps.Keys(m)) {
		list = append(list, m[id])
	}
	return list
}

// SetPool creates or changes a pool, or deletes it if spec is nil. It reports whether a pool was
// created or deleted. The caller must then bind its buckets again, which means that each looks up
// its pool anew.
func (c *Controller) SetPool(now int64, tenant, name string, spec *ratelimit.Pool) (rebind bool) {
	id := poolID(tenant, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	have := c.pool(id)
	switch {
	case spec == nil && have == nil:
		return false
	case spec != nil && have != nil:
		have.configure(*spec, now)
		return false
	}
	next := maps.Clone(*c.pools.Load())
	if spec == nil {
		delete(next, id)
		// A pool with this name may be created again, and must then know what this node has given
		// away. c.unopened keeps the statements.
		c.remember(id, have)
	} else {
		p := newPool(c, tenant, name, *spec, now)
		// The pool takes over the ledger and the statements that have arrived before it existed, or
		// that a deleted pool has left. That happens before any call can find the pool.
		c.restore(p, now)
		next[id] = p
	}
	c.pools.Store(&next)
	return true
}

// SetMembers updates the membership.
func (c *Controller) SetMembers(now int64, m Members) {
	slices.Sort(m.Nodes)
	slices.Sort(m.Ready)
	slices.Sort(m.Gone)
	c.members.Store(&m)
	for _, p := range c.Pools() {
		p.mu.Lock()
		p.setMembersLocked(&m, now)
		p.mu.Unlock()
	}
}

// agentSetOf returns the set that an agent belongs to.
func (c *Controller) agentSetOf(a *Agent) *agentSet {
	if a.pool != nil {
		return &a.pool.agents
	}
	return &c.standalone.agentSet
}

func (c *Controller) addAgent(a *Agent, now int64) {
	home := c.agentSetOf(a)
	home.add(a)
	// A single agent needs no reserve for its guarantee, but a second one does, and should not wait
	// for the next Tick.
	if a.pool != nil && home.size() > 1 {
		a.pool.reserveForGuarantees(now)
	}
}

// Write is a register of this node to send to the other nodes.
type Write struct {
	Kind   Kind
	Tenant string
	Name   string
	Value  []byte
}

// Kind is the name space of a Write.
type Kind int

// The kinds of a Write.
const (
	WriteStatement Kind = iota // this node's part of a pool
	WriteLedger                // a new ledger of a pool
	WriteRates                 // this node's forecasts for agents, and the rates it decided
)

// A late tick means that the process was suspended or its clock jumped. Forecasts are not used
// for some time after it.
const (
	lateTick    = 5 * second
	jumpHoldoff = 30 * second
)

// hasJumped reports whether the clock jumped recently.
func (c *Controller) hasJumped(now int64) bool {
	at := c.jumped.Load()
	return at != 0 && now < at+jumpHoldoff
}

// Tick runs the work due about once a second and returns the registers to send. They must be
// durable before they leave this node.
func (c *Controller) Tick(now int64) (writes []Write) {
	c.ticking.Lock()
	defer c.ticking.Unlock()
	elapsed := now - c.lastTick
	if c.lastTick == 0 {
		elapsed = second
	}
	if elapsed <= 0 {
		return nil
	}
	if elapsed > lateTick {
		c.jumped.Store(now)
		c.ticks.Jumps++
	}
	c.lastTick = now
	for _, p := range c.Pools() {
		writes = p.tick(&c.planner, now, float64(elapsed)/float64(second), writes)
	}
	writes = c.standalone.tick(c, now, writes)
	return writes
}

// News signals that Announce has something to return.
func (c *Controller) News() <-chan struct{} { return c.announcements }

// Announce returns the registers that should be sent before the next Tick: the other nodes wait to
// learn which ledgers this node knows.
//
// A new ledger divides a pool anew, for example after a member was removed. Each node uses the
// smaller of its old and its new share until all others have announced the new ledger. If a share
// grows from 40 to 60, the node thus stays at 40 while a peer may still use the old ledger. A late
// announcement leaves capacity unused, but never exceeds the pool.
func (c *Controller) Announce() (writes []Write) {
	alone := c.members.Load().count() == 1
	for _, p := range c.Pools() {
		p.mu.Lock()
		// p.exchange.version is the newest ledger that this node's last statement has named. Nobody
		// waits for a node that is alone.
		if !alone && p.ledger.Version() != p.exchange.version {
			writes = p.appendStatementLocked(p.ledger.Announce(), writes)
		}
		p.mu.Unlock()
	}
	return writes
}
