package keyvalue

import (
	"encoding/binary"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A tombstone can end when every member has it, and this node has all that the members wrote before they had it. Each node decides
// that alone, and leaves a statement in place of the tombstones. The statement takes over their three other tasks:
//
//   - Its floor is above their versions. Every later write exceeds the floor, so it wins on the nodes that still have the tombstones.
//   - The floor is also the epoch of a counter whose key has no register; see floor.go.
//   - Its horizon covers their places in the index. A watch that resumes before the horizon begins again.
//
// Earlier releases know no floor. So no tombstone ends early until the running process of every member has written a statement.

// The times for which a tombstone stays after all members have it, for watches that resume and for nodes that are restored from a
// backup. The short one applies where tombstones are a large part of the keys, and would slow reads.
const (
	CrowdedTombstoneLife = 5 * time.Second
	TombstoneLife        = 48 * time.Hour
)

// maxPause bounds the time for which watches that catch up keep tombstones from ending.
const maxPause = 10 * time.Minute

// statement is what a node says about the tombstones that it has ended.
type statement struct {
	run     crdt.Origin // that wrote it
	floor   crdt.HLC
	horizon crdt.VersionVector
}

// statementVersion begins the value of a statement.
const statementVersion = 1

// statementPrefix begins the keys of statements, which have no tenant. The ID of the node follows.
const statementPrefix = string(crdt.SpaceExpiry) + "\x00"

func (st *statement) encode() []byte {
	b := binary.AppendUvarint([]byte{statementVersion}, uint64(st.run))
	return crdt.AppendVersionVector(binary.AppendUvarint(b, uint64(st.floor)), st.horizon)
}

// statementOf reads a statement. Later versions may append to it.
func statementOf(value []byte) (st statement, ok bool) {
	r := crdt.NewReader(value)
	version := r.Byte()
	st = statement{run: crdt.Origin(r.Uvarint()), floor: crdt.HLC(r.Uvarint()), horizon: r.VersionVector()}
	return st, version == statementVersion && r.Err() == nil
}

// ripening follows which changes all members have had for a time.
type ripening struct {
	marks []mark // oldest first
	ripe  crdt.VersionVector
}

// mark is what all members had at an instant, mono ns.
type mark struct {
	at      int64
	settled crdt.VersionVector
}

// advance takes what all members have now. caughtUp is an instant at which this node had all that the members had.
func (r *ripening) advance(now mark, life time.Duration, caughtUp int64) {
	const marksPerLife = 8
	n := len(r.marks)
	if n == 0 || n < 2*marksPerLife && now.at-r.marks[n-1].at >= life.Nanoseconds()/marksPerLife {
		r.marks = append(r.marks, now)
	}
	for len(r.marks) > 0 && r.marks[0].at < caughtUp && now.at-r.marks[0].at >= life.Nanoseconds() {
		r.ripe = r.marks[0].settled
		r.marks = r.marks[1:]
	}
}

// tombstones decides which tombstones end early. It implements register.Ending.
type tombstones struct {
	store  *Store
	life   time.Duration // of tombstones that are not crowded
	missed atomic.Bool   // see Store.MissedDeletions
	floor  atomic.Uint64 // the highest of all statements
	// readUntil is the time, mono ns, until which a watch that catches up may need the recent tombstones.
	readUntil atomic.Int64
	// answered covers the changes that all members have had, and after which this node has received all that they wrote.
	answered atomic.Pointer[crdt.VersionVector]

	mu      sync.Mutex
	horizon crdt.VersionVector // of this node

	// The state lock guards these.
	stated          map[crdt.NodeID]crdt.Origin // the run that wrote the statement of each node
	ended           crdt.VersionVector          // the horizons of the statements that this node has accepted
	allStated       bool                        // as of the last tick
	changed         bool                        // the next flush has to write the statement of this node
	crowded, sparse ripening
	advancedAt      int64 // mono ns
}

// load reads the stored statements. A node without one may have the data of any other node, and so takes the horizons of all.
func (t *tombstones) load() error {
	t.stated = make(map[crdt.NodeID]crdt.Origin)
	t.horizon = make(crdt.VersionVector)
	t.ended = make(crdt.VersionVector)
	t.answered.Store(new(crdt.VersionVector))
	var own crdt.VersionVector
	err := t.store.node.Store.Registers(statementPrefix, "", func(name string, reg crdt.Register) bool {
		node, st := t.follow(name, &reg)
		if node == t.store.node.ID {
			own = st.horizon.Clone()
		}
		t.horizon.Merge(st.horizon)
		return true
	})
	if own != nil {
		t.horizon = own
	}
	return err
}

// follow takes the statement of a node.
func (t *tombstones) follow(name string, reg *crdt.Register) (crdt.NodeID, statement) {
	node, err := crdt.ParseNodeID(name[len(statementPrefix):])
	st, ok := statementOf(reg.Value)
	if err != nil || !ok {
		return 0, statement{}
	}
	t.stated[node] = st.run
	t.ended.Merge(st.horizon)
	t.floor.Store(max(t.floor.Load(), uint64(st.floor)))
	return node, st
}

func (t *tombstones) Floor() crdt.HLC { return crdt.HLC(t.floor.Load()) }

// Floor returns a version above those of all tombstones that a node has ended early, or 0.
func (s *Store) Floor() crdt.HLC { return s.tombstones.Floor() }

// Horizon returns a version that covers the places of all tombstones that this node has ended early.
func (t *tombstones) Horizon() crdt.VersionVector {
	t.mu.Lock()
	defer t.mu.Unlock()
	return t.horizon.Clone()
}

// tick takes what all members have now.
func (t *tombstones) tick(tx commit.Tx, settled crdt.VersionVector) {
	peers, self := t.store.peers, t.store.node
	others := peers.Others(tx)
	t.allStated = !slices.ContainsFunc(others, func(n crdt.NodeID) bool { return !peers.Running(tx, t.stated[n]) })
	caughtUp, ok := peers.CaughtUp(tx, others...)
	if !ok {
		return
	}
	if len(others) > 0 && len(t.stated) > 0 && t.stated[self.ID] != self.Run {
		t.changed = true // the others wait for it
	}
	if tx.Now.Mono < t.readUntil.Load() && tx.Now.Mono-t.advancedAt < maxPause.Nanoseconds() {
		caughtUp = 0
	} else {
		t.advancedAt = tx.Now.Mono
	}
	t.crowded.advance(mark{tx.Now.Mono, settled}, CrowdedTombstoneLife, caughtUp)
	t.sparse.advance(mark{tx.Now.Mono, settled}, t.life, caughtUp)
	ripe := t.crowded.ripe
	t.answered.Store(&ripe)
}

// Due implements register.Ending.
func (t *tombstones) Due(_ commit.Tx, reg *crdt.Register, crowded bool) bool {
	ripe := t.sparse.ripe
	if crowded {
		ripe = t.crowded.ripe
	}
	if reg.Seq > ripe[reg.Origin] {
		return false
	}
	if self := t.store.node; t.stated[self.ID] != self.Run {
		t.changed = true
	}
	return t.allStated
}

// Needed implements register.Ending. The tombstone of a key is the epoch of a counter that follows it, and makes the members of a set
// before it void.
func (t *tombstones) Needed(_ commit.Tx, k crdt.RegisterKey, reg *crdt.Register) bool {
	if k.Space != crdt.SpaceKV {
		return false
	}
	if live, err := t.store.counts(k, reg.Version); live || err != nil {
		return true
	}
	found, err := t.store.hasMembers(k)
	return found || err != nil
}

// Ended implements register.Ending.
func (t *tombstones) Ended(_ commit.Tx, key string, reg *crdt.Register) {
	t.floor.Store(max(t.floor.Load(), uint64(floorAbove(reg.Version))))
	t.changed = true
	if key[0] == crdt.SpaceKV || key[0] == crdt.SpaceSet { // watches see no others
		t.mu.Lock()
		defer t.mu.Unlock()
		t.horizon[reg.Origin] = max(t.horizon[reg.Origin], reg.Seq)
	}
}

// Begun implements register.Ending.
func (t *tombstones) Begun() bool { return t.Floor() != 0 }

// state writes the statement of this node, in the flush that deletes the tombstones.
func (t *tombstones) state(tx commit.Tx) {
	if !t.changed {
		return
	}
	t.changed = false
	s := t.store
	t.mu.Lock()
	for run := range t.horizon {
		if s.peers.NodeOf(tx, run) == 0 { // the run has been over for longer than a watch can resume
			delete(t.horizon, run)
		}
	}
	value := (&statement{run: s.node.Run, floor: t.Floor(), horizon: t.horizon}).encode()
	t.mu.Unlock()
	s.checkRead(s.regs.Put(tx, statementPrefix+s.node.ID.String(), crdt.Register{Value: value}, 0))
}
