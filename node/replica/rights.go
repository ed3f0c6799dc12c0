package replica

import (
	"encoding/json"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/rights"
	"github.com/openclaw/clawd/storage"
)

// The registers in crdt.SpaceRights: the newest roster, and a statement of each node.
const rosterName = "roster"

func rightsKey(name string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceRights, Name: name}
}

// budgetHorizon is how far ahead a node states that it uses budgets. A new member has a part of the
// periods that begin after that; until then, it asks the others.
const budgetHorizon = 2 * time.Hour

// rightsState divides the strict limits with the other nodes; see package rights.
type rightsState struct {
	rosters      *rights.Rosters // guarded by the merge lock
	shares       *atomic.Pointer[rights.Shares]
	rightsDue    chan struct{} // signals that TickRights has something to publish
	rightsTick   sync.Mutex    // held by one tick at a time
	statedEpoch  uint64        // of the last statement written
	writtenEpoch uint64        // of the last one that this process began to write
	unsaved      []unsavedStatement
	caughtUp     bool           // this process has had all that some other member had
	postponed    *rights.Roster // until then
}

// unsavedStatement is a statement of this node on its way to the disk.
type unsavedStatement struct {
	statement rights.Statement
	wait      uint64
}

func (s *rightsState) init(self crdt.NodeID, copied bool, t *cellTable) {
	s.shares = &t.strict.shares
	s.rosters = rights.NewRosters(uint64(self))
	if copied {
		s.rosters.Suspend()
	}
	s.rightsDue = make(chan struct{}, 1)
	s.refreshShares(0)
}

// refreshShares publishes changed shares. Called with the merge lock held.
func (s *rightsState) refreshShares(mono int64) {
	if have := s.shares.Load(); have == nil || have.Generation != s.rosters.Generation() {
		s.shares.Store(s.rosters.Shares(mono))
	}
}

// RightsDue signals that TickRights should be called at once.
func (r *Replica) RightsDue() <-chan struct{} { return r.rightsDue }

func (s *rightsState) signalRights() {
	select {
	case s.rightsDue <- struct{}{}:
	default:
	}
}

// rosterChanged takes a roster or a statement, from the disk, from a peer or from this node.
func (r *Replica) rosterChanged(now Instant, k crdt.RegisterKey, reg crdt.Register) {
	if reg.Deleted {
		return
	}
	if k.Name == rosterName {
		var next rights.Roster
		if json.Unmarshal(reg.Value, &next) != nil || len(next.Nodes) == 0 || !slices.IsSorted(next.Nodes) {
			r.counters.unreadable.Add(1)
			return
		}
		next.Version = uint64(reg.Version)
		r.postponed = &next
		r.caughtUp = r.caughtUp || reg.Writer == r.self && reg.Origin == r.run
		r.adoptRoster(now)
	} else {
		var s rights.Statement
		if json.Unmarshal(reg.Value, &s) != nil || crdt.NodeID(s.Node).String() != k.Name {
			r.counters.unreadable.Add(1)
			return
		}
		r.hearStatement(now, s)
	}
	r.refreshShares(now.Mono)
	r.signalRights()
}

func (r *Replica) hearStatement(now Instant, s rights.Statement) {
	switch {
	case s.Node != uint64(r.self):
		r.rosters.Hear(now.Mono, s)
	case !r.opened:
		r.rosters.Restore(s)
		r.statedEpoch = s.Epoch
	case s.Epoch > r.writtenEpoch && s.Epoch > r.statedEpoch: // the disk went back in time
		r.rosters.Suspend()
		if r.opts.RolledBack != nil {
			r.opts.RolledBack()
		}
	}
}

// adoptRoster adopts the newest roster. If that lists this node although it has stated nothing, the node may run on a
// backup from before the first roster. It therefore first catches up with another member, who would have its
// statement. Called with the merge lock held.
func (r *Replica) adoptRoster(now Instant) {
	next := r.postponed
	if next == nil {
		return
	}
	if !r.rosters.Known() && slices.Contains(next.Nodes, uint64(r.self)) && len(next.Nodes) > 1 && !r.catchUp() {
		return
	}
	r.postponed = nil
	r.rosters.Adopt(now.Mono, *next)
}

func (r *Replica) catchUp() bool {
	r.caughtUp = r.caughtUp || slices.ContainsFunc(r.otherMembers(), func(n crdt.NodeID) bool {
		_, known := r.acks.Known(r.knownUpTo, []crdt.NodeID{n})
		return known
	})
	return r.caughtUp
}

// TickRights follows the members, creates a roster if they have changed, and publishes what this
// node states. Call it once a second and when RightsDue signals. If wait is not 0, call it again when
// that generation is durable.
func (r *Replica) TickRights(now Instant) (wait uint64, err error) {
	if !r.policies.Load().Strict && !r.knowsRoster() {
		return 0, nil
	}
	return r.tickRights(now, false)
}

