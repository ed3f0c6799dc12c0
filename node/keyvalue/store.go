package keyvalue

import (
	"fmt"
	"strconv"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/errkind"
	"github.com/openclaw/clawd/node/bucket"
	"github.com/openclaw/clawd/node/commit"
	"github.com/openclaw/clawd/node/quota"
	"github.com/openclaw/clawd/node/register"
	"github.com/openclaw/clawd/node/replication"
)

// ErrType reports that a key holds a value of another type.
var ErrType = errkind.New(errkind.Conflict, "key holds a value of another type")

// Store is the key-value store: values are registers, and counters are rows.
type Store struct {
	node   *commit.Node
	regs   *register.Store
	cells  *bucket.Table
	quotas quota.Tenants
	feed   *Feed
}

// New returns the store of a node, and adds its space, its counters and its hook. Deleted keys are remembered for the time of
// tombstones.
func New(
	node *commit.Node, regs *register.Store, cells *bucket.Table, peers *replication.State, quotas quota.Tenants, tombstones time.Duration,
) *Store {
	s := &Store{node: node, regs: regs, cells: cells, quotas: quotas, feed: NewFeed(peers, tombstones)}
	regs.Add(register.Space{ID: crdt.SpaceKV, Changed: s.changed, Replacing: s.countValue, Expire: s.expired, Collect: s.mayDrop})
	cells.Add(bucket.Counters{Kind: crdt.KindCounter, Superseded: s.counterSuperseded})
	peers.Add(replication.Hooks{Durable: s.feed.follow})
	return s
}

// Write is what to store under a key.
type Write struct {
	Value       []byte
	ContentType string
	TTL         time.Duration // 0 = no expiry
	// Cond decides whether the write may replace the present entry. No other write of this node
	// comes in between. nil allows all.
	Cond func(have Entry, found bool) error
}

// Get reads a key.
func (s *Store) Get(now crdt.Instant, tenant, key string) (Entry, error) {
	e, found, err := s.read(now, tenant, key)
	if err == nil && !found {
		err = fmt.Errorf("key %q: %w", key, errkind.NotFound)
	}
	return e, err
}

func (s *Store) read(now crdt.Instant, tenant, key string) (Entry, bool, error) {
	reg, found, err := s.regs.Get(Key(tenant, key).Encode())
	if err != nil {
		return Entry{}, false, err
	}
	if found && IsValue(&reg, now.Wall) {
		return EntryOf(key, reg), true, nil
	}
	n, live, err := s.counterValue(tenant, key, EpochOf(&reg, now.Wall))
	return Entry{Key: key, Counter: true, Number: n, ExpiresAt: CounterExpiry(&reg, now.Wall)}, live, err
}

// counterValue reads a counter of an epoch; see EpochOf.
func (s *Store) counterValue(tenant, key string, epoch crdt.HLC) (n int64, live bool, err error) {
	total, live, err := s.cells.Total(crdt.KindCounter, crdt.CounterKey{Tenant: tenant, Name: key, Epoch: epoch}.Encode())
	n, _ = total.Int64()
	return n, live, err
}

// Put stores a register. The caller may answer after the wait.
func (s *Store) Put(now crdt.Instant, tenant, key string, w Write) (e Entry, created bool, wait commit.Wait, err error) {
	reg, wait, err := s.regs.Update(now, Key(tenant, key), func(have crdt.Register, found bool) (crdt.Register, error) {
		visible := found && IsValue(&have, now.Wall)
		if !visible {
			if _, live, err := s.counterValue(tenant, key, EpochOf(&have, now.Wall)); err != nil {
				return crdt.Register{}, err
			} else if live {
				return crdt.Register{}, fmt.Errorf("key %q is a counter: %w", key, ErrType)
			}
		}
		created = !visible
		if w.Cond != nil {
			if err := w.Cond(EntryOf(key, have), visible); err != nil {
				return crdt.Register{}, err
			}
		}
		next := crdt.Register{Value: w.Value, Meta: w.ContentType}
		if w.TTL > 0 {
			next.ExpiresAt = now.Wall + w.TTL.Milliseconds()
		}
		return next, s.mayStore(now, tenant, visibleSize(key, &have, now.Wall), registerSize(key, &next))
	})
	return EntryOf(key, reg), created, wait, err
}

