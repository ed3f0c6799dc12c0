package replica

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/keyvalue"
	"github.com/openclaw/clawd/storage"
)

// ErrOverflow: a counter would leave the range of a signed 64-bit integer.
var ErrOverflow = errors.New("counter out of range")

// KVWrite is what to store under a key.
type KVWrite struct {
	Value       []byte
	ContentType string
	TTL         time.Duration // 0 = no expiry
	// Cond decides whether the write may replace the present entry. No other write of this node
	// comes in between. nil allows all.
	Cond func(have KVEntry, found bool) error
}

// keyValues is the key-value store: values are registers, and counters are rows.
type keyValues struct {
	*registerStore
	cells    *cellTable
	members  *replication // whose clocks decide when a value has expired
	expiring expiryQueue  // guarded by the merge lock
}

// KVGet reads a key.
func (kv *keyValues) KVGet(now Instant, tenant, key string) (KVEntry, error) {
	e, found, err := kv.kvRead(now, tenant, key)
	if err == nil && !found {
		err = fmt.Errorf("key %q: %w", key, ErrNotFound)
	}
	return e, err
}

func (kv *keyValues) kvRead(now Instant, tenant, key string) (KVEntry, bool, error) {
	reg, found, err := kv.register(keyvalue.Key(tenant, key).Encode())
	if err != nil {
		return KVEntry{}, false, err
	}
	if found && keyvalue.IsValue(&reg, now.Wall) {
		return keyvalue.EntryOf(key, reg), true, nil
	}
	n, live, err := kv.counterValue(tenant, key, keyvalue.EpochOf(&reg, now.Wall))
	return KVEntry{Key: key, Counter: true, Number: n, ExpiresAt: keyvalue.CounterExpiry(&reg, now.Wall)}, live, err
}

// counterValue reads a counter of an epoch, see epochOf.
func (kv *keyValues) counterValue(tenant, key string, epoch crdt.HLC) (n int64, live bool, err error) {
	name := appendCellKey(nil, crdt.KindCounter, crdt.CounterKey{Tenant: tenant, Name: key, Epoch: epoch}.Encode())
	sh, hash := kv.cells.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if c := sh.find(hash, name); c != nil {
		n, _ = c.total().Int64()
		return n, true, nil
	}
	found, err := kv.store.Cell(crdt.KindCounter, string(name[1:]), &sh.scratch)
	if err != nil || !found {
		return 0, false, err
	}
	n, _ = sh.scratch.Total.Int64()
	return n, true, nil
}

// KVPut stores a register. The caller may answer once wait is durable.
func (kv *keyValues) KVPut(now Instant, tenant, key string, w KVWrite) (e KVEntry, created bool, wait uint64, err error) {
	reg, wait, err := kv.writeRegister(now, keyvalue.Key(tenant, key), func(have crdt.Register, found bool) (crdt.Register, error) {
		visible := found && keyvalue.IsValue(&have, now.Wall)
		if !visible {
			if _, live, err := kv.counterValue(tenant, key, keyvalue.EpochOf(&have, now.Wall)); err != nil {
				return crdt.Register{}, err
			} else if live {
				return crdt.Register{}, fmt.Errorf("key %q is a counter: %w", key, ErrConflict)
			}
		}
		created = !visible
		if w.Cond != nil {
			if err := w.Cond(keyvalue.EntryOf(key, have), visible); err != nil {
				return crdt.Register{}, err
			}
		}
		next := crdt.Register{Value: w.Value, Meta: w.ContentType}
		if w.TTL > 0 {
			next.ExpiresAt = now.Wall + w.TTL.Milliseconds()
		}
		return next, kv.mayStore(now, tenant, kvSize(key, &have, now.Wall), registerSize(key, &next))
	})
	return keyvalue.EntryOf(key, reg), created, wait, err
}

// KVDelete deletes a register or a counter, leaving a tombstone.
func (kv *keyValues) KVDelete(now Instant, tenant, key string, cond func(have KVEntry, found bool) error) (wait uint64, err error) {
	if err := kv.mayStore(now, tenant, 0, 0); err != nil {
		return 0, err
	}
	_, wait, err = kv.writeRegister(now, keyvalue.Key(tenant, key), func(have crdt.Register, found bool) (crdt.Register, error) {
		e, visible := keyvalue.EntryOf(key, have), found && keyvalue.IsValue(&have, now.Wall)
		tombstone := crdt.Register{Deleted: true}
		if !visible {
			tombstone.Meta = counterTombstone
			n, live, err := kv.counterValue(tenant, key, keyvalue.EpochOf(&have, now.Wall))
			if err != nil {
				return crdt.Register{}, err
			}
			if !live {
				return crdt.Register{}, fmt.Errorf("key %q: %w", key, ErrNotFound)
			}
			e = KVEntry{Key: key, Counter: true, Number: n}
		}
		if cond != nil {
			if err := cond(e, true); err != nil {
				return crdt.Register{}, err
			}
		}
		return tombstone, nil
	})
	return wait, err
}