func (r *Replica) knowsRoster() bool {
	r.merge.Lock()
	defer r.merge.Unlock()
	r.catchUp()
	return r.rosters.Known() || r.postponed != nil
}

// tickRights creates the first roster only if first is set. A node that knows a strict limit but no
// roster must wait for the roster.
func (r *Replica) tickRights(now Instant, first bool) (wait uint64, err error) {
	r.rightsTick.Lock()
	defer r.rightsTick.Unlock()
	m := r.RefillMembers(now)
	r.merge.Lock()
	r.saveStatements()
	r.rosters.SetMembers(now.Mono, m.Nodes, r.formerNodes())
	r.adoptRoster(now)
	next, due := rights.Roster{}, false
	if !m.Minority && (first || slices.Min(m.Ready) == uint64(r.self)) {
		next, due = r.rosters.Next(r.clock.Now(now.Wall).WallMS(), budgetHorizon.Milliseconds())
		due = due && next.First == first
	}
	if horizon := now.Wall + budgetHorizon.Milliseconds(); r.rosters.Agreed() && r.shares.Load().Horizon() < horizon-budgetHorizon.Milliseconds()/2 {
		r.rosters.Extend(horizon)
	}
	r.holds.Expire(now.Mono)
	r.rosters.StatePlaces(r.occupiedPlaces)
	statement := r.rosters.Statement(now.Mono)
	r.refreshShares(now.Mono)
	r.merge.Unlock()
	if due {
		if _, err := r.writeJSON(now, rightsKey(rosterName), next); err != nil {
			return 0, err
		}
		r.merge.Lock()
		statement = r.rosters.Statement(now.Mono)
		r.merge.Unlock()
	}
	if statement.Epoch == r.statedEpoch || r.RightsSuspended() {
		return 0, nil
	}
	r.merge.Lock()
	r.writtenEpoch = statement.Epoch
	r.merge.Unlock()
	if wait, err = r.writeJSON(now, rightsKey(r.self.String()), statement); err != nil {
		return 0, err
	}
	r.merge.Lock()
	defer r.merge.Unlock()
	r.statedEpoch = statement.Epoch
	r.unsaved = append(r.unsaved, unsavedStatement{statement, wait})
	return wait, nil
}

// formerNodes lists the former members, also those that were never peers of this process.
func (r *Replica) formerNodes() (nodes []uint64) {
	for _, id := range append(sortedKeys(r.former.left), sortedKeys(r.former.forgotten)...) {
		nodes = append(nodes, uint64(id))
	}
	return nodes
}

func (r *Replica) writeJSON(now Instant, key crdt.RegisterKey, page any) (wait uint64, err error) {
	value, err := json.Marshal(page)
	if err != nil {
		return 0, err
	}
	_, wait, err = r.writeRegister(now, key, func(crdt.Register, bool) (crdt.Register, error) {
		return crdt.Register{Value: value}, nil
	})
	return wait, err
}

// saveStatements tells the rosters which statements are on disk. Called with the merge lock held.
func (r *Replica) saveStatements() {
	durable := r.Durable()
	for len(r.unsaved) > 0 && r.unsaved[0].wait <= durable {
		r.rosters.Saved(&r.unsaved[0].statement)
		r.unsaved = r.unsaved[1:]
	}
}

// PrepareRights makes sure that a roster exists, which must be so before the first strict limit. It
// reports whether all members have agreed on it, and else which have not.
func (r *Replica) PrepareRights(now Instant) (ready bool, missing []crdt.NodeID, err error) {
	if _, err := r.tickRights(now, !r.knowsRoster()); err != nil {
		return false, nil, err
	}
	r.signalRights()
	r.merge.Lock()
	defer r.merge.Unlock()
	for _, id := range r.rosters.Missing() {
		missing = append(missing, crdt.NodeID(id))
	}
	s := r.shares.Load()
	return r.rosters.Agreed() && s.Horizon() > now.Wall, missing, nil
}

// endRights ends the rights of this node before its register leaves it. Called with the merge lock held.
func (r *Replica) endRights(now Instant) {
	r.rosters.Suspend()
	r.refreshShares(now.Mono)
}

// HasRights reports whether a node has ever taken part in the division of strict limits, according to a
// store.
func HasRights(store *storage.Store, node crdt.NodeID) (bool, error) {
	_, found, err := store.Register(rightsKey(node.String()).Encode())
	return found, err
}

// RightsSuspended reports whether this node has no rights because its data directory was copied or
// restored.
func (r *Replica) RightsSuspended() bool {
	r.merge.Lock()
	defer r.merge.Unlock()
	return r.rosters.Suspended()
}
