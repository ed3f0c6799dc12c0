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

// This file has the entry point of the package. A Controller owns the pools of a node, each of
// which is the capacity of a downstream service that several agents share, and the adaptive rates
// of the agents without a pool. The caller passes it the pools with SetPool and the members with
// SetMembers, and calls Tick about once a second to plan the rates.
//
// The controller sends nothing itself. Tick and Announce return registers, which are values that
// the caller stores and replicates. A statement has one node's demand and share of a pool, and a
// ledger is the account of all shares; see ledger.go.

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

// Ticks counts irregular ticks.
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

// SetPool creates or changes a pool, or deletes it if spec is nil. It reports whether buckets
// must be bound again because a pool was created or deleted.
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
		c.remember(id, have)
	} else {
		p := newPool(c, tenant, name, *spec, now)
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

// Announce returns the registers that should be sent before the next Tick: the other nodes wait
// to learn which ledgers this node knows.
func (c *Controller) Announce() (writes []Write) {
	alone := c.members.Load().count() == 1
	for _, p := range c.Pools() {
		p.mu.Lock()
		if !alone && p.ledger.Version() != p.exchange.version {
			writes = p.appendStatementLocked(p.ledger.Announce(), writes)
		}
		p.mu.Unlock()
	}
	return writes
}
