package refill

import (
	"maps"
	"slices"

	"github.com/openclaw/clawd/mlrefill"
)

// A ledger records which share of a pool each node owns; mlrefill.Ledger has the arithmetic. It
// begins with equal shares for its founders. After that, a share moves only when its owner gives
// it away, and each node publishes in a statement the total that it has ever given to each other
// node.
//
// The invariant is that the shares never add up to more than the pool. Suppose that A, B and C
// have 40 tokens a second each of a pool of 120, and A gives 10 to B. A uses 30 at once, and B
// uses 50 only when it has A's statement. If that statement is late, the pool admits 110 for a
// while. If B could take the share from a silent A, the pool could admit 130.
//
// The share of a removed member would stay unused for ever, so the first reachable member then
// begins a new ledger. This file decides when to begin one, and keeps the ledgers and statements
// that arrive before their pool exists on this node.
//
// Nodes adopt a new ledger at different times. So each node keeps its old ledger open, and uses the
// smaller of its two shares, until every node that may use the old ledger has announced the new one
// in a statement. Suppose that A has 10, B has 70, and C is removed with 40. The new ledger gives A
// and B 60 each. B falls to 60 when it adopts the ledger, and A stays at 10 until it has B's
// announcement. If A used 60 at once, the pool could admit 130. The same rule makes it safe if two
// nodes each begin a ledger: all end with the later one. Before the first ledger, every share is 0.
//
// The beginning of a ledger and each statement are registers. The version of the beginning orders
// the ledgers of a pool, and is 0 while there is none. The epoch of a statement orders the
// statements of one node. A statement can also give tokens. If it is marked as restored, only its
// shares count, and no tokens are credited.

// poolHistory is what this node has received about the ledgers of a pool. It has the latest
// beginning of any pool, and the statements only while the pool does not exist here.
type poolHistory struct {
	version    uint64
	beginning  Beginning
	statements map[uint64]mlrefill.Statement
}

// maxUnopened limits the number of such pools.
const maxUnopened = 4096

// remember keeps the ledger of a deleted pool, because a pool with that name may be created again.
// Without its own statement, this node would then use the shares that it has given away.
func (c *Controller) remember(id string, p *Pool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	b := c.unopened[id]
	if b.statements == nil {
		b.statements = make(map[uint64]mlrefill.Statement)
	}
	for _, s := range append(p.ledger.Peers(), p.ledger.Statement()) {
		b.statements[s.Node] = s
	}
	c.unopened[id] = b
}

// restore passes the statements and the ledger received earlier to a new pool. All statements count
// as restored (the argument true): their tokens were either credited before, or arrived while there
// was no bucket for them.
func (c *Controller) restore(p *Pool, now int64) {
	id := poolID(p.tenant, p.name)
	b := c.unopened[id]
	p.mu.Lock()
	p.setMembersLocked(c.members.Load(), now)
	p.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(b.statements)) {
		p.hear(now, b.statements[node], true)
	}
	if b.version != 0 {
		p.adoptLedger(now, b.version, b.beginning)
	}
	b.statements = nil
	c.unopened[id] = b
}

// SetLedger records the register that begins a ledger of a pool; version is the version of the
// register.
func (c *Controller) SetLedger(now int64, tenant, name string, version uint64, begin Beginning) {
	pool := poolID(tenant, name)
	c.mu.Lock()
	defer c.mu.Unlock()
	b, known := c.unopened[pool]
	if version <= b.version || !known && len(c.unopened) >= maxUnopened {
		return
	}
	b.version, b.beginning = version, begin
	c.unopened[pool] = b
	if p := c.pool(pool); p != nil {
		p.adoptLedger(now, version, begin)
	}
}

// adoptLedger opens a ledger and signals that it must be announced, because the other nodes wait
// for that. adoptLocked lowers this node's rate to its smallest share in the open ledgers. It does
// so under the same lock, so the announcement cannot leave first.
func (p *Pool) adoptLedger(now int64, version uint64, begin Beginning) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.ledger.Adopt(mlrefill.Chapter{Version: version, Founders: begin.Founders, First: begin.First}) {
		select {
		case p.c.announcements <- struct{}{}:
		default:
		}
	}
	p.adoptLocked(now)
}

