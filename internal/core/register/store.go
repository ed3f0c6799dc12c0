package register

import (
	"cmp"
	"errors"
	"fmt"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/quota"
	"github.com/openclaw/clawd/storage"
)

// Any node may write a register without asking the others. The invariant is that nodes which have
// received the same writes have the same value, in whichever order the writes came: the later
// version wins, and crdt.Register.Join breaks ties. A deletion is a write, too, which leaves a
// tombstone.
//
// Versions come from the clocks, which may be wrong. Suppose that A writes k=1 at 12:00:30, and B,
// whose clock is a minute behind, receives it and then writes k=2. With the version 11:59:30, B's
// write would lose on every node, although B has confirmed it. So a write always gets a later
// version than the register that it replaces; see stamp.
//
// Beside its version, a register has a listing in the index: the run and the sequence number under
// which pulls find it. A node can give a register a new listing without changing its value or its
// version, so that the peers receive it again and no newer write is undone; see repeated.
//
// Flushes are numbered, and a staged write waits in the buffer for the next one. buffer.completed
// is the number of the last flush that has reached the disk.

// Space describes the registers whose keys begin with one byte. Its owner adds it before Load. All
// functions may be nil.
type Space struct {
	ID byte
	// Load makes the store call Changed for the stored registers at the start. Spaces are loaded
	// in the order of Add.
	Load bool
	// ShortLived marks registers that end as fast as clients create them. They have a collection
	// walk of their own, they are outdated as soon as they expire, and consistency checks leave
	// them out.
	ShortLived bool
	// Cached keeps registers that were read or written in memory, within Options.CachedBytes.
	Cached bool
	// Changed updates what memory derives from a register, after a write of this node or of a peer.
	Changed func(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register)
	// Replacing is called before next replaces have. own reports that this node writes it.
	Replacing func(tx commit.Tx, key string, have, next crdt.Register, own bool)
	// Joining is called with a register of a peer and the one that this node has, whichever wins.
	Joining func(tx commit.Tx, key string, have, in crdt.Register)
	// Lingers reports whether a member may have extended the life of a value. After its expiry,
	// such a value becomes a tombstone only when Members.HeardAll has passed that time.
	Lingers func(value crdt.Register) bool
	// Expire turns expired values into tombstones; see expiry.go. The store calls it for each of
	// them instead of Changed. It reports whether the next flush lists the register as changed.
	Expire func(tx commit.Tx, key crdt.RegisterKey, value crdt.Register) (changed bool, err error)
	// AnnounceLarge tells watchers of a large value that has expired, but stays for now. It gets
	// only the head.
	AnnounceLarge func(tx commit.Tx, key crdt.RegisterKey, head crdt.Register) error

	// Collect decides whether to delete a register that was deleted or has expired long enough
	// ago, once every member has it. Without it, such registers stay.
	Collect func(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) (drop bool)
	// NeededUntil returns the wall time up to which an expired register waits for a member that
	// lacks it. On a nearly full disk, it does not wait. The space must be ShortLived, and not
	// Cached.
	NeededUntil func(key string, reg crdt.Register) int64
	// Ending decides when tombstones end, in place of Collect and Options.Tombstones.
	Ending Ending
	// Round is called when a round of collection begins.
	Round func(tx commit.Tx)
	// Examine sees each register that a collection walk meets. The value is valid only during the
	// call. previous is the key that the walk has met before, or the position to which it has
	// skipped. The walk calls the result, unless it is nil, at the end of its step.
	Examine func(previous, key string, reg crdt.Register) func(commit.Tx) error
	// SortedByTime is for a ShortLived space in which some ranges of keys sort by the time of their
	// creation; see oldest.go. It returns the range that contains a key, or a later position where
	// such a range may be. end is greater than key, and does not belong to the range.
	SortedByTime func(key string) (begin, end string)
	// Forgotten is for an owner that removes registers with Drop, which leaves no tombstone. It
	// reports whether the owner may have removed a register, which a repair must not bring back.
	Forgotten func(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) bool
}

// Tombstones is the Space.Collect of a space whose tombstones only say that something has ended.
func Tombstones(_ commit.Tx, _ crdt.RegisterKey, reg crdt.Register) bool { return reg.Deleted }

