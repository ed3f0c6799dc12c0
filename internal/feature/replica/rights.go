package replica

import (
	"encoding/json"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/storage"
)

// The registers in crdt.SpaceRights: the newest roster, and a declaration of each node.
const rosterName = "roster"

func rightsKey(name string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceRights, Name: name}
}

// budgetHorizon is how far ahead a node states that it uses budgets. A new member has a part of the
// periods that begin after that; of earlier ones, it gets rebalancings.
const budgetHorizon = 2 * time.Hour

// Rights divides the strict limits with the other nodes; see package rights.
type Rights struct {
	node       *commit.Node
	regs       *register.Store
	buckets    *bucket.Table
	peers      *replication.State
	holds      *Holds
	rolledBack func()
	doubted    bool          // see Options.Unconfirmed
	rightsDue  chan struct{} // signals that Tick has something to publish
	rightsTick sync.Mutex    // held by one tick at a time
	stillUntil atomic.Int64  // mono ns; see RowsStandStill

	// The state lock guards these.
	rosters            *rights.Rosters
	statedEpoch        uint64 // of the last declaration written
	writtenEpoch       uint64 // of the last one that this process began to write
	unsaved            []unsavedDeclaration
	caughtUp           bool           // this process has had all that some other member had
	postponed          *rights.Roster // until then, or until the next tick
	excess             excess
	useCount           uint64
	vouched            bool
	noRebalancingUntil int64 // mono ns
	countedAt          int64 // mono ns; until this process has counted, its start
	noCountUntil       int64 // mono ns
	phase              divisionPhase
	handovers          map[string]*storedHandover // by name
	missing            map[string]int64           // by bucket; see noteMissing
}

// unsavedDeclaration is a declaration of this node on its way to the disk.
type unsavedDeclaration struct {
	declaration rights.Declaration
	wait        commit.Wait
}

func newRights(r *Replica, o *Options) *Rights {
	rk := &Rights{
		node: r.Node, regs: r.Registers, buckets: r.Buckets, peers: r.Peers, holds: r.Holds, rolledBack: o.RolledBack, doubted: o.Unconfirmed,
		rightsDue: make(chan struct{}, 1), rosters: rights.NewRosters(uint64(o.Node)), handovers: make(map[string]*storedHandover),
		missing: make(map[string]int64),
	}
	rk.rosters.MoveTokens()
	rk.rosters.AwaitCounts(1)
	if o.Copied {
		rk.rosters.Suspend()
	}
	rk.regs.Add(register.Space{ID: crdt.SpaceRights, Load: true, Changed: rk.rosterChanged})
	rk.regs.Add(register.Space{ID: crdt.SpaceWill, Load: true, Changed: rk.handoverChanged, Collect: isPage})
	rk.peers.Add(replication.Hooks{Left: rk.end, AfterPage: rk.noteMissing})
	tx := rk.node.Read()
	defer tx.End()
	rk.refreshShares(tx)
	return rk
}

// refreshShares gives changed shares to the buckets.
func (rk *Rights) refreshShares(tx commit.Tx) {
	if rk.buckets.Shares().Generation != rk.rosters.Generation() {
		rk.noteMissing(tx)
		rk.buckets.SetShares(tx, rk.rosters.Shares(tx.Now.Mono))
		rk.followDivision(tx)
	}
}

// Due signals that Tick should be called at once.
func (rk *Rights) Due() <-chan struct{} { return rk.rightsDue }

func (rk *Rights) signalRights() {
	select {
	case rk.rightsDue <- struct{}{}:
	default:
	}
}

// rosterChanged takes a roster or a declaration, from the disk, from a peer or from this node.
func (rk *Rights) rosterChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	if reg.Deleted {
		return
	}
	if k.Name == rosterName {
		var next rights.Roster
		if json.Unmarshal(reg.Value, &next) != nil || len(next.Nodes) == 0 || !slices.IsSorted(next.Nodes) {
			rk.regs.NoteUnreadable()
			return
		}
		next.Version = uint64(reg.Version)
		rk.postponed = &next
		rk.caughtUp = rk.caughtUp || reg.Writer == rk.node.ID && reg.Origin == rk.node.Run
		if !rk.rosters.Agreed() { // a node with a part adopts in its tick, which may have to read the store first
			rk.adoptRoster(tx)
		}
	} else {
		var s rights.Declaration
		if json.Unmarshal(reg.Value, &s) != nil || crdt.NodeID(s.Node).String() != k.Name {
			rk.regs.NoteUnreadable()
			return
		}
		rk.hearDeclaration(tx, s)
	}
	rk.refreshShares(tx)
	rk.signalRights()
}

