package keyvalue

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/storage"
)

// Source is what watchers read of a node.
type Source interface {
	// Stored returns the version vector of the last flush on disk.
	Stored() crdt.VersionVector
	// Lacks reports whether a version covers changes that are not on the disk of this node.
	Lacks(version crdt.VersionVector) bool
	// View returns a view of the synced state.
	View() (*storage.SyncedView, error)
}

// ErrToken reports that no node has issued this resume token.
var ErrToken = errors.New("not a resume token")

// Change is a changed key with its present entry.
type Change struct {
	Tenant  string
	Deleted bool // Entry has only the key
	Entry   Entry
	// partial marks the change of a part of a counter or a set, of which the watch has yet to read the whole.
	partial bool
}

// counterChange is the change of a counter's cell.
func counterChange(key string) Change {
	k, err := crdt.ParseCounterKey(key)
	if err != nil {
		return Change{}
	}
	return Change{Tenant: k.Tenant, Entry: Entry{Key: k.Name}, partial: true}
}

// registerChange is the change of a register. It has no key if watchers need not know of it.
func registerChange(wall int64, key string, reg *crdt.Register) Change {
	if key[0] != crdt.SpaceKV && key[0] != crdt.SpaceSet {
		return Change{}
	}
	k, err := crdt.ParseRegisterKey(key)
	switch {
	case err != nil:
		return Change{}
	case k.Space == crdt.SpaceSet:
		return Change{Tenant: k.Tenant, Entry: Entry{Key: reg.Meta}, partial: true}
	case !reg.Visible(wall):
		counterMayFollow := reg.ExpiresAt != 0 || reg.Gen > 0 || isFloor(reg.Version)
		return Change{Tenant: k.Tenant, Deleted: true, Entry: Entry{Key: k.Name}, partial: counterMayFollow}
	case !IsValue(reg, wall):
		return Change{Tenant: k.Tenant, Entry: Entry{Key: k.Name}, partial: true}
	}
	return Change{Tenant: k.Tenant, Entry: EntryOf(k.Name, *reg)}
}

// Feed keeps the changes of the latest flushes for watchers that keep up. Slower ones resume from
// the by-sequence index, which is complete.
type Feed struct {
	source     Source
	tombstones time.Duration // how long deletions are kept

	watched atomic.Bool // a watch has begun; each one covers the flushes before it

	mu     sync.Mutex
	first  uint64 // number of the oldest flush kept
	kept   []fedFlush
	size   int           // changes in kept
	bytes  int           // of them
	signal chan struct{} // closed and replaced by every flush with changes
}

type fedFlush struct {
	gen     uint64
	version crdt.VersionVector // as of its end
	changes []Change
	bytes   int
}

// MaxFed and maxFedBytes bound the changes kept. One flush may have more than MaxFed changes. If
// it has more bytes, watchers read it from the index.
const (
	MaxFed      = 8192
	maxFedBytes = 16 << 20
)

// bytes is about what a change takes in memory.
func (c *Change) bytes() int { return 128 + len(c.Entry.Key) + c.Entry.bytes() }

// NewFeed returns a feed of the changes on disk.
func NewFeed(s Source, tombstones time.Duration) *Feed {
	return &Feed{source: s, tombstones: tombstones, signal: make(chan struct{})}
}

// follow adds the changes of a flush that concern watchers to the feed.
func (s *Store) follow(flush *replication.Flush) {
	f := s.feed
	if !f.watched.Load() {
		return
	}
	var changes []Change
	add := func(c Change) {
		if c.Entry.Key != "" {
			changes = append(changes, c)
		}
	}
	for key, reg := range flush.Registers.Changed() {
		c := registerChange(flush.Began.Wall, key, reg)
		if c.Deleted && !c.partial {
			c.partial = s.counterFollows(Key(c.Tenant, c.Entry.Key), reg)
		}
		add(c)
	}
	flush.Cells.Counters(func(key string, _ crdt.Total) { add(counterChange(key)) })
	if len(changes) > 0 {
		f.Append(flush.Gen, changes, f.source.Stored())
	}
}

// counterFollows reports whether a key may have become a counter after its deletion. The rows of that counter can reach this node
// before the tombstone does.
func (s *Store) counterFollows(k crdt.RegisterKey, tombstone *crdt.Register) bool {
	if !s.counters.mayHave(k.Name) {
		return false
	}
	live, err := s.counts(k, tombstone.Version)
	return live || err != nil
}

// Append adds the changes of a flush that is on disk. version is that of its end.
func (f *Feed) Append(gen uint64, changes []Change, version crdt.VersionVector) {
	bytes := 0
	for i := range changes {
		bytes += changes[i].bytes()
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.kept = append(f.kept, fedFlush{gen, version, changes, bytes})
	f.size += len(changes)
	f.bytes += bytes
	for f.size > MaxFed && len(f.kept) > 1 || f.bytes > maxFedBytes {
		f.size -= len(f.kept[0].changes)
		f.bytes -= f.kept[0].bytes
		f.kept[0] = fedFlush{} // frees it: the slice keeps its memory
		f.kept = f.kept[1:]
		f.first++
	}
	close(f.signal)
	f.signal = make(chan struct{})
}
