package keyvalue

import (
	"fmt"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/quota"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// ErrType reports that a key holds a value of another type.
var ErrType = errkind.New(errkind.Conflict, "key holds a value of another type")

// Store is the key-value store: values and the members of sets are registers, and counters are rows.
type Store struct {
	node    *commit.Node
	regs    *register.Store
	buckets *bucket.Table
	peers   *replication.State
	quotas  quota.Tenants
	feed    *Feed

	tombstones tombstones
	tenants    tenantLocks
	viewers    tenantLocks // of transactions that only read
	txns       sync.Pool
	sizes      setSizes
	indexes    setIndexes
	counters   counterNames
	edits      edits
	settled    atomic.Pointer[crdt.VersionVector] // what every member had at the last tick
	written    atomic.Uint64                      // the last seq of this run that is on its disk

	// The state lock guards these.
	alone     bool               // a transaction of a node without peers is being applied
	reviews   map[string]review  // keys that reconcile has to examine
	displaced crdt.VersionVector // the registers of peers that have replaced changes of this node before their flush
	arrivals  chan struct{}      // is closed when a page has been merged; nil if no call waits for that
}

// Options configure a store.
type Options struct {
	Quotas quota.Tenants
	// Tombstones is how long deleted keys are remembered.
	Tombstones time.Duration
	// EndTombstones, unless it is 0, remembers them only until all members have had them for this time, or for CrowdedTombstoneLife.
	EndTombstones time.Duration
}

// New returns the store of a node, and adds its spaces, its counters and its hooks.
func New(node *commit.Node, regs *register.Store, buckets *bucket.Table, peers *replication.State, o Options) *Store {
	s := &Store{
		node: node, regs: regs, buckets: buckets, peers: peers, quotas: o.Quotas, feed: NewFeed(peers, o.Tombstones),
		tenants: tenantLocks{locks: make(map[string]*tenantLock)}, reviews: make(map[string]review),
		displaced: make(crdt.VersionVector),
	}
	s.settled.Store(new(crdt.VersionVector))
	s.viewers.locks = make(map[string]*tenantLock)
	s.tombstones.store, s.tombstones.life = s, o.EndTombstones
	s.check(s.tombstones.load())
	var ending register.Ending
	if o.EndTombstones > 0 {
		ending = &s.tombstones
	}
	always := func(commit.Tx, crdt.RegisterKey, crdt.Register) bool { return true }
	regs.Add(
		register.Space{
			ID: crdt.SpaceKV, Cached: true, Changed: s.changed, Replacing: s.replacing, Joining: s.joining, Lingers: lingers, Expire: s.expired,
			AnnounceLarge: s.announceLarge, Collect: s.mayDrop, Ending: ending,
		},
		register.Space{ID: crdt.SpaceExpiry, Replacing: s.replacingExpiry, Joining: s.joiningExpiry, Collect: always, Ending: ending},
		register.Space{ID: crdt.SpaceInitial, Replacing: s.yieldInitial, Collect: always, Ending: ending},
		register.Space{
			ID: crdt.SpaceSet, Changed: s.memberChanged, Replacing: s.replacingMember, Examine: s.examineMember, Collect: always, Ending: ending,
		},
	)
	buckets.Counters.Add(bucket.CounterOwner{Kind: crdt.KindCounter, Superseded: s.counterSuperseded, Kept: s.precedesFloor})
	peers.Add(replication.Hooks{
		BeforeFlush: s.tombstones.state, Durable: s.durable, Preface: s.tombstones.preface, Admit: s.admit,
		AfterPage: s.afterPage, Tick: s.tick,
	})
	return s
}

func (s *Store) durable(flush *replication.Flush) {
	s.written.Store(flush.LastSeq())
	s.pruneIndexes(flush)
	s.follow(flush)
}

// Clustered reports whether this node knows of other nodes, present or former.
func (s *Store) Clustered() bool { return len(s.buckets.View().Peers) > 0 }

// check makes the store fail if a change could not be completed.
func (s *Store) check(err error) {
	if err != nil {
		s.node.Store.Fail(err)
	}
}

// checkRead halts the store after a failed read that leaves no row of this node half changed.
func (s *Store) checkRead(err error) {
	if err != nil {
		s.node.Store.Halt(err)
	}
}

// note returns a register that states something about a key. It is a tombstone, so that it is collected like one.
func (s *Store) note(text string, version crdt.HLC) crdt.Register {
	return crdt.Register{Deleted: true, Meta: text, Version: version, Writer: s.node.ID}
}

// Every note has its first numbers. Those that follow are left out if they are 0.
const (
	leastNoteNumbers = 3
	mostNoteNumbers  = 5
)

// noteText returns the text of a note: decimal numbers with spaces between them.
func noteText(numbers ...int64) string {
	for len(numbers) > leastNoteNumbers && numbers[len(numbers)-1] == 0 {
		numbers = numbers[:len(numbers)-1]
	}
	var space [128]byte
	text := space[:0]
	for _, n := range numbers {
		text = append(strconv.AppendInt(text, n, 10), ' ')
	}
	return string(text[:len(text)-1])
}

// noteNumbers reads such a text, and returns zeros for any other. rest is what follows the numbers.
func noteNumbers(text string) (numbers [mostNoteNumbers]int64, rest string, ok bool) {
	for i := range numbers {
		if i >= leastNoteNumbers && text == "" {
			break
		}
		var word string
		var err error
		word, text, _ = strings.Cut(text, " ")
		if word == "" {
			return [mostNoteNumbers]int64{}, "", false
		}
		if numbers[i], err = strconv.ParseInt(word, 10, 64); err != nil {
			return [mostNoteNumbers]int64{}, "", false
		}
	}
	return numbers, text, true
}

func notFound(key string) error { return fmt.Errorf("key %q: %w", key, errkind.NotFound) }

// count applies the increments of a transaction. overtaken reports that a peer may have deleted the counter meanwhile.
func (s *Store) count(tx commit.Tx, tenant string, it *item, overtaken bool) error {
	key := counterKey(tenant, it.entry.Key, it.epoch)
	if overtaken && s.counterSuperseded(key) {
		return nil
	}
	s.chargeIncrement(tx, tenant, it.entry.Key, it.begun)
	return s.add(tx, tenant, it.entry.Key, it.epoch, it.delta)
}

// Update runs a transaction at a given time, and commits it unless fn returns an error. The caller may answer after the wait.
func (s *Store) Update(now crdt.Instant, tenant string, fn func(*Txn) error) (commit.Wait, error) {
	t := s.Begin(tenant, func() crdt.Instant { return now })
	defer t.End()
	if err := fn(t); err != nil {
		return commit.Wait{}, err
	}
	return t.Commit()
}

// Put is a transaction of one Txn.Put.
func (s *Store) Put(now crdt.Instant, tenant, key string, w Write) (e Entry, created bool, wait commit.Wait, err error) {
	wait, err = s.Update(now, tenant, func(t *Txn) (err error) {
		e, created, err = t.Put(key, w)
		return err
	})
	return e, created, wait, err
}

// Increment is a transaction of one Txn.Increment.
func (s *Store) Increment(now crdt.Instant, tenant, key string, by int64) (n int64, wait commit.Wait, err error) {
	wait, err = s.Update(now, tenant, func(t *Txn) (err error) {
		n, err = t.Increment(key, by)
		return err
	})
	return n, wait, err
}

// Delete is a transaction of one Txn.Delete. The error errkind.NotFound may come with a wait.
func (s *Store) Delete(now crdt.Instant, tenant, key string, cond Condition) (wait commit.Wait, err error) {
	found := false
	wait, err = s.Update(now, tenant, func(t *Txn) (err error) {
		found, err = t.Delete(key, cond)
		return err
	})
	if err == nil && !found {
		err = notFound(key)
	}
	return wait, err
}