// counterTombstone marks the tombstone of a counter. Its version is the epoch in which the
// counter begins again, so it is never deleted: members would delete it one after the other,
// and count in two epochs meanwhile.
const counterTombstone = "counter"

// KVIncrement adds to a counter, which begins at 0, and returns its new value on this node.
func (kv *keyValues) KVIncrement(now Instant, tenant, key string, by int64) (n int64, wait uint64, err error) {
	reg, found, err := kv.register(keyvalue.Key(tenant, key).Encode())
	if err != nil {
		return 0, 0, err
	}
	if found && keyvalue.IsValue(&reg, now.Wall) {
		return 0, 0, fmt.Errorf("key %q is not a counter: %w", key, ErrConflict)
	}
	name := appendCellKey(nil, crdt.KindCounter, crdt.CounterKey{Tenant: tenant, Name: key, Epoch: keyvalue.EpochOf(&reg, now.Wall)}.Encode())
	sh, hash := kv.cells.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c := sh.find(hash, name)
	if c == nil {
		if err = kv.cells.roomLocked(sh); err == nil {
			c, err = kv.cells.loadLocked(sh, hash, name, now, true)
		}
		if err != nil {
			return 0, 0, err
		}
	}
	if err := kv.countCounter(now, tenant, c, name); err != nil {
		return 0, 0, err
	}
	have, exact := c.total().Int64()
	up, down := c.own.Consumed+c.pendingConsumed, c.own.Refunded+c.rares().pendingRefunded // until all members have the row, see writeOwnRow
	if sum := have + by; !exact || by > 0 && sum < have || by < 0 && sum > have || max(up, down) > 1<<63 {
		return 0, 0, fmt.Errorf("key %q: %w", key, ErrOverflow)
	}
	kv.cells.captureIfDueLocked(sh, c)
	if by >= 0 {
		c.consume(uint64(by))
	} else {
		c.giveBack(uint64(-(by + 1)) + 1) // also right for the least int64
	}
	kv.cells.markDirtyLocked(sh, c)
	c.used = tickOf(now.Mono)
	kv.cells.requestFlush()
	return have + by, kv.cells.nextFlush.Load(), nil
}

// counterSuperseded reports whether a register or a deletion has ended the epoch of a counter
// row.
func (kv *keyValues) counterSuperseded(key string) bool {
	k, err := crdt.ParseCounterKey(key)
	if err != nil {
		return true
	}
	reg, found, err := kv.register(keyvalue.Key(k.Tenant, k.Name).Encode())
	if err != nil {
		kv.store.Fail(err)
	}
	return err == nil && found && k.Epoch < keyvalue.OldestEpoch(&reg)
}

// kvChanged deletes the counter that a register has replaced or deleted, and notes when the
// register expires.
func (kv *keyValues) kvChanged(k crdt.RegisterKey, reg crdt.Register) {
	if reg.ExpiresAt != 0 && !reg.Deleted {
		kv.expiring.add(reg.ExpiresAt, k.Encode())
	}
	prefix := crdt.AgentPrefix(k.Tenant, k.Name)
	var keys []string
	err := kv.store.Cells(crdt.KindCounter, prefix, "", func(key string, _ *storage.Cell) bool {
		keys = append(keys, key)
		return true
	})
	if err != nil {
		kv.store.Fail(err)
		return
	}
	oldest := keyvalue.OldestEpoch(&reg)
	base := appendCellKey(nil, crdt.KindCounter, prefix)
	sh, hash := kv.cells.locate(base)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.each(hash, base, func(c *cell) {
		if key := c.key(); !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	})
	for _, key := range keys {
		ck, err := crdt.ParseCounterKey(key)
		if err != nil || ck.Epoch >= oldest {
			continue
		}
		name := appendCellKey(nil, crdt.KindCounter, key)
		c, err := kv.cells.lookupLocked(sh, hash, name, Instant{}, false)
		if err != nil {
			kv.store.Fail(err)
			return
		}
		if c != nil {
			kv.cells.captureIfDueLocked(sh, c)
			kv.noteCounterGone(k.Tenant, c, name)
			kv.cells.voidLocked(sh, c)
		}
	}
}

// unsaved lists the cells that the store may not have yet, some of them twice.
func (sh *shard) unsaved() [][]*cell {
	if sh.flushing == nil {
		return [][]*cell{sh.dirty, sh.deferred}
	}
	return [][]*cell{sh.flushing.list, sh.dirty, sh.deferred}
}
