package keyvalue

import (
	"io"
	"math"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/storage"
)

// A node that has missed deletions finds them in the snapshot of a peer: what the peer has received and no longer has was deleted. A write
// that the vector of the peer does not cover has not been sent yet, and stays.
//
// Each deleted register gets a tombstone of its own version, which loses against every later write. So watchers, quotas and the other
// nodes learn of it as of any other deletion.

// Donor is the peer with which a node compares its keys.
type Donor struct {
	// Snapshot fetches what replication.State.WriteSnapshot writes there.
	Snapshot func() (io.ReadCloser, error)
	Now      func() crdt.Instant
	// Wait returns when a flush of this node has ended.
	Wait func(commit.Wait) error
	// IsBehind states that the donor lacks rows that this node has collected. A counter that it
	// lacks may then never have reached it.
	IsBehind bool
}

// comparisonBatch bounds the keys that a comparison has in memory, of either node.
const comparisonBatch = 1000

// comparison is one call of CatchUpOnDeletions.
type comparison struct {
	store      *Store
	donor      Donor
	received   crdt.VersionVector // by the donor
	statements []crdt.Register    // of the donor
	deleted    int
}

// CatchUpOnDeletions deletes the values, counters and members that a peer has deleted, and returns their number. It reads two snapshots,
// because a snapshot ends with its vector. After an error, the caller repeats it with any peer.
func (s *Store) CatchUpOnDeletions(donor Donor) (deleted int, err error) {
	c := comparison{store: s, donor: donor, received: make(crdt.VersionVector)}
	if err := c.readVersion(); err != nil {
		return 0, err
	}
	if err := c.compare(); err != nil {
		return c.deleted, err
	}
	tx := s.node.Begin(donor.Now())
	defer tx.End()
	for i := range c.statements {
		reg := &c.statements[i]
		if st, ok := statementOf(reg.Value); ok && reg.Seq <= c.received[reg.Origin] { // else the donor is still catching up itself
			s.tombstones.adopt(tx, &st)
		}
	}
	s.tombstones.missed.Store(false)
	return c.deleted, nil
}

func (c *comparison) read(visitor storage.TransferVisitor) error {
	snapshot, err := c.donor.Snapshot()
	if err != nil {
		return err
	}
	defer func() { _ = snapshot.Close() }()
	return storage.ReadTransfer(snapshot, visitor)
}

// readVersion reads what the donor has received, and its statements.
func (c *comparison) readVersion() error {
	return c.read(storage.TransferVisitor{
		Register: func(name string, reg crdt.Register) error {
			if strings.HasPrefix(name, statementPrefix) {
				reg.Value = append([]byte(nil), reg.Value...)
				c.statements = append(c.statements, reg)
			}
			return nil
		},
		Collected: func(run crdt.Origin) {
			if !c.donor.IsBehind {
				c.received[run] = math.MaxUint64
			}
		},
		Vector: func(run crdt.Origin, v storage.Vector) { c.received[run] = max(c.received[run], v.Seq) },
	})
}

// compare walks over the counters and the registers of both nodes.
func (c *comparison) compare() error {
	counters := pairing[bool]{comparison: c, find: c.deletedCounters}
	keys := pairing[crdt.Register]{comparison: c, find: c.deletedRegisters(crdt.SpaceKV)}
	members := pairing[crdt.Register]{comparison: c, find: c.deletedRegisters(crdt.SpaceSet)}
	err := c.read(storage.TransferVisitor{
		Cell: func(kind crdt.Kind, key string, cell *storage.Cell) error {
			if kind != crdt.KindCounter {
				return nil
			}
			return counters.add(key, c.onlyOwnRow(cell))
		},
		Register: func(name string, reg crdt.Register) error {
			// A counter is deleted together with its reference, which must therefore still be there.
			if err := counters.finish(); err != nil || name == "" {
				return err
			}
			reg.Value, reg.Meta = nil, ""
			switch name[0] {
			case crdt.SpaceKV:
				return keys.add(name, reg)
			case crdt.SpaceSet:
				return members.add(name, reg)
			}
			return nil
		},
	})
	for _, finish := range []func() error{counters.finish, keys.finish, members.finish} {
		if err == nil {
			err = finish()
		}
	}
	return err
}

// deletion deletes one record of this node, unless it has changed, and reports whether it did.
type deletion func(commit.Tx) (deleted bool, err error)

// finder examines the stored records of this node after a key, with those that the donor has in that range. It calls visit with each
// key, and with its deletion or nil, until visit returns false.
type finder[T any] func(after string, theirs map[string]T, visit func(key string, d deletion) (more bool)) error

// pairing follows the donor's records of one kind, in the order of their keys, through those of this node.
type pairing[T any] struct {
	*comparison
	find     finder[T]
	theirs   map[string]T // after done
	done     string       // the key up to which both are compared
	finished bool
}

func (p *pairing[T]) add(key string, record T) error {
	if p.theirs == nil {
		p.theirs = make(map[string]T)
	}
	p.theirs[key] = record
	if len(p.theirs) < comparisonBatch {
		return nil
	}
	return p.sweep(key)
}

// finish compares the rest, after the last record of the donor.
func (p *pairing[T]) finish() error {
	if p.finished {
		return nil
	}
	p.finished = true
	return p.sweep("")
}

// sweep compares the records up to a key, or all that are left if upto is "".
func (p *pairing[T]) sweep(upto string) error {
	for full := true; full; {
		var batch []deletion
		err := p.find(p.done, p.theirs, func(key string, d deletion) bool {
			if upto != "" && key > upto {
				return false
			}
			p.done = key
			if d != nil {
				batch = append(batch, d)
			}
			return len(batch) < comparisonBatch
		})
		if err == nil {
			err = p.apply(batch)
		}
		if err != nil {
			return err
		}
		full = len(batch) == comparisonBatch
	}
	p.done = max(p.done, upto)
	clear(p.theirs)
	return nil
}

