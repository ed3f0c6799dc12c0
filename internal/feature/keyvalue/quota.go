package keyvalue

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/quota"
)

// CounterSize returns the entry of a counter in its tenant's count of stored bytes, and its size there. A recount needs the entries
// in ascending order: counters, values, members.
func CounterSize(tenant, key string) (entry string, size int64) {
	return "c" + tenant + "\x00" + key, counterBytes(tenant, key)
}

// RegisterSize is CounterSize for a value or the member of a set.
func RegisterSize(space byte, name string, reg *crdt.Register, wall int64) (entry string, size int64) {
	return string(space) + name, visibleBytes(name, reg, wall)
}

func counterBytes(tenant, key string) int64 { return int64(len(tenant) + 1 + len(key) + 8) }

func visibleBytes(name string, reg *crdt.Register, wall int64) int64 {
	if !reg.Visible(wall) {
		return 0
	}
	return registerBytes(name, reg)
}

func registerBytes(name string, reg *crdt.Register) int64 {
	return int64(len(name) + reg.Size() + len(reg.Meta))
}

// admit checks the write backlog and the tenant's quotas for a change by which the stored bytes grow.
func (t *Txn) admit(growth int64) error {
	room := t.store.regs.RoomToWrite
	if growth < 0 {
		room = t.store.regs.RoomToShrink
	}
	if err := room(); err != nil {
		return err
	}
	return t.checkQuotas(growth)
}

func (t *Txn) checkQuotas(growth int64) error {
	tenant := t.store.quotas.Of(t.tenant)
	if tenant == nil {
		return nil
	}
	if err := quota.CheckChange(t.Now, tenant); err != nil {
		return err
	}
	if most := tenant.Quota().KVBytes; most > 0 && growth > 0 && tenant.KVBytes.Size()+t.growth+growth > most {
		return tenant.Exceeds(access.KVBytes, 0)
	}
	t.growth += growth
	return nil
}

// tenantOf returns the tenant of a register if a quota bounds it.
func (s *Store) tenantOf(name string) (*access.Tenant, crdt.RegisterKey) {
	if !s.quotas.Any() {
		return nil, crdt.RegisterKey{}
	}
	k, err := crdt.ParseRegisterKey(name)
	if err != nil {
		return nil, k
	}
	return s.quotas.Of(k.Tenant), k
}

// countRegister counts the change of a value or a member against the tenant's quotas.
func (s *Store) countRegister(tx commit.Tx, name string, have, next *crdt.Register, own bool) {
	t, k := s.tenantOf(name)
	if t == nil {
		return
	}
	if own {
		t.Changed(tx.Now.Mono, 1)
	}
	entry, size := RegisterSize(k.Space, k.Name, next, tx.Now.Wall)
	t.KVBytes.Change(entry, visibleBytes(k.Name, have, tx.Now.Wall), size)
}

// chargeChange counts a register that this node writes against the tenant's share of changes.
func (s *Store) chargeChange(tx commit.Tx, name string) {
	if t, _ := s.tenantOf(name); t != nil {
		t.Changed(tx.Now.Mono, 1)
	}
}

// chargeIncrement counts the change of a counter, which may be new.
func (s *Store) chargeIncrement(tx commit.Tx, tenant, key string, fresh bool) {
	t := s.quotas.Of(tenant)
	if t == nil {
		return
	}
	t.Changed(tx.Now.Mono, 1)
	if fresh && t.Quota().KVBytes > 0 {
		entry, size := CounterSize(tenant, key)
		t.KVBytes.Change(entry, 0, size)
	}
}
