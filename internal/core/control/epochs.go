package control

import (
	"encoding/binary"
	"maps"
	"sync/atomic"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/ratelimit"
)

// Epoch has the versions of an agent's last deletion and last reset. Reset is never below Deleted,
// because a deleted agent begins with full buckets, too.
type Epoch struct {
	Deleted   crdt.HLC // part of the keys of the agent's present buckets
	Reset     crdt.HLC
	ResetDate crdt.HLC // equals Reset, unless a wrong clock has moved that version ahead
}

// Epochs has the epochs of all agents that were ever deleted or reset, by tenant 0x00 agent.
// Calls read the maps without a lock, so a write replaces the map that it changes. With a single
// map, each of a million deletions would copy all the others.
type Epochs struct {
	node  *commit.Node
	regs  *register.Store
	used  atomic.Bool
	parts [epochParts]atomic.Pointer[map[string]Epoch]
}

const epochParts = 1024

// NewEpochs returns an empty table. The caller passes each deletion and reset to Apply.
func NewEpochs(node *commit.Node, regs *register.Store) *Epochs {
	return &Epochs{node: node, regs: regs}
}

// Any reports whether an agent was ever deleted or reset. Most nodes need no further lookup.
func (t *Epochs) Any() bool { return t.used.Load() }

func (t *Epochs) part(name string) *atomic.Pointer[map[string]Epoch] {
	return &t.parts[xxh3.HashString(name)%epochParts]
}

// Of returns the epoch of an agent.
func (t *Epochs) Of(tenant, agent string) Epoch {
	name := tenant + "\x00" + agent
	if m := t.part(name).Load(); m != nil {
		return (*m)[name]
	}
	return Epoch{}
}

// Lookup is Of for tenant 0x00 agent in a buffer.
func (t *Epochs) Lookup(name []byte) Epoch {
	if m := t.parts[xxh3.Hash(name)%epochParts].Load(); m != nil {
		return (*m)[string(name)]
	}
	return Epoch{}
}

// Deleted reports whether a bucket belongs to an agent that was deleted since.
func (t *Epochs) Deleted(key string) bool {
	if !t.Any() {
		return false
	}
	k, err := crdt.ParseBucketKey(key)
	if err != nil {
		return true
	}
	return k.Limit.Scope != crdt.ScopeGroup && k.Epoch < t.Of(k.Tenant, k.Agent).Deleted
}

// Apply records the register of a deletion or a reset, and returns the agent's new epoch.
func (t *Epochs) Apply(_ commit.Tx, k crdt.RegisterKey, reg crdt.Register) Epoch {
	e := t.Of(k.Tenant, k.Name)
	if k.Space == crdt.SpaceAgent {
		e.Deleted = reg.Version
	}
	if reg.Version >= e.Reset {
		e.Reset = reg.Version
		e.ResetDate = resetDate(&reg)
	}
	name := k.Tenant + "\x00" + k.Name
	part := t.part(name)
	next := make(map[string]Epoch)
	if have := part.Load(); have != nil {
		next = *have
	}
	if t.regs.Loaded() { // No call reads the map before.
		next = maps.Clone(next)
	}
	next[name] = e
	part.Store(&next)
	t.used.Store(true)
	return e
}

// ResetAgent fills the agent's buckets once on every node. Rows and totals stay.
func (t *Epochs) ResetAgent(now crdt.Instant, tenant, agent string) (wait commit.Wait, err error) {
	return t.write(now, crdt.RegisterKey{Space: crdt.SpaceReset, Tenant: tenant, Name: agent})
}

// DeleteAgent deletes the rows and totals of the agent on every node. Its next call starts as
// that of a new agent.
func (t *Epochs) DeleteAgent(now crdt.Instant, tenant, agent string) (wait commit.Wait, err error) {
	return t.write(now, crdt.RegisterKey{Space: crdt.SpaceAgent, Tenant: tenant, Name: agent})
}

// ResetOwn fills the limits that count an agent alone, and none that it shares.
func (t *Epochs) ResetOwn(now crdt.Instant, tenant, agent string) (wait commit.Wait, err error) {
	return t.writeReset(now, tenant, agent)
}

// ResetGroup fills the budgets that the agents of a policy share. group is the GroupName of the policy.
func (t *Epochs) ResetGroup(now crdt.Instant, tenant, group string) (wait commit.Wait, err error) {
	return t.writeReset(now, tenant, crdt.GroupResetName(group))
}

// write writes a register that has only a version: if two nodes write at once, the later version wins and undoes nothing.
// A deletion and a reset are two registers for the same reason.
func (t *Epochs) write(now crdt.Instant, key crdt.RegisterKey) (commit.Wait, error) {
	if err := t.regs.Admit(now, key.Tenant); err != nil {
		return commit.Wait{}, err
	}
	return t.regs.Set(now, key, crdt.Register{})
}

// writeReset writes the register of a reset, which consists of its version. The second of the version names the new sums, so a
// further reset within the same second is dated to the next one.
func (t *Epochs) writeReset(now crdt.Instant, tenant, name string) (wait commit.Wait, err error) {
	key := crdt.RegisterKey{Space: crdt.SpaceReset, Tenant: tenant, Name: name}
	last := t.Of(tenant, name)
	misdated := now.Misdated(last.Reset.WallMS())
	if date := last.ResetDate.WallMS(); !now.Misdated(date) {
		now.Wall = max(now.Wall, date-date%1000+1000)
	}
	if !misdated {
		return t.write(now, key)
	}

	// The version must exceed one that lies in the future, so the value has the date.
	if err := t.regs.Admit(now, tenant); err != nil {
		return commit.Wait{}, err
	}
	tx := t.node.Begin(now)
	defer tx.End()
	reg := crdt.Register{Version: t.regs.VersionAfter(now, last.Reset), Writer: t.node.ID, Value: binary.AppendVarint(nil, now.Wall)}
	if err := t.regs.Offer(tx, key.Encode(), reg, new(register.Seen)); err != nil {
		return commit.Wait{}, err
	}
	return t.node.RequestFlush(), nil
}

// resetDate returns when a reset was made.
func resetDate(reg *crdt.Register) crdt.HLC {
	if ms, n := binary.Varint(reg.Value); n > 0 {
		return crdt.NewHLC(ms, 0)
	}
	return reg.Version
}

// LastReset is when what a limit counts for an agent was last reset, in unix ms; 0 for never.
func (t *Epochs) LastReset(tenant, agent string, rule *ratelimit.Rule) int64 {
	if rule.Prepaid() {
		return 0
	}
	if rule.Scope == ratelimit.ScopeGroup {
		agent = crdt.GroupResetName(rule.Group)
	}
	return t.Of(tenant, agent).ResetDate.WallMS()
}
