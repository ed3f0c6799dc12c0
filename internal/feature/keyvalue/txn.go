package keyvalue

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// The bounds of a transaction, which stays in memory until it ends.
const (
	MaxTxnKeys  = 10_000
	MaxTxnBytes = 16 << 20 // of the values that it reads and writes
)

// Txn is a transaction on the keys of one tenant. It sees its own writes, and Commit applies all of them to one flush. A method that
// fails has no effect.
//
// It holds a lock of its tenant, and takes the state lock only in Commit. A write of a peer that arrives meanwhile is concurrent with it,
// and merges as it would afterwards.
type Txn struct {
	Now crdt.Instant
	// Position, unless it is nil, receives what the transaction reads.
	Position *Position
	// Async lets Commit leave the writes to the next periodic flush, as long as the disk keeps up. It does not go with a Position.
	Async bool
	// Decided reports that no other node runs the same reads and writes at this time. Set then
	// stores every number as a value; see beginsWindow.
	Decided bool

	store     *Store
	tenant    string
	lock      *tenantLock
	locks     *tenantLocks // that have the lock
	clustered bool
	items     []*item
	byKey     map[string]*item // of all items but the first
	first     item
	members   []memberWrite
	bytes     int   // of values
	growth    int64 // of what the tenant stores
	// forgetsValues is for a transaction that only deletes, and may touch more than MaxTxnBytes.
	forgetsValues bool
	// confirms reports that a deletion was left out because of another one, which may not be on disk yet.
	confirms bool
}

// item is a key that a transaction has touched.
type item struct {
	name    string // of its register
	seen    register.Seen
	reg     crdt.Register
	written bool
	keyState
	missed bool // Get has reported that it is absent

	wasCounter bool // when the transaction began
	epoch      crdt.HLC
	begun      bool // the counter of the epoch is new
	counted    bool
	delta      Decimal
	initial    *initial

	expiryName    string // "" = not read
	seenExpiry    register.Seen
	expiry        expiry
	expiryWritten bool
}

// tenantLock orders the transactions of one tenant.
type tenantLock struct {
	sync.Mutex
	users int // tenantLocks.mu guards it
}

// tenantLocks has the locks that are in use. They are taken before all locks of package commit.
type tenantLocks struct {
	mu    sync.Mutex
	locks map[string]*tenantLock
	spare *tenantLock
}

func (l *tenantLocks) lock(tenant string) *tenantLock {
	l.mu.Lock()
	lock := l.locks[tenant]
	if lock == nil {
		if lock, l.spare = l.spare, nil; lock == nil {
			lock = new(tenantLock)
		}
		l.locks[tenant] = lock
	}
	lock.users++
	l.mu.Unlock()
	lock.Lock()
	return lock
}

func (l *tenantLocks) unlock(tenant string, lock *tenantLock) {
	lock.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	if lock.users--; lock.users == 0 {
		delete(l.locks, tenant)
		l.spare = lock
	}
}

// Begin waits for the other transactions of a tenant, and then reads the clock. The caller must call End.
func (s *Store) Begin(tenant string, clock func() crdt.Instant) *Txn {
	return s.begin(&s.tenants, tenant, clock)
}

func (s *Store) begin(locks *tenantLocks, tenant string, clock func() crdt.Instant) *Txn {
	t, ok := s.txns.Get().(*Txn)
	if !ok {
		t = new(Txn)
	}
	t.store, t.tenant = s, tenant
	t.locks, t.lock = locks, locks.lock(tenant)
	t.Now, t.clustered = clock(), s.Clustered()
	return t
}

// End ends the transaction, and discards its writes unless Commit has applied them.
func (t *Txn) End() {
	s, items := t.store, t.items[:0]
	t.locks.unlock(t.tenant, t.lock)
	clear(t.items)
	*t = Txn{items: items}
	s.txns.Put(t)
}

// item returns a key as the transaction has left it so far.
func (t *Txn) item(key string) (*item, error) {
	it, err := t.find(key, t.forgetsValues)
	if err == nil && it.reg.Omitted != 0 && !t.forgetsValues { // a write that needed only the head has failed
		err = t.load(it, key, false)
	}
	return it, err
}