// apply executes deletions, and waits until they have left the memory.
func (c *comparison) apply(batch []deletion) error {
	if len(batch) == 0 {
		return nil
	}
	tx := c.store.node.Begin(c.donor.Now())
	for _, remove := range batch {
		deleted, err := remove(tx)
		c.store.check(err)
		if deleted {
			c.deleted++
		}
	}
	c.store.reconcile(tx)
	tx.End()
	return c.donor.Wait(c.store.node.RequestFlush())
}

// deletedRegisters returns the finder for the registers of a space.
func (c *comparison) deletedRegisters(space byte) finder[crdt.Register] {
	return func(after string, theirs map[string]crdt.Register, visit func(string, deletion) bool) error {
		return c.store.node.Store.Heads(string(space), after, func(name string, mine crdt.Register) bool {
			other, found := theirs[name]
			expiredThere := other.ExpiresAt != 0 && other.ExpiresAt == mine.ExpiresAt // it expires here, too
			unseenThere := mine.Seq > c.received[mine.Origin]
			notDeletedThere := found && (!other.Deleted || expiredThere)
			if mine.Deleted || unseenThere || notDeletedThere {
				return visit(name, nil)
			}
			version, writer := mine.Version, mine.Writer
			return visit(name, func(tx commit.Tx) (bool, error) { return c.store.deleteMissed(tx, name, version, writer) })
		})
	}
}

// deleteMissed writes the tombstone of a register, if it is still the given write.
func (s *Store) deleteMissed(tx commit.Tx, name string, version crdt.HLC, writer crdt.NodeID) (deleted bool, err error) {
	seen, err := s.regs.SeeHead(name)
	if err != nil {
		return false, err
	}
	sameWrite := seen.Version == version && seen.Writer == writer
	if !sameWrite || !seen.Visible(tx.Now.Wall) {
		return false, nil
	}
	tombstone := crdt.Register{Deleted: true, Version: version, Writer: writer}
	if name[0] == crdt.SpaceSet {
		member := memberWrite{name, seen.Register}
		tombstone = member.removed(tx.Now.Wall).reg
	}
	return true, s.regs.Offer(tx, name, tombstone, &seen)
}

// onlyOwnRow reports whether a counter has nothing but the row of this process. If it has more on this node, this process has counted
// under a deleted key before it reached a peer.
func (c *comparison) onlyOwnRow(cell *storage.Cell) bool {
	row := cell.Slot(c.store.node.Run)
	return row != nil && len(cell.Slots) == 1 && cell.Total == addRow(crdt.Total{}, row)
}

func addRow(total crdt.Total, row *crdt.Row) crdt.Total {
	return total.Add(crdt.Delta{Consumed: row.Consumed, Refunded: row.Refunded})
}

// wasReceived reports whether the donor has received a part of a counter from before this process.
func (c *comparison) wasReceived(cell *storage.Cell) bool {
	var ofRows crdt.Total
	for i := range cell.Slots {
		slot := &cell.Slots[i]
		if slot.Origin != c.store.node.Run && slot.Row.Seq <= c.received[slot.Origin] {
			return true
		}
		ofRows = addRow(ofRows, &slot.Row)
	}
	hasCollectedRows := len(cell.Slots) == 0 || ofRows != cell.Total
	return hasCollectedRows && !c.donor.IsBehind
}

// deletedCounters is the finder for counters. theirs has the result of onlyOwnRow for each counter of the donor.
func (c *comparison) deletedCounters(after string, theirs map[string]bool, visit func(string, deletion) bool) error {
	return c.store.node.Store.Cells(crdt.KindCounter, "", after, func(key string, mine *storage.Cell) bool {
		onlyOwn, found := theirs[key]
		// The donor may also have collected rows that add nothing, so only a total shows that it lacks some.
		lacksMore := onlyOwn && mine.Slot(c.store.node.Run) != nil && mine.Total != addRow(crdt.Total{}, mine.Slot(c.store.node.Run))
		k, fraction, err := parseCounterKey(key)
		keptThere := found && !lacksMore
		if err != nil || fraction || keptThere || !c.wasReceived(mine) {
			return visit(key, nil)
		}
		return visit(key, func(tx commit.Tx) (bool, error) {
			return c.store.deleteMissedCounter(tx, Key(k.Tenant, k.Name), k.Epoch)
		})
	})
}

// deleteMissedCounter ends an epoch of a counter, if it is the present one. What this process has counted there begins the next epoch,
// because it followed the deletion.
func (s *Store) deleteMissedCounter(tx commit.Tx, k crdt.RegisterKey, epoch crdt.HLC) (deleted bool, err error) {
	name := k.Encode()
	seen, err := s.regs.SeeHead(name)
	if err != nil || EpochOf(&seen.Register, tx.Now.Wall) != epoch {
		return false, err
	}
	own, counted, err := s.sumOfRuns(tx, k, epoch, func(run crdt.Origin) bool { return run == s.node.Run })
	if err != nil {
		return false, err
	}
	tombstone := crdt.Register{Deleted: true, Meta: counterTombstone, Version: epoch + 1}
	if seen.Version > epoch { // a reference
		tombstone.Version, tombstone.Writer = seen.Version, seen.Writer
	}
	if err := s.regs.Offer(tx, name, tombstone, &seen); err != nil || !counted {
		return true, err
	}
	if at := CounterExpiry(&seen.Register, tx.Now.Wall); at != 0 {
		s.reviewExpiry(name, expiry{at: at, version: tombstone.Version + 1})
	}
	return true, s.add(tx, k.Tenant, k.Name, tombstone.Version, own)
}
