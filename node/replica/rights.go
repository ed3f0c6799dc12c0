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

// rightsKeeper divides the strict limits with the other nodes; see package rights.
type rightsKeeper struct {
	*registerStore
	buckets *limiter
	members *replication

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

func (rk *rightsKeeper) init(regs *registerStore, buckets *limiter, members *replication) {
	rk.registerStore, rk.buckets, rk.members, rk.shares = regs, buckets, members, &buckets.strict.shares
	rk.rosters = rights.NewRosters(uint64(rk.self))
	if rk.opts.Copied {
		rk.rosters.Suspend()
	}
	rk.rightsDue = make(chan struct{}, 1)
	rk.refreshShares(0)
}

// refreshShares publishes changed shares. Called with the merge lock held.
func (rk *rightsKeeper) refreshShares(mono int64) {
	if have := rk.shares.Load(); have == nil || have.Generation != rk.rosters.Generation() {
		rk.shares.Store(rk.rosters.Shares(mono))
	}
}

// RightsDue signals that TickRights should be called at once.
func (rk *rightsKeeper) RightsDue() <-chan struct{} { return rk.rightsDue }

func (rk *rightsKeeper) signalRights() {
	select {
	case rk.rightsDue <- struct{}{}:
	default:
	}
}

// rosterChanged takes a roster or a statement, from the disk, from a peer or from this node.
func (rk *rightsKeeper) rosterChanged(now Instant, k crdt.RegisterKey, reg crdt.Register) {
	if reg.Deleted {
		return
	}
	if k.Name == rosterName {
		var next rights.Roster
		if json.Unmarshal(reg.Value, &next) != nil || len(next.Nodes) == 0 || !slices.IsSorted(next.Nodes) {
			rk.counters.unreadable.Add(1)
			return
		}
		next.Version = uint64(reg.Version)
		rk.postponed = &next
		rk.caughtUp = rk.caughtUp || reg.Writer == rk.self && reg.Origin == rk.run
		rk.adoptRoster(now)
	} else {
		var s rights.Statement
		if json.Unmarshal(reg.Value, &s) != nil || crdt.NodeID(s.Node).String() != k.Name {
			rk.counters.unreadable.Add(1)
			return
		}
		rk.hearStatement(now, s)
	}
	rk.refreshShares(now.Mono)
	rk.signalRights()
}

func (rk *rightsKeeper) hearStatement(now Instant, s rights.Statement) {
	switch {
	case s.Node != uint64(rk.self):
		rk.rosters.Hear(now.Mono, s)
	case !rk.opened:
		rk.rosters.Restore(s)
		rk.statedEpoch = s.Epoch
	case s.Epoch > rk.writtenEpoch && s.Epoch > rk.statedEpoch: // the disk went back in time
		rk.rosters.Suspend()
		if rk.opts.RolledBack != nil {
			rk.opts.RolledBack()
		}
	}
}

// adoptRoster adopts the newest roster. If that lists this node although it has stated nothing, the node may run on a
// backup from before the first roster. It therefore first catches up with another member, who would have its
// statement. Called with the merge lock held.
func (rk *rightsKeeper) adoptRoster(now Instant) {
	next := rk.postponed
	if next == nil {
		return
	}
	if !rk.rosters.Known() && slices.Contains(next.Nodes, uint64(rk.self)) && len(next.Nodes) > 1 && !rk.catchUp() {
		return
	}
	rk.postponed = nil
	rk.rosters.Adopt(now.Mono, *next)
}

func (rk *rightsKeeper) catchUp() bool {
	rk.caughtUp = rk.caughtUp || slices.ContainsFunc(rk.members.otherMembers(), func(n crdt.NodeID) bool {
		_, known := rk.members.acks.Known(rk.members.knownUpTo, []crdt.NodeID{n})
		return known
	})
	return rk.caughtUp
}

// TickRights follows the members, creates a roster if they have changed, and publishes what this
// node states. Call it once a second and when RightsDue signals. If wait is not 0, call it again when
// that generation is durable.
func (rk *rightsKeeper) TickRights(now Instant) (wait uint64, err error) {
	if !rk.buckets.policies.Load().Strict && !rk.knowsRoster() {
		return 0, nil
	}
	return rk.tickRights(now, false)
}

func (rk *rightsKeeper) knowsRoster() bool {
	rk.merge.Lock()
	defer rk.merge.Unlock()
	rk.catchUp()
	return rk.rosters.Known() || rk.postponed != nil
}

// tickRights creates the first roster only if first is set. A node that knows a strict limit but no
// roster must wait for the roster.
func (rk *rightsKeeper) tickRights(now Instant, first bool) (wait uint64, err error) {
	rk.rightsTick.Lock()
	defer rk.rightsTick.Unlock()
	m := rk.members.RefillMembers(now)
	rk.merge.Lock()
	rk.saveStatements()
	rk.rosters.SetMembers(now.Mono, m.Nodes, rk.formerNodes())
	rk.adoptRoster(now)
	next, due := rights.Roster{}, false
	if !m.Minority && (first || slices.Min(m.Ready) == uint64(rk.self)) {
		next, due = rk.rosters.Next(rk.clock.Now(now.Wall).WallMS(), budgetHorizon.Milliseconds())
		due = due && next.First == first
	}
	if horizon := now.Wall + budgetHorizon.Milliseconds(); rk.rosters.Agreed() && rk.shares.Load().Horizon() < horizon-budgetHorizon.Milliseconds()/2 {
		rk.rosters.Extend(horizon)
	}
	rk.buckets.holds.Expire(now.Mono)
	rk.rosters.StatePlaces(rk.buckets.occupiedPlaces)
	statement := rk.rosters.Statement(now.Mono)
	rk.refreshShares(now.Mono)
	rk.merge.Unlock()
	if due {
		if _, err := rk.writeJSON(now, rightsKey(rosterName), next); err != nil {
			return 0, err
		}
		rk.merge.Lock()
		statement = rk.rosters.Statement(now.Mono)
		rk.merge.Unlock()
	}
	if statement.Epoch == rk.statedEpoch || rk.RightsSuspended() {
		return 0, nil
	}
	rk.merge.Lock()
	rk.writtenEpoch = statement.Epoch
	rk.merge.Unlock()
	if wait, err = rk.writeJSON(now, rightsKey(rk.self.String()), statement); err != nil {
		return 0, err
	}
	rk.merge.Lock()
	defer rk.merge.Unlock()
	rk.statedEpoch = statement.Epoch
	rk.unsaved = append(rk.unsaved, unsavedStatement{statement, wait})
	return wait, nil
}

// formerNodes lists the former members, also those that were never peers of this process.
func (rk *rightsKeeper) formerNodes() (nodes []uint64) {
	for _, id := range append(sortedKeys(rk.members.former.left), sortedKeys(rk.members.former.forgotten)...) {
		nodes = append(nodes, uint64(id))
	}
	return nodes
}

func (rk *rightsKeeper) writeJSON(now Instant, key crdt.RegisterKey, page any) (wait uint64, err error) {
	value, err := json.Marshal(page)
	if err != nil {
		return 0, err
	}
	_, wait, err = rk.writeRegister(now, key, func(crdt.Register, bool) (crdt.Register, error) {
		return crdt.Register{Value: value}, nil
	})
	return wait, err
}

// saveStatements tells the rosters which statements are on disk. Called with the merge lock held.
func (rk *rightsKeeper) saveStatements() {
	durable := rk.buckets.Durable()
	for len(rk.unsaved) > 0 && rk.unsaved[0].wait <= durable {
		rk.rosters.Saved(&rk.unsaved[0].statement)
		rk.unsaved = rk.unsaved[1:]
	}
}

// PrepareRights makes sure that a roster exists, which must be so before the first strict limit. It
// reports whether all members have agreed on it, and else which have not.
func (rk *rightsKeeper) PrepareRights(now Instant) (ready bool, missing []crdt.NodeID, err error) {
	if _, err := rk.tickRights(now, !rk.knowsRoster()); err != nil {
		return false, nil, err
	}
	rk.signalRights()
	rk.merge.Lock()
	defer rk.merge.Unlock()
	for _, id := range rk.rosters.Missing() {
		missing = append(missing, crdt.NodeID(id))
	}
	s := rk.shares.Load()
	return rk.rosters.Agreed() && s.Horizon() > now.Wall, missing, nil
}

// endRights ends the rights of this node before its register leaves it. Called with the merge lock held.
func (rk *rightsKeeper) endRights(now Instant) {
	rk.rosters.Suspend()
	rk.refreshShares(now.Mono)
}

// HasRights reports whether a node has ever taken part in the division of strict limits, according to a
// store.
func HasRights(store *storage.Store, node crdt.NodeID) (bool, error) {
	_, found, err := store.Register(rightsKey(node.String()).Encode())
	return found, err
}

// RightsSuspended reports whether this node has no rights because its data directory was copied or
// restored.
func (rk *rightsKeeper) RightsSuspended() bool {
	rk.merge.Lock()
	defer rk.merge.Unlock()
	return rk.rosters.Suspended()
}