// head is item for a write that replaces the value, and so does not read a large one.
func (t *Txn) head(key string) (*item, error) { return t.find(key, true) }

func (t *Txn) find(key string, headOnly bool) (*item, error) {
	if len(t.items) > 0 && t.first.entry.Key == key {
		return &t.first, nil
	}
	if it := t.byKey[key]; it != nil {
		return it, nil
	}
	if len(t.items) == MaxTxnKeys {
		return nil, fmt.Errorf("%w: a transaction may use at most %d keys: divide it", errkind.TooLarge, MaxTxnKeys)
	}
	it := &t.first
	if len(t.items) > 0 {
		it = new(item)
	}
	if err := t.load(it, key, headOnly); err != nil {
		return nil, err
	}
	if t.items = append(t.items, it); len(t.items) == 2 {
		t.byKey = make(map[string]*item)
	}
	if len(t.items) > 1 {
		t.byKey[key] = it
	}
	return it, nil
}

func (t *Txn) load(it *item, key string, headOnly bool) error {
	r := reading{now: t.Now, key: Key(t.tenant, key), position: t.Position, headOnly: headOnly}
	if err := t.store.read(&r); err != nil {
		return err
	}
	if t.forgetsValues && IsValue(&r.seen.Register, t.Now.Wall) {
		r.seen = r.seen.WithoutValue()
		r.entry.Value = nil
	}
	if err := t.hold(len(r.seen.Value)); err != nil {
		return err
	}
	it.name = r.name
	it.seen = r.seen
	it.reg = r.seen.Register
	it.keyState = r.keyState
	it.wasCounter = it.found && it.entry.Counter
	it.epoch = EpochOf(&it.reg, t.Now.Wall)
	return nil
}

// hold counts bytes that stay in memory.
func (t *Txn) hold(bytes int) error {
	if t.bytes+bytes > MaxTxnBytes {
		return fmt.Errorf("%w: a transaction may read and write at most %d bytes: divide it", errkind.TooLarge, MaxTxnBytes)
	}
	t.bytes += bytes
	return nil
}

// Get reads a key, without the members of a set.
func (t *Txn) Get(key string) (e Entry, found bool, err error) {
	it, err := t.item(key)
	if err != nil {
		return Entry{}, false, err
	}
	it.missed = !it.found
	return it.entry, it.found, nil
}

// Write is what to store under a key.
type Write struct {
	Value       []byte
	ContentType string
	TTL         time.Duration // 0 = no expiry
	Cond        Condition
}

// Condition decides whether a write may replace the present entry. No other write of this node comes in between. nil allows all.
// The entry lacks a large value.
type Condition = func(have Entry, found bool) error

// Put stores a value under a key that is absent or has a value.
func (t *Txn) Put(key string, w Write) (e Entry, created bool, err error) {
	it, err := t.head(key)
	if err != nil {
		return Entry{}, false, err
	}
	if it.found && (it.entry.Counter || it.entry.Set) {
		return Entry{}, false, fmt.Errorf("key %q is a %s: %w", key, it.entry.kind(), ErrType)
	}
	if w.Cond != nil {
		if err := w.Cond(it.entry, it.found); err != nil {
			return Entry{}, false, err
		}
	}
	created, next := !it.found, crdt.Register{Value: w.Value, Meta: w.ContentType}
	if w.TTL > 0 {
		next.ExpiresAt = t.Now.Wall + w.TTL.Milliseconds()
	}
	err = t.write(it, next)
	return EntryOf(key, it.reg), created, err
}

// Set replaces a key of any type with a value; but see beginsWindow.
func (t *Txn) Set(key string, value []byte, contentType string, expiresAt int64) error {
	it, err := t.head(key)
	if err != nil {
		return err
	}
	if n, ok := t.beginsWindow(it, value, expiresAt); ok && expiresAt > t.Now.Wall {
		return t.beginWindow(it, n, expiresAt)
	}
	return t.write(it, crdt.Register{Value: value, Meta: contentType, ExpiresAt: expiresAt})
}