// Delete deletes a register or a counter, leaving a tombstone.
func (s *Store) Delete(now crdt.Instant, tenant, key string, cond func(have Entry, found bool) error) (wait commit.Wait, err error) {
	if err := s.mayStore(now, tenant, 0, 0); err != nil {
		return commit.Wait{}, err
	}
	_, wait, err = s.regs.Update(now, Key(tenant, key), func(have crdt.Register, found bool) (crdt.Register, error) {
		e, visible := EntryOf(key, have), found && IsValue(&have, now.Wall)
		tombstone := crdt.Register{Deleted: true}
		if !visible {
			tombstone.Meta = counterTombstone
			n, live, err := s.counterValue(tenant, key, EpochOf(&have, now.Wall))
			if err != nil {
				return crdt.Register{}, err
			}
			if !live {
				return crdt.Register{}, fmt.Errorf("key %q: %w", key, errkind.NotFound)
			}
			e = Entry{Key: key, Counter: true, Number: n}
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

// Increment adds to a counter, which begins at 0, and returns its new value on this node.
func (s *Store) Increment(now crdt.Instant, tenant, key string, by int64) (n int64, wait commit.Wait, err error) {
	reg, found, err := s.regs.Get(Key(tenant, key).Encode())
	if err != nil {
		return 0, wait, err
	}
	if found && IsValue(&reg, now.Wall) {
		return 0, wait, fmt.Errorf("key %q is not a counter: %w", key, ErrType)
	}
	name := crdt.CounterKey{Tenant: tenant, Name: key, Epoch: EpochOf(&reg, now.Wall)}.Encode()
	return s.cells.Increment(now, name, by, func(fresh bool) error { return s.admitIncrement(now, tenant, key, fresh) })
}

// Expire sets when a value or a counter expires, in unix ms; 0 is never. The caller may answer after the wait.
func (s *Store) Expire(now crdt.Instant, tenant, key string, at int64) (wait commit.Wait, err error) {
	return s.replace(now, tenant, key, func(have *crdt.Register) (crdt.Register, error) {
		if have.Visible(now.Wall) {
			return crdt.Register{Value: have.Value, Meta: have.Meta, ExpiresAt: at}, nil
		}
		_, live, err := s.counterValue(tenant, key, have.Version)
		if err == nil && !live {
			err = fmt.Errorf("key %q: %w", key, errkind.NotFound)
		}
		return ReferenceTo(have.Version, at), err
	})
}

// Count makes a counter of a value that is a number; its expiry stays. Nodes that do so at the same time count together, but
// a number other than 0 then counts once for each.
func (s *Store) Count(now crdt.Instant, tenant, key string) error {
	n := int64(0)
	_, err := s.replace(now, tenant, key, func(have *crdt.Register) (next crdt.Register, err error) {
		if !IsValue(have, now.Wall) {
			return crdt.Register{}, errIsCounter
		}
		if n, err = strconv.ParseInt(string(have.Value), 10, 64); err != nil {
			return crdt.Register{}, fmt.Errorf("key %q is not a number: %w", key, ErrType)
		}
		return ReferenceTo(have.Version, have.ExpiresAt), nil
	})
	if err == nil {
		_, _, err = s.Increment(now, tenant, key, n)
	}
	if err == errIsCounter { //nolint:errorlint // it is never wrapped
		return nil
	}
	return err
}

// errIsCounter ends Count if there is nothing to do.
var errIsCounter = fmt.Errorf("the key is a counter: %w", ErrType)

// replace writes the register of a key within the quotas of its tenant.
func (s *Store) replace(
	now crdt.Instant, tenant, key string, next func(have *crdt.Register) (crdt.Register, error),
) (wait commit.Wait, err error) {
	_, wait, err = s.regs.Update(now, Key(tenant, key), func(have crdt.Register, _ bool) (crdt.Register, error) {
		reg, err := next(&have)
		if err == nil {
			err = s.mayStore(now, tenant, visibleSize(key, &have, now.Wall), registerSize(key, &reg))
		}
		return reg, err
	})
	return wait, err
}

// counterSuperseded reports whether a register or a deletion has ended the epoch of a counter
// row.
func (s *Store) counterSuperseded(key string) bool {
	k, err := crdt.ParseCounterKey(key)
	if err != nil {
		return true
	}
	reg, found, err := s.regs.Get(Key(k.Tenant, k.Name).Encode())
	if err != nil {
		s.node.Store.Fail(err)
	}
	return err == nil && found && k.Epoch < OldestEpoch(&reg)
}

// changed deletes the counter that a register has replaced or deleted.
func (s *Store) changed(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	keys, err := s.cells.Keys(crdt.KindCounter, crdt.AgentPrefix(k.Tenant, k.Name))
	if err != nil {
		s.node.Store.Fail(err)
		return
	}
	for _, key := range keys {
		if ck, err := crdt.ParseCounterKey(key); err != nil || ck.Epoch >= OldestEpoch(&reg) {
			continue
		}
		hadRows, err := s.cells.Delete(tx, crdt.KindCounter, key)
		if err != nil {
			s.node.Store.Fail(err)
			return
		}
		if t := s.quotas.Of(k.Tenant); t != nil && hadRows {
			entry, size := CounterSize(k.Tenant, k.Name)
			t.KVBytes.Change(entry, size, 0)
		}
	}
}

// expired deletes the counter of a reference that has expired. It reports whether watchers learn of a deletion: since the expiry,
// the key may have become a counter, of which they know.
func (s *Store) expired(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) (deleted bool, err error) {
	_, counter, err := s.counterValue(k.Tenant, k.Name, reg.Version)
	if _, refers := IsReference(&reg); refers && err == nil {
		s.changed(tx, k, crdt.Register{Version: reg.Version, Deleted: true})
	}
	return !counter, err
}

// mayDrop reports whether a deleted or expired register is not the epoch of a counter, deleted or live, which nodes would not find
// without it.
func (s *Store) mayDrop(_ commit.Tx, k crdt.RegisterKey, reg crdt.Register) bool {
	if reg.Meta == counterTombstone && reg.Deleted {
		return false
	}
	_, live, err := s.counterValue(k.Tenant, k.Name, reg.Version)
	return !live && err == nil
}
