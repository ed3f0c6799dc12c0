package keyvalue

import (
	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/commit"
	"github.com/openclaw/clawd/node/quota"
)

// CounterSize returns the entry of a counter in its tenant's count of stored bytes, and its size there. Counters come before values.
func CounterSize(tenant, key string) (entry string, size int64) {
	return "c" + tenant + "\x00" + key, int64(len(tenant) + 1 + len(key) + 8)
}

// ValueSize is CounterSize for a register.
func ValueSize(key string, reg *crdt.Register, wall int64) (entry string, size int64) {
	return "r" + key, visibleSize(key, reg, wall)
}

func visibleSize(key string, reg *crdt.Register, wall int64) int64 {
	if !reg.Visible(wall) {
		return 0
	}
	return registerSize(key, reg)
}

func registerSize(key string, reg *crdt.Register) int64 {
	return int64(len(key) + len(reg.Value) + len(reg.Meta))
}

// mayStore checks the tenant's quotas and the write backlog for a key that grows from one size to another.
func (s *Store) mayStore(now crdt.Instant, tenant string, from, to int64) error {
	if err := s.regs.RoomToWrite(); err != nil {
		return err
	}
	t := s.quotas.Of(tenant)
	if t == nil {
		return nil
	}
	if err := quota.CheckChange(now, t); err != nil {
		return err
	}
	if most := t.Quota().KVBytes; most > 0 && to > from && t.KVBytes.Size()+to-from > most {
		return t.Exceeds(access.KVBytes, 0)
	}
	return nil
}

// countValue counts the change of a register against the tenant's quotas.
func (s *Store) countValue(tx commit.Tx, key string, have, next crdt.Register, own bool) {
	if !s.quotas.Any() {
		return
	}
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return
	}
	t := s.quotas.Of(k.Tenant)
	if t == nil {
		return
	}
	if own {
		t.Changed(tx.Now.Mono, 1)
	}
	entry, size := ValueSize(k.Name, &next, tx.Now.Wall)
	t.KVBytes.Change(entry, visibleSize(k.Name, &have, tx.Now.Wall), size)
}

// admitIncrement checks the quotas for a change of a counter, and counts it.
func (s *Store) admitIncrement(now crdt.Instant, tenant, key string, fresh bool) error {
	t := s.quotas.Of(tenant)
	if t == nil {
		return nil
	}
	entry, size := "", int64(0)
	if fresh {
		entry, size = CounterSize(tenant, key)
	}
	if err := s.mayStore(now, tenant, 0, size); err != nil {
		return err
	}
	t.Changed(now.Mono, 1)
	if size > 0 && t.Quota().KVBytes > 0 {
		t.KVBytes.Change(entry, 0, size)
	}
	return nil
}