// Delete deletes a key of any type. If the key is not found and there is no condition, it deletes what other nodes have.
func (t *Txn) Delete(key string, cond Condition) (found bool, err error) {
	it, err := t.head(key)
	if err != nil {
		return false, err
	}
	if !it.found && (cond != nil || !t.clustered) {
		t.confirms = t.confirms || t.store.regs.IsUnsaved(it.name)
		return false, nil
	}
	if cond != nil {
		if err := cond(it.entry, true); err != nil {
			return true, err
		}
	}
	found, tombstone := it.found, crdt.Register{Deleted: true}
	if found && it.entry.Counter || !found && it.reg.Meta == counterTombstone {
		tombstone.Meta = counterTombstone
	}
	return found, t.write(it, tombstone)
}

// write replaces a key with a value or a tombstone, at a new version.
func (t *Txn) write(it *item, next crdt.Register) error {
	if err := t.stamp(it, &next, 0); err != nil {
		return err
	}
	return t.replace(it, next, 0)
}

// stamp gives a register a version that is later than all that this node knows of its key, and than floor.
func (t *Txn) stamp(it *item, next *crdt.Register, floor crdt.HLC) error {
	if err := t.loadExpiry(it); err != nil {
		return err
	}
	next.Version, next.Writer = t.store.versionAfter(t.Now, max(it.reg.Version, it.expiry.version, floor)), t.store.node.ID
	return nil
}

// replace replaces the register of a key, and ends its counter or set. The key grows by more bytes than those of the register.
func (t *Txn) replace(it *item, next crdt.Register, more int64) (err error) {
	key, wall := it.entry.Key, t.Now.Wall
	var removals []memberWrite
	freed := visibleBytes(key, &it.reg, wall)
	if it.found && it.entry.Counter {
		freed += counterBytes(t.tenant, key)
	} else if it.found && it.entry.Set {
		if removals, err = t.emptied(it); err != nil {
			return err
		}
	}
	if !next.Deleted {
		if err := t.store.regs.RoomToGrow(); err != nil {
			return err
		}
	}
	if err := t.hold(len(next.Value)); err != nil {
		return err
	}
	if err := t.admit(visibleBytes(key, &next, wall) + more - freed); err != nil {
		t.bytes -= len(next.Value)
		return err
	}
	t.members = append(t.members, removals...)
	it.reg, it.written = next, true
	it.counted = false
	it.begun = false
	it.delta = Decimal{}
	it.initial = nil
	if it.entry, it.found = (Entry{Key: key}), IsValue(&next, wall); it.found {
		it.entry = EntryOf(key, next)
	}
	return nil
}

// Commit applies the writes. The caller may answer after the wait. An error means that the store has failed, and writes nothing more.
func (t *Txn) Commit() (commit.Wait, error) {
	s := t.store
	if !t.writes() && t.confirms && !t.Async {
		return s.node.RequestFlush(), nil
	}
	if !t.writes() {
		return commit.Wait{}, nil
	}
	tx := s.node.Begin(t.Now)
	defer tx.End()
	if !t.isOneStep() {
		for _, it := range t.items {
			s.edits.begin(tx, it.entry.Key)
		}
	}
	s.alone = !t.clustered
	err := t.apply(tx)
	s.alone = false
	s.edits.end(tx)
	s.check(err)
	if t.Position != nil {
		t.Position.unsaved = true
	}
	if t.Async && !s.node.Lagging() && !s.regs.Crowded() {
		return commit.Wait{}, err
	}
	return s.node.RequestFlush(), err
}

// isOneStep reports whether the transaction only adds a whole number to one counter.
func (t *Txn) isOneStep() bool {
	hasOneKey := len(t.items) == 1 && len(t.members) == 0
	return hasOneKey && !t.first.written && t.first.delta.Fraction == 0
}

// OnlyCounts reports whether the transaction has changed counters or their expiries, and nothing else.
func (t *Txn) OnlyCounts() bool {
	changesOther := func(it *item) bool { return it.changed() && !it.entry.Counter }
	return t.writes() && len(t.members) == 0 && !slices.ContainsFunc(t.items, changesOther)
}

// Changes yields each key that the transaction has changed, and whether that key is now a counter.
func (t *Txn) Changes(yield func(key string, isCounter bool) bool) {
	for _, it := range t.items {
		mayChangeMembers := it.entry.Set && len(t.members) > 0
		if (it.changed() || mayChangeMembers) && !yield(it.entry.Key, it.entry.Counter) {
			return
		}
	}
}