// Ending lets the owner of a space delete tombstones before Options.Tombstones has passed.
type Ending interface {
	// Due reports whether a tombstone may be deleted once every member has it. crowded reports
	// that many of the neighbouring registers are tombstones, too.
	Due(tx commit.Tx, reg *crdt.Register, crowded bool) bool
	// Needed reports whether other data of this node still depend on a tombstone that is due.
	Needed(tx commit.Tx, key crdt.RegisterKey, reg *crdt.Register) bool
	// Ended is called when the next flush will delete a tombstone.
	Ended(tx commit.Tx, key string, reg *crdt.Register)
	// Begun reports whether any node has deleted a tombstone early. It may be called without the
	// state lock.
	Begun() bool
}

// unknownSpace stands for the spaces of newer versions, whose registers this node stores and
// relays.
var unknownSpace Space

// Options bound a store.
type Options struct {
	Tombstones   time.Duration // how long deleted registers are kept
	WaitingBytes int           // of the registers that wait for a flush
	CachedBytes  int           // of the copies of stored registers; 0 = none
	Quotas       quota.Tenants
}

// Store has the replicated registers: all on disk, and those that wait for a flush in memory.
type Store struct {
	node     *commit.Node
	opts     Options
	spaces   [256]*Space // by ID
	order    []*Space    // as they were added
	loaded   bool
	buffer   buffer
	cursors  cursors
	backfill backfill // has one caller at a time

	// The state lock guards these.
	walks          []*walk
	dropped        int             // registers that were collected
	timers         timerChanges    // since the last flush began
	flushingTimers []storage.Timer // that the flush in progress adds; only that flush uses them
	flushingFired  int             // the number of timers that it deletes

	unsavedFired atomic.Int64 // fired timers that are still on the disk
	jumped       atomic.Int64 // see NoteJump

	written, unreadable        atomic.Uint64
	abandoned                  atomic.Uint64 // see Stats
	tombstones, tombstoneBytes atomic.Int64  // see Stats
}

// New returns a store without spaces.
func New(node *commit.Node, o Options) *Store {
	return &Store{node: node, opts: o, walks: []*walk{{}}, buffer: buffer{cache: newCache(o.CachedBytes)}}
}

// Add adds spaces. It panics if a space has an owner already.
func (s *Store) Add(spaces ...Space) {
	for _, space := range spaces {
		if s.spaces[space.ID] != nil {
			panic(fmt.Sprintf("register: space %q was added twice", space.ID))
		}
		s.spaces[space.ID], s.order = &space, append(s.order, &space)
		if space.ShortLived {
			s.walks = append(s.walks, &walk{space: space.ID})
		}
		if space.SortedByTime != nil {
			s.walks = append(s.walks, &walk{space: space.ID, oldestOnly: true})
		}
	}
}

func (s *Store) spaceOf(key string) *Space { return cmp.Or(s.spaces[key[0]], &unknownSpace) }

// Load passes the stored registers to the spaces that ask for them.
func (s *Store) Load(tx commit.Tx) error {
	for _, space := range s.order {
		if !space.Load {
			continue
		}
		err := s.node.Store.Registers(string(space.ID), "", func(key string, reg crdt.Register) bool {
			s.node.Clock.Observe(reg.Version, tx.Now.Wall)
			s.changed(tx, key, reg)
			return true
		})
		if err != nil {
			return err
		}
	}
	s.loaded = true
	return nil
}

// Loaded reports whether Load has ended. Until then, Changed receives stored registers.
func (s *Store) Loaded() bool { return s.loaded }

// Get returns the newest state of a register on this node, tombstones and expired values included.
// The caller must not change the value.
func (s *Store) Get(key string) (reg crdt.Register, found bool, err error) {
	return s.get(key, storage.Queries.Register)
}

// Head is Get for a caller that needs no large value; see crdt.Register.Omitted.
func (s *Store) Head(key string) (reg crdt.Register, found bool, err error) {
	return s.get(key, storage.Queries.Head)
}

// storedForJoin returns the register that this node has under a key, so that next can be joined
// with it. The head usually suffices, because the version and the writer decide the join.
//
// If both registers come from the same write, the join compares their values, and may keep the
// stored one. A head must not be stored, so storedForJoin then reads the value. That is needless if
// next is a tombstone, which wins against a value of the same write. But Join keeps the value
// against a tombstone whose expiry this node's clock has not reached, so that case needs it, too.
func (s *Store) storedForJoin(tx commit.Tx, key string, next *crdt.Register) (have crdt.Register, found bool, err error) {
	have, found, err = s.Head(key)
	isSameWrite := have.Version == next.Version && have.Writer == next.Writer
	endsValue := next.Deleted && next.ExpiresAt <= tx.Now.Wall
	if have.Omitted != 0 && isSameWrite && !endsValue {
		return s.Get(key)
	}
	return have, found, err
}