func (rk *Rights) hearDeclaration(tx commit.Tx, s rights.Declaration) {
	switch {
	case s.Node != uint64(rk.node.ID):
		rk.rosters.Hear(tx.Now.Mono, s)
	case !rk.regs.Loaded():
		rk.rosters.Restore(s)
		rk.rosters.Freeze(rk.doubted)
		rk.statedEpoch = s.Epoch
	case s.Epoch > rk.writtenEpoch && s.Epoch > rk.statedEpoch:
		rk.wentBack()
	}
}

// adoptRoster adopts the newest roster. If that lists this node although it has stated nothing, the node may run on a backup
// from before the first roster. It therefore first catches up with another member, who would have its declaration.
func (rk *Rights) adoptRoster(tx commit.Tx) (adopted bool) {
	next := rk.postponed
	if !rk.rosters.Known() && slices.Contains(next.Nodes, uint64(rk.node.ID)) && len(next.Nodes) > 1 && !rk.catchUp(tx) {
		return false
	}
	rk.postponed = nil
	return rk.rosters.Adopt(tx.Now.Mono, *next)
}

// Tick follows the members, creates a roster if they have changed, and publishes what this
// node states. Call it once a second and when Due signals. If there is a wait, call it again
// after that.
func (rk *Rights) Tick(now crdt.Instant) (wait commit.Wait, err error) {
	if !rk.buckets.Policies().Strict && !rk.knowsRoster() {
		return commit.Wait{}, nil
	}
	return rk.tick(now, false)
}

func (rk *Rights) knowsRoster() bool {
	tx := rk.node.Read()
	defer tx.End()
	rk.catchUp(tx)
	return rk.rosters.Known() || rk.postponed != nil
}

// tick creates the first roster only if first is set. A node that knows a strict limit but no
// roster must wait for the roster.
func (rk *Rights) tick(now crdt.Instant, first bool) (wait commit.Wait, err error) {
	rk.rightsTick.Lock()
	defer rk.rightsTick.Unlock()
	m := rk.peers.RefillMembers(now)
	tx := rk.node.Begin(now)
	rk.followMembers(tx, &m)
	waits := rk.rosters.Frozen() && !rk.vouched && !rk.catchUp(tx) && !rk.rosters.Alone()
	adopts := rk.postponed != nil && rk.rosters.Newer(rk.postponed)
	tx.End()
	if waits {
		return commit.Wait{}, nil
	}
	if adopts {
		_ = rk.buckets.Handover.FindPartlyFilled(now) // without the state lock; the adoption repeats it after an error
	}
	tx = rk.node.Begin(now)
	rk.divideAfterMerge(tx, m.Ready)
	wait, err = rk.advance(tx)
	next, due := rights.Roster{}, false
	if (!m.Minority || rk.rosters.Complete()) && (first || slices.Min(m.Ready) == uint64(rk.node.ID)) {
		next, due = rk.rosters.Next(rk.node.Clock.Now(now.Wall).WallMS(), budgetHorizon.Milliseconds())
		next.From += (fromStep - next.From%fromStep) % fromStep
	}
	tx.End()
	if !due || next.First != first {
		return wait, err
	}
	if _, failed := rk.writeJSON(now, rightsKey(rosterName), next); failed != nil {
		return wait, errors.Join(err, failed)
	}
	_ = rk.buckets.Handover.FindPartlyFilled(now) // as above
	tx = rk.node.Begin(now)
	defer tx.End()
	later, failed := rk.advance(tx)
	return wait.Join(later), errors.Join(err, failed)
}

// fromStep is the grid, in ms, of the instants from which rosters apply. Rosters that follow each other closely then leave no entitlements.
const fromStep = int64(15 * time.Minute / time.Millisecond)