func (it *item) changed() bool { return it.written || it.counted || it.expiryWritten }

func (t *Txn) writes() bool {
	return slices.ContainsFunc(t.items, (*item).changed) || len(t.members) > 0
}

func (t *Txn) apply(tx commit.Tx) error {
	for _, it := range t.items {
		if err := t.applyItem(tx, it); err != nil {
			return err
		}
	}
	for i := range t.members {
		w := &t.members[i]
		if err := t.store.regs.Offer(tx, w.name, w.reg, &register.Seen{}); err != nil {
			return err
		}
	}
	t.store.reconcile(tx)
	return nil
}

func (t *Txn) applyItem(tx commit.Tx, it *item) error {
	s, key := t.store, it.entry.Key
	if it.expiryWritten {
		if err := s.regs.Offer(tx, it.expiryName, it.expiry.note(), &it.seenExpiry); err != nil {
			return err
		}
		if it.found && it.wasCounter && it.seen.Visible(t.Now.Wall) {
			s.reviewExpiry(it.name, expiry{at: it.expiry.at, version: it.expiry.version}) // a peer's extension of the last window may hide the one that this node has begun
		}
	}
	overtaken := t.clustered && s.regs.Overtaken(tx, it.name, &it.seen)
	if overtaken && it.changed() {
		have, _, err := s.regs.Head(it.name)
		if err != nil {
			return err
		}
		if it.written || it.expiryWritten {
			s.joining(tx, it.name, have, it.reg)
			s.review(it.name, 0)
		}
		t.Position.noteRegister(&have) // the write may lose against it
		if it.counted && isFloor(OldestEpoch(&have)) {
			it.moveTo(OldestEpoch(&have))
		}
	}
	if it.written {
		if err := s.regs.Offer(tx, it.name, it.reg, &it.seen); err != nil {
			return err
		}
		if !t.clustered {
			t.sweep(tx, it)
		}
	}
	if !it.counted {
		return nil
	}
	if err := t.precedeFirstRow(tx, it); err != nil {
		return err
	}
	if err := s.count(tx, t.tenant, it, overtaken); err != nil || it.initial == nil || !t.clustered {
		return err
	}
	if it.initial.number == (Decimal{}) && it.delta != (Decimal{}) {
		return nil // most windows begin so, and there is nothing to correct
	}
	return s.stateInitial(tx, t.tenant, key, *it.initial)
}

// precedeFirstRow sends the register of a key again, ahead of this process's first row of its
// counter. A peer may have ended the tombstone that names the epoch, or may not have received the
// reference with the expiry yet.
func (t *Txn) precedeFirstRow(tx commit.Tx, it *item) error {
	s := t.store
	isFirst := it.begun || !it.ownRow
	if !t.clustered || it.written || !isFirst {
		return nil
	}
	if !it.begun {
		isEverywhere := it.reg.Seq <= (*s.settled.Load())[it.reg.Origin]
		if isEverywhere || it.entry.ExpiresAt == 0 {
			return nil
		}
		// A peer that still has the number shows that, which is better than this row alone.
		if _, wasNumber, err := s.formerNumber(Key(t.tenant, it.entry.Key), &it.reg); wasNumber || err != nil {
			return err
		}
	}
	if !it.seen.Found {
		return nil
	}
	return s.regs.Repeat(tx, it.name, it.reg)
}

// moveTo is moveToFloor for increments that are not applied yet.
func (it *item) moveTo(floor crdt.HLC) {
	if floor <= it.epoch {
		return
	}
	it.epoch = floor
	if it.initial != nil {
		it.initial.epoch = floor
	}
}

// sweep deletes the counter that a write has ended. Without peers, a key has no other counters than the one that the transaction has
// read and that of an expired reference, which saves the search of changed.
func (t *Txn) sweep(tx commit.Tx, it *item) {
	oldest, was := OldestEpoch(&it.reg), &it.seen.Register
	if epoch, refers := IsReference(was); refers && epoch < oldest {
		t.store.dropCounter(tx, t.tenant, it.entry.Key, epoch)
	}
	if it.wasCounter && !was.Visible(t.Now.Wall) && was.Version < oldest {
		t.store.dropCounter(tx, t.tenant, it.entry.Key, was.Version)
	}
}