func (s *Store) get(key string, read func(storage.Queries, string) (crdt.Register, bool, error)) (crdt.Register, bool, error) {
	b := &s.buffer
	b.mu.Lock()
	reg, found, known := b.lookup(key)
	completed := b.completed
	b.mu.Unlock()
	if known {
		return reg, found, nil
	}
	reg, found, err := read(s.node.Store.Queries, key)
	if err != nil || !s.caches(key) || reg.Omitted != 0 {
		return reg, found, err
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	// If a flush has ended during the read, the disk may have a newer register by now, and the
	// cache must not keep this one.
	if b.completed == completed {
		b.cache.put(key, &reg, found)
	}
	return reg, found, nil
}

func (s *Store) caches(key string) bool { return s.opts.CachedBytes > 0 && s.spaceOf(key).Cached }

// Update replaces a register by what decide makes of it. No other write of this node comes in
// between. An error of decide ends the call and changes nothing.
func (s *Store) Update(
	now crdt.Instant, key crdt.RegisterKey, decide func(have crdt.Register, found bool) (crdt.Register, error),
) (crdt.Register, commit.Wait, error) {
	name := key.Encode()
	tx := s.node.Begin(now)
	defer tx.End()
	have, found, err := s.Get(name)
	if err != nil {
		return crdt.Register{}, commit.Wait{}, err
	}
	reg, err := decide(have, found)
	if err != nil {
		return crdt.Register{}, commit.Wait{}, err
	}
	reg = s.stamp(tx, reg, have.Version)
	s.replacing(tx, name, &have, &reg, true)
	s.stage(tx, &write{key: name, reg: reg, own: true, changed: true})
	return reg, s.node.RequestFlush(), nil
}

// Set is Update for a register that does not depend on the present one.
func (s *Store) Set(now crdt.Instant, key crdt.RegisterKey, reg crdt.Register) (commit.Wait, error) {
	_, wait, err := s.Update(now, key, func(crdt.Register, bool) (crdt.Register, error) { return reg, nil })
	return wait, err
}

// Mode modifies Put.
type Mode uint8

const (
	// Fresh states that no register has the key, which saves two lookups. Put does not check that.
	// If it were false, the write might not get the later version, and the old listing would stay
	// in the index.
	Fresh Mode = 1 << iota
	// Quiet skips Changed, because the owner has the content in memory already.
	Quiet
)

// Put writes a register in the same flush as the other changes of tx. It does not request that
// flush.
func (s *Store) Put(tx commit.Tx, key string, reg crdt.Register, m Mode) error {
	var have crdt.Register
	found := false
	if m&Fresh == 0 {
		var err error
		if have, found, err = s.Get(key); err != nil {
			return err
		}
	}
	reg = s.stamp(tx, reg, have.Version)
	s.replacing(tx, key, &have, &reg, true)
	w := &write{key: key, reg: reg, own: true, changed: m&Quiet == 0, fresh: !found}
	s.stage(tx, w)
	return nil
}

// VersionAfter returns a version that is later than the one that it replaces, and than any that
// this node has seen.
func (s *Store) VersionAfter(now crdt.Instant, replaces crdt.HLC) crdt.HLC {
	return s.node.Clock.NowAfter(now.Wall, replaces)
}

// stamp makes reg a write of this node.
func (s *Store) stamp(tx commit.Tx, reg crdt.Register, replaces crdt.HLC) crdt.Register {
	reg.Version = s.VersionAfter(tx.Now, replaces)
	reg.Writer = s.node.ID
	reg.Origin = s.node.Run
	reg.Gen = 0
	reg.Seq = 0
	return reg
}

// Seen is a register as a caller read it without the state lock. The zero value stands for one
// that was not read.
type Seen struct {
	crdt.Register
	Found bool
	// flush is the number of the next flush at the time of the read. Every write since the read is
	// in that flush or a later one.
	flush uint64
}

// See is Get for a caller that may pass the result to Offer.
func (s *Store) See(key string) (seen Seen, err error) {
	seen.flush = s.node.NextFlush()
	seen.Register, seen.Found, err = s.Get(key)
	return seen, err
}

// SeeHead is See for a caller that will offer a later version, and needs no large value.
func (s *Store) SeeHead(key string) (seen Seen, err error) {
	seen.flush = s.node.NextFlush()
	seen.Register, seen.Found, err = s.Head(key)
	return seen, err
}

// WithoutValue turns a register into its head.
func (seen Seen) WithoutValue() Seen {
	seen.Omitted = uint32(seen.Size())
	seen.Value = nil
	return seen
}

// Overtaken reports whether a register may have changed since the caller read it with See.
func (s *Store) Overtaken(_ commit.Tx, key string, seen *Seen) bool {
	s.buffer.mu.Lock()
	defer s.buffer.mu.Unlock()
	if have, waiting := s.buffer.get(key); waiting {
		// An expired value becomes a tombstone with the same version and writer, so only Deleted
		// shows that change.
		return have.Version != seen.Version || have.Writer != seen.Writer || have.Deleted != seen.Deleted
	}
	// Once that flush has ended, a write since the read may have left the buffer.
	return s.buffer.completed >= seen.flush
}

// Offer writes a register whose version and writer the caller has chosen, unless this node has a
// later one. It does not request a flush. seen usually saves two lookups, for the present register
// and for its listing in the index.
func (s *Store) Offer(tx commit.Tx, key string, reg crdt.Register, seen *Seen) (err error) {
	s.buffer.mu.Lock()
	have, waiting := s.buffer.get(key)
	// A write since the caller's read stays in the buffer until the flush seen.flush completes. If
	// that is flush 8, and 7 is the last completed one, seen is still right unless the buffer has
	// the key. Once 8 has completed, the disk may have a write that seen lacks, so the register is
	// read again. A zero Seen has the flush 0, and is never current.
	current := s.buffer.completed < seen.flush
	s.buffer.mu.Unlock()
	found := true
	switch {
	case waiting:
	case current:
		have, found = seen.Register, seen.Found
	default:
		if have, found, err = s.storedForJoin(tx, key, &reg); err != nil {
			return err
		}
	}
	// later reports that reg wins the join with a different content. A peer that has both registers
	// makes the same choice, so reg needs no new version.
	if _, later, _ := have.Join(reg); !later {
		return nil
	}
	reg.Origin = s.node.Run
	reg.Gen = 0
	reg.Seq = 0
	w := &write{key: key, reg: reg, own: true, changed: true, fresh: !found}
	if !waiting {
		// The flush must delete the register's former listing in the index, and need not look it
		// up.
		w.former = listingOf(key, &have)
	}
	s.replacing(tx, key, &have, &reg, true)
	s.stage(tx, w)
	return nil
}

// Join joins a register from a peer.
func (s *Store) Join(tx commit.Tx, key string, in crdt.Register) error {
	have, found, err := s.storedForJoin(tx, key, &in)
	if errors.Is(err, storage.ErrValueMissing) && s.RestoreValue(tx, key, &in) {
		have, found, err = s.storedForJoin(tx, key, &in)
	}
	if err != nil {
		return err
	}
	if !found {
		s.replacing(tx, key, &have, &in, false)
		s.stage(tx, &write{key: key, reg: in, changed: true, fresh: true})
		return nil
	}
	if joining := s.spaceOf(key).Joining; joining != nil {
		joining(tx, key, have, in)
	}
	// value reports that the content changes, and index that the register gets a new listing.
	joined, value, index := have.Join(in)
	// An expired value becomes a tombstone with the same version, which wins the join. But a clock
	// that is ahead must not delete the value here. expiredTooEarly reports that one register is
	// such a tombstone of the other, and that the expiry is still to come by this node's clock.
	//
	// Suppose that k expires at 12:01:00, and that B's tombstone arrives at 12:00:30 by this clock.
	// The node keeps the value, at the listing that has won the join. At 12:01:00, its own timer
	// makes the same tombstone, so the nodes differ only until then.
	if s.expiredTooEarly(tx.Now.Wall, key, &have, &in) {
		live := &have
		if have.Deleted {
			live = &in
		}
		joined.Deleted = false
		joined.Value = live.Value
		joined.Meta = live.Meta
		// The content changes only if this node had the tombstone, and now gets the value back.
		value = have.Deleted
	}
	if value {
		s.replacing(tx, key, &have, &joined, false)
	}
	w := &write{key: key, reg: joined, changed: value}
	if value || index {
		s.stage(tx, w)
	}
	if index && s.PastExpiry(tx.Now.Wall, key, &joined) {
		// A watch may have moved here from the peer before the register expired there, so the
		// watchers must get the register at its new listing.
		s.showToWatchers(w)
	}
	return nil
}

// RestoreValue completes a head whose large value is missing, if a peer has sent the same write. A
// value can be missing after FreeDeleted and a crash. The register keeps its version and its
// listing.
func (s *Store) RestoreValue(tx commit.Tx, key string, in *crdt.Register) bool {
	head, _, err := s.Head(key)
	isSameWrite := head.Version == in.Version && head.Writer == in.Writer && head.Size() == len(in.Value)
	if err != nil || head.Omitted == 0 || !isSameWrite {
		return false
	}
	head.Omitted = 0
	head.Value = in.Value
	s.stage(tx, &write{key: key, reg: head})
	return true
}

// Republish moves a register from the run of to the run of this process. That run has ended, and
// the nodes can forget it only when no register has a listing in it. The value and the version
// stay. A register that has left that run meanwhile is not touched.
func (s *Store) Republish(tx commit.Tx, key string, of crdt.Origin) {
	reg, found, err := s.Get(key)
	if err != nil || !found || reg.Origin != of {
		return
	}
	s.stage(tx, s.repeated(key, reg))
}

// Repeat sends a register to the peers again, also if this node has just collected it, unless it
// has a later one.
func (s *Store) Repeat(tx commit.Tx, key string, reg crdt.Register) error {
	have, _, err := s.Get(key)
	if err != nil {
		return err
	}
	if joined, _, _ := have.Join(reg); joined.Version == reg.Version {
		s.stage(tx, s.repeated(key, joined))
	}
	return nil
}

// repeated returns the write that gives a register a new listing in the index, in the run of this
// process.
func (s *Store) repeated(key string, reg crdt.Register) *write {
	reg.Origin, reg.Seq = s.node.Run, 0
	// Of two copies with the same version, the listing with the greater Gen wins.
	reg.Gen++
	return &write{key: key, reg: reg, own: true}
}

// showToWatchers has the next flush list a staged write as changed, without a call of
// Space.Changed.
func (s *Store) showToWatchers(w *write) {
	s.buffer.mu.Lock()
	defer s.buffer.mu.Unlock()
	w.changed = true
}

func (s *Store) replacing(tx commit.Tx, key string, have, next *crdt.Register, own bool) {
	if next.Deleted {
		s.node.Store.NoteFreed(have.Size())
	}
	if replacing := s.spaceOf(key).Replacing; replacing != nil {
		replacing(tx, key, *have, *next, own)
	}
}

// stage makes w the newest state of its register.
func (s *Store) stage(tx commit.Tx, w *write) {
	// The buffer also sets w.changed if w replaces a waiting write that had it. Only a change by w
	// itself calls Space.Changed. timed gives the value a timer, if it has an expiry.
	changed := w.changed
	w.timed = changed
	s.buffer.stage(w, s.node.Run)
	s.written.Add(1)
	if changed {
		s.changed(tx, w.key, w.reg)
	}
}

func (s *Store) changed(tx commit.Tx, key string, reg crdt.Register) {
	k, err := crdt.ParseRegisterKey(key)
	if err != nil {
		return
	}
	// Each change makes the walk examine more registers, so that collection keeps up with writes.
	space := s.spaceOf(key)
	s.walkOf(key).owed += space.walkPerWrite()
	if space.Changed != nil {
		space.Changed(tx, k, reg)
	}
}

// Admit checks the write backlog and the quotas of a tenant for one change of any kind, and counts
// the change.
func (s *Store) Admit(now crdt.Instant, tenant string) error {
	if err := s.RoomToWrite(); err != nil {
		return err
	}
	t := s.opts.Quotas.Of(tenant)
	if t == nil {
		return nil
	}
	if err := quota.CheckChange(now, t); err != nil {
		return err
	}
	t.Changed(now.Mono, 1)
	return nil
}

// NoteUnreadable counts a register that its owner cannot decode.
func (s *Store) NoteUnreadable() { s.unreadable.Add(1) }

// Stats are the counts since the start of the process.
type Stats struct {
	Written    uint64 // or merged with new content
	Unreadable uint64 // by this version
	Abandoned  uint64 // given up before Space.NeededUntil, because the disk was nearly full
	// Tombstones and TombstoneBytes are what the last complete walks of collection have left on
	// the disk.
	Tombstones, TombstoneBytes int64
}

// Stats returns the present figures.
func (s *Store) Stats() Stats {
	return Stats{
		Written: s.written.Load(), Unreadable: s.unreadable.Load(), Tombstones: s.tombstones.Load(), TombstoneBytes: s.tombstoneBytes.Load(),
		Abandoned: s.abandoned.Load(),
	}
}