// HasLedger reports whether this node knows that the pool ever had a ledger.
func (c *Controller) HasLedger(tenant, name string) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	id := poolID(tenant, name)
	if b := c.unopened[id]; b.version != 0 || len(b.statements) > 0 {
		return true
	}
	p := c.pool(id)
	if p == nil {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.ledger.HasStatements()
}

// HearStatement records a node's statement about a pool of a tenant, from the register with
// this name. restored marks registers read from this node's disk at start. It returns false for
// an invalid register.
func (c *Controller) HearStatement(now int64, tenant, name string, value []byte, restored bool) bool {
	pool, node, ok := ParseStatementName(name)
	pool = poolID(tenant, pool)
	if !ok {
		return false
	}
	s, ok := parseStatement(value, node)
	if !ok {
		return false
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if p := c.pool(pool); p != nil {
		p.hear(now, s, restored)
		return true
	}
	b, known := c.unopened[pool]
	if !known && len(c.unopened) >= maxUnopened {
		return true
	}
	if b.statements == nil {
		b.statements = make(map[uint64]mlrefill.Statement)
	}
	if b.statements[node].Epoch < s.Epoch {
		b.statements[node] = s
	}
	c.unopened[pool] = b
	return true
}

// beginLocked reports whether this node must begin a new ledger: it is the first reachable member,
// and the pool has no ledger or a former member holds a part of it. A node on the minority side of
// a partition begins none.
//
// Ready lists the reachable members. Gone lists the former ones, which have left or were forgotten.
// Stopped members have shut down cleanly, and may return.
func (p *Pool) beginLocked() (Beginning, bool) {
	m := p.c.members.Load()
	if m.Minority || len(m.Ready) == 0 || m.Ready[0] != p.c.opts.Self {
		return Beginning{}, false
	}
	unbegun := p.ledger.Version() == 0
	if unbegun && len(p.ledger.Peers()) > 0 {
		return Beginning{}, false // whoever publishes a part has a ledger, which will arrive
	}
	// Settled means that only one ledger is open, so that the previous change has ended.
	// NeedsSuccessor means that a node that is gone still has a share in the newest ledger.
	if !unbegun && !(p.ledger.Settled() && p.ledger.NeedsSuccessor()) {
		return Beginning{}, false
	}
	// The present founders stay unless they are gone, even if this node does not know them as
	// members.
	founders := slices.Clone(m.Nodes)
	for _, id := range p.ledger.Founders() {
		if !slices.Contains(m.Gone, id) && !slices.Contains(founders, id) {
			founders = append(founders, id)
		}
	}
	// A member is excused if it has stopped, and holds no share that it could use after its return.
	// The new ledger need not wait for it.
	founders = slices.DeleteFunc(founders, p.ledger.IsExcused)
	slices.Sort(founders)
	// A ledger with First need not wait for unreachable members that have never published a
	// statement, so that a dead member does not keep a new pool closed. Any statement, even from a
	// node that is gone, shows that there was an earlier ledger, in which they may have shares.
	return Beginning{Founders: founders, First: unbegun && !p.ledger.HasStatements()}, true
}

// Stop returns the statements by which a stopping node gives its part of each pool away. recipients
// are the nodes that receive it. If there are none, or if more than one ledger is open, the
// statements only ask the other nodes to give nothing more to this node. This node's rate falls
// before the caller can send the statements.
func (c *Controller) Stop(now int64, recipients []uint64) (writes []Write) {
	if c.members.Load().count() == 1 {
		return nil
	}
	for _, p := range c.Pools() {
		p.mu.Lock()
		if p.ledger.Version() != 0 {
			writes = p.appendStatementLocked(p.ledger.Stop(recipients), writes)
			p.adoptLocked(now)
		}
		p.mu.Unlock()
	}
	return writes
}

// Begin returns the register that begins the first ledger of a pool, for the node that creates
// the pool. It returns false if a ledger exists.
func (c *Controller) Begin(tenant, name string) (Write, bool) {
	if c.HasLedger(tenant, name) {
		return Write{}, false
	}
	// An absent member could not pass its part on. It gets one like a new member when it is back.
	m := c.members.Load()
	isAbsent := func(id uint64) bool {
		return slices.Contains(m.Stopped, id) || !m.Minority && !slices.Contains(m.Ready, id)
	}
	founders := slices.DeleteFunc(slices.Clone(m.Nodes), isAbsent)
	value, err := EncodeBeginning(Beginning{Founders: founders, First: true})
	return Write{WriteLedger, tenant, name, value}, err == nil
}