func (rk *Rights) followMembers(tx commit.Tx, m *refill.Members) {
	rk.rosters.SetReachable(m.Ready)
	rk.rosters.SetRuns(rk.peers.PresentRuns(tx))
	// A member that stopped before the first roster has no rights, and joins like a new one.
	hasNoRights := func(id uint64) bool { return slices.Contains(m.Stopped, id) && !rk.rosters.Involves(id) }
	members := slices.DeleteFunc(slices.Clone(m.Nodes), hasNoRights)
	rk.rosters.SetMembers(tx.Now.Mono, members, rk.formerNodes(tx))
}

// advance takes all steps that depend on this node alone, and writes its declaration with their results.
func (rk *Rights) advance(tx commit.Tx) (commit.Wait, error) {
	rk.saveDeclarations(tx)
	if _, divided := rk.buckets.Shares().Division(); !divided {
		rk.holds.spendCharges(tx) // The new division finds these amounts in the rows.
	}
	failed := errors.Join(rk.adoptAndRelease(tx), rk.conclude(tx))
	if rk.rosters.Frozen() {
		rk.rosters.Freeze(false)
	}
	if horizon := tx.Now.Wall + budgetHorizon.Milliseconds(); rk.rosters.Begun() &&
		rk.buckets.Shares().Horizon() < horizon-budgetHorizon.Milliseconds()/2 {
		rk.rosters.Extend(horizon)
	}
	rk.holds.table.Expire(tx.Now.Mono)
	rk.rosters.StatePlaces(func() []rights.Occupied { return rk.holds.occupiedPlaces(tx) })
	rk.rosters.Serve()
	for _, start := range rk.buckets.Handover.TakeStarts() {
		rk.rosters.NoteStart(start)
	}
	rk.refreshShares(tx)
	failed = errors.Join(failed, rk.countSpending(tx), rk.inherit(tx), rk.give(tx), rk.countUse(tx))
	wait, err := rk.putDeclaration(tx)
	return wait, errors.Join(failed, err)
}

// putDeclaration writes the declaration of this node if it has changed.
func (rk *Rights) putDeclaration(tx commit.Tx) (commit.Wait, error) {
	declaration := rk.rosters.Declaration(tx.Now.Mono)
	if declaration.Epoch == rk.statedEpoch || rk.rosters.Suspended() {
		return commit.Wait{}, nil
	}
	rk.writtenEpoch = declaration.Epoch
	if err := rk.putJSON(tx, rightsKey(rk.node.ID.String()).Encode(), declaration); err != nil {
		return commit.Wait{}, err
	}
	wait := rk.node.RequestFlush()
	rk.statedEpoch = declaration.Epoch
	rk.unsaved = append(rk.unsaved, unsavedDeclaration{declaration, wait})
	return wait, nil
}

func (rk *Rights) putJSON(tx commit.Tx, key string, v any) error {
	value, err := json.Marshal(v)
	if err != nil {
		return err
	}
	return rk.regs.Put(tx, key, crdt.Register{Value: value}, 0)
}

// saveDeclarations tells the rosters which declarations are on disk.
func (rk *Rights) saveDeclarations(commit.Tx) {
	durable := rk.node.Durable()
	for len(rk.unsaved) > 0 && rk.unsaved[0].wait.Flush <= durable {
		rk.rosters.Saved(&rk.unsaved[0].declaration)
		rk.unsaved = rk.unsaved[1:]
	}
}

// Unsaved returns a wait that ends when the declarations of this node are on disk.
func (rk *Rights) Unsaved() commit.Wait {
	defer rk.node.Read().End()
	if len(rk.unsaved) == 0 {
		return commit.Wait{}
	}
	return rk.unsaved[len(rk.unsaved)-1].wait
}

// Prepare makes sure that a roster exists, which must be so before the first strict limit. It
// reports whether all members have agreed on it, and else which have not.
func (rk *Rights) Prepare(now crdt.Instant) (ready bool, missing []crdt.NodeID, err error) {
	if _, err := rk.tick(now, !rk.knowsRoster()); err != nil {
		return false, nil, err
	}
	rk.signalRights()
	defer rk.node.Begin(now).End()
	for _, id := range rk.rosters.Missing() {
		missing = append(missing, crdt.NodeID(id))
	}
	s := rk.buckets.Shares()
	// A node that joins while a member is down knows no agreed roster, but an existing limit proves one.
	isDivided := rk.rosters.Agreed() || rk.rosters.Begun() && rk.buckets.Policies().Strict
	return isDivided && s.Horizon() > now.Wall, missing, nil
}

