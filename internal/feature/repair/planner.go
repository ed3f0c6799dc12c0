package repair

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/storage"
)

// Planner makes the decisions of one process about its store. It remembers the snapshots that it
// has refused, so that the process does not load them again. It has one caller at a time.
type Planner struct {
	clock   Clock
	refused map[attempt]string // what the snapshot has lacked
}

// Clock is the trusted time of a node.
type Clock interface {
	Instant() crdt.Instant
	LastJump() int64
}

// attempt identifies the conditions under which Merge has found a loss. Another attempt is useful
// when the donor has restarted, or when the clock has jumped: the time decides which totals must last.
type attempt struct {
	donor    crdt.Origin
	lastJump int64
}

// NewPlanner returns the planner of a process that starts.
func NewPlanner(clock Clock) *Planner {
	return &Planner{clock: clock, refused: make(map[attempt]string)}
}

func (p *Planner) attemptAt(donor crdt.Origin) attempt {
	return attempt{donor: donor, lastJump: p.clock.LastJump()}
}

// Plan is Decide with the losses that the refused snapshots have shown.
func (p *Planner) Plan(s Situation) Plan {
	s.Peers = slices.Clone(s.Peers)
	for i := range s.Peers {
		peer := &s.Peers[i]
		peer.Loss = cmp.Or(peer.Loss, p.refused[p.attemptAt(peer.Run)])
	}
	return Decide(s)
}

// Candidate is a snapshot that a node has loaded beside its store.
type Candidate struct {
	Donor       crdt.Origin
	Old, Loaded *storage.Store
	Own         *History // of Old
	Damaged     bool     // see Stores
}

// Outcome is the decision about a candidate.
type Outcome struct {
	Replaces bool   // the loaded store takes the place of the old store
	Loss     string // see Merge
	WentBack bool   // see replica.CarryOver
}

// Complete adds to a candidate what only the old store has. It refuses a candidate that still lacks
// something, unless the operator has agreed to the loss.
func (p *Planner) Complete(plan *Plan, c Candidate) (o Outcome, err error) {
	o.Loss, err = Merge(p.clock.Instant(), Stores{Old: c.Old.Queries, Loaded: c.Loaded, Own: c.Own, Damaged: c.Damaged})
	if err != nil {
		return o, err
	}
	if o.Loss != "" && !plan.situation.AcceptsLoss {
		p.refused[p.attemptAt(c.Donor)] = o.Loss
		return o, nil
	}
	if o.WentBack, err = replica.CarryOver(c.Old, c.Loaded); err != nil {
		return o, err
	}
	clear(p.refused)
	o.Replaces = true
	return o, nil
}

// Fallback is what a starting node does if no donor has replaced its store.
type Fallback int

// The fallbacks.
const (
	Serve  Fallback = iota // with the store that the node has
	Wait                   // and make a new plan
	GiveUp                 // the data, as the operator has decided
)

// Fallback returns the next step of a starting node. hasWaited states that the node has been
// without a donor for as long as a peer needs to start.
func (p *Plan) Fallback(hasWaited bool) Fallback {
	switch {
	case p.HasDonor():
		return Wait
	case p.Cause == "", p.Cause == TooOld:
		return Serve
	case !hasWaited:
		return Wait
	case p.Cause == Requested:
		return Serve
	case p.situation.AcceptsLoss && p.situation.From == "":
		return GiveUp
	}
	return Wait
}

// NeedsOperator reports whether the rebuild of a serving node waits for the operator's restart.
func (p *Plan) NeedsOperator() bool {
	return len(p.Donors) > 0 && p.Cause == Requested && !p.situation.AcceptsLoss
}

// Restarts reports whether a serving node ends for its rebuild, after it has waited for some turns.
// Nodes that are too old take turns, so that they do not all stop serving at once.
func (p *Plan) Restarts(turns int) bool {
	hasTurn := p.Cause != TooOld || turns >= p.Turn
	return len(p.Donors) > 0 && !p.NeedsOperator() && hasTurn
}

// IsMutual reports whether this node and a peer have each collected rows that the other lacks.
func (p *Plan) IsMutual() bool {
	return slices.ContainsFunc(p.situation.Peers, func(peer Peer) bool { return peer.Ahead && peer.Behind })
}
