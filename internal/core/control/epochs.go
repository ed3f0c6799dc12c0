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

// Rows only grow, and each run writes its own, so no node can delete an agent by setting its rows
// to zero. Instead, a deletion is a register, and its version becomes part of the keys of the
// agent's buckets. The invariant is that a bucket whose key has an earlier version counts for
// nothing, whenever its rows arrive.
//
// Suppose that an agent has consumed 70 tokens, and A deletes it while B is cut off. The agent
// then consumes 5 at A, under the new key, and 10 at B, under the old one. When the partition
// ends, both nodes count 5. If A had only removed the rows, B's next page would bring the old
// consumption back.
//
// A reset is a second register. It fills the agent's buckets once, and keeps their rows and
// totals. The versions of both registers together are the agent's epoch.
//
// The version of a register is a timestamp of a hybrid logical clock.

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
// The bucket of a group belongs to no agent, and outlives every deletion. Once any agent was
// deleted or reset, a key that cannot be parsed counts as deleted.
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

// DeleteAgent deletes the rows and totals of the agent on every node. At its next call, the agent
// starts like a new one.
func (t *Epochs) DeleteAgent(now crdt.Instant, tenant, agent string) (wait commit.Wait, err error) {
	return t.write(now, crdt.RegisterKey{Space: crdt.SpaceAgent, Tenant: tenant, Name: agent})
}

// ResetOwn fills the limits that count an agent alone, and none that it shares.
func (t *Epochs) ResetOwn(now crdt.Instant, tenant, agent string) (wait commit.Wait, err error) {
	return t.writeReset(now, tenant, agent)
}

// ResetGroup fills the budgets that the agents of a policy share. group is the GroupName of the
// policy.
func (t *Epochs) ResetGroup(now crdt.Instant, tenant, group string) (wait commit.Wait, err error) {
	return t.writeReset(now, tenant, crdt.GroupResetName(group))
}

// write writes a register that has only a version. If two nodes write it at once, the later
// version wins, and has the effect of both. A deletion and a reset are separate registers, so that
// a later reset cannot replace a deletion.
func (t *Epochs) write(now crdt.Instant, key crdt.RegisterKey) (commit.Wait, error) {
	if err := t.regs.Admit(now, key.Tenant); err != nil {
		return commit.Wait{}, err
	}
	return t.regs.Set(now, key, crdt.Register{})
}

// writeReset writes the register of a reset. The second in which a reset is made becomes part of
// the keys of the new sums of budgets. So a further reset within the same second is dated to the
// next one.
//
// A time is misdated if it lies more than an hour ahead of this node's clock. A reset is not dated
// after such a time.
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

	// A wrong clock has dated the last reset into the future. The new version must be later still,
	// so the true date goes into the value.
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
// A prepaid balance has been paid for, so a reset neither fills nor empties it.
func (t *Epochs) LastReset(tenant, agent string, rule *ratelimit.Rule) int64 {
	if rule.Prepaid() {
		return 0
	}
	if rule.Scope == ratelimit.ScopeGroup {
		agent = crdt.GroupResetName(rule.Group)
	}
	return t.Of(tenant, agent).ResetDate.WallMS()
}