// HasRights reports whether a node has ever taken part in the division of strict limits, according to a
// store.
func HasRights(store *storage.Store, node crdt.NodeID) (bool, error) {
	_, found, err := store.Register(rightsKey(node.String()).Encode())
	return found, err
}

// Suspended reports whether this node has no rights because its data directory was copied or
// restored.
func (rk *Rights) Suspended() bool {
	defer rk.node.Read().End()
	return rk.rosters.Suspended()
}

// StoppedDeciders returns the members that must start or be forgotten before any node has a part
// again; see rights.Rosters.StoppedDeciders.
func (rk *Rights) StoppedDeciders() []uint64 {
	defer rk.node.Read().End()
	return rk.rosters.StoppedDeciders()
}

func (rk *Rights) catchUp(tx commit.Tx) bool {
	rk.caughtUp = rk.caughtUp || slices.ContainsFunc(rk.peers.Others(tx), func(n crdt.NodeID) bool {
		_, known := rk.peers.CaughtUp(tx, n)
		return known
	})
	return rk.caughtUp
}

func (rk *Rights) formerNodes(tx commit.Tx) (nodes []uint64) {
	for _, id := range rk.peers.Former(tx) {
		nodes = append(nodes, uint64(id))
	}
	return nodes
}

func (rk *Rights) writeJSON(now crdt.Instant, key crdt.RegisterKey, v any) (commit.Wait, error) {
	value, err := json.Marshal(v)
	if err != nil {
		return commit.Wait{}, err
	}
	return rk.regs.Set(now, key, crdt.Register{Value: value})
}

// end ends the rights of this node before the register of its departure leaves it. The others take its part when they learn of it.
func (rk *Rights) end(tx commit.Tx) {
	rk.rosters.Suspend()
	rk.refreshShares(tx)
}

// RightsStats are the figures of strict limits.
type RightsStats struct {
	Part    float64 // of each refilling limit that this node has
	Awaited int     // members for which a new division waits
	// Lost is the part of the budgets of this month that forgotten nodes had, and Stranded the part of each refilling limit that stopped
	// members have kept.
	Lost, Stranded float64
}

// Stats returns the present figures.
func (rk *Rights) Stats(now crdt.Instant) RightsStats {
	defer rk.node.Read().End()
	shares := rk.buckets.Shares()
	s := RightsStats{Part: shares.Fraction()}
	if rk.buckets.Policies().Strict {
		s.Awaited, s.Lost = len(rk.rosters.Missing()), shares.Lost(now.Wall)
		for _, id := range shares.Stopped() {
			s.Stranded += shares.FractionOf(id)
		}
	}
	return s
}

// Redivide asks the members to divide the rest of all running budgets again; see rights.Rosters.Redivide. They have done so when Divided
// is true for the result. The result is 0 if a member cannot take part.
func (rk *Rights) Redivide(now crdt.Instant) (division uint64) {
	m := rk.peers.RefillMembers(now)
	tx := rk.node.Begin(now)
	defer tx.End()
	defer rk.signalRights()
	rk.followMembers(tx, &m)
	return rk.rosters.Redivide()
}

// CanRedivide reports whether all members have their rights, and no new division is on its way.
func (rk *Rights) CanRedivide(now crdt.Instant) bool {
	defer rk.node.Begin(now).End()
	return rk.rosters.CanRedivide()
}

// Divided reports whether this node uses a division, or a later one.
func (rk *Rights) Divided(division uint64) bool {
	shares := rk.buckets.Shares()
	number, ok := shares.Division()
	return ok && number >= division && !shares.AwaitsCounts()
}

// MayForget reports whether this node can know that no other node has taken over the part of a member. That needs a part of its own,
// without which no later roster is agreed, or contact with a member that has one.
func (rk *Rights) MayForget(now crdt.Instant, member crdt.NodeID) bool {
	m := rk.peers.RefillMembers(now)
	defer rk.node.Begin(now).End()
	shares := rk.buckets.Shares()
	return shares.FractionOf(uint64(member)) == 0 || slices.ContainsFunc(m.Ready, func(id uint64) bool { return shares.FractionOf(id) > 0 })
}
