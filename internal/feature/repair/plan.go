package repair

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// Cause is why a store should be replaced.
type Cause string

// The causes.
const (
	TooOld    Cause = "a peer has collected consumption that this node lacks"
	Requested Cause = "an operator has asked for a rebuild"
	Damaged   Cause = "the store is damaged"
)

// Peer is a live member.
type Peer struct {
	Node     crdt.NodeID
	Run      crdt.Origin
	Name     string
	Ready    bool
	Answered bool // else the relation is unknown
	Relation
}

// Situation is what a node knows when it decides about its store.
type Situation struct {
	Self   crdt.NodeID
	Marked Cause // Requested, Damaged or ""
	Peers  []Peer
	// AcceptsLoss is the operator's consent to lose what the donor lacks.
	AcceptsLoss bool
	// From is the donor that the operator has named; "" = any.
	From string
	// Crowded states that earlier stores leave no room to set another one aside.
	Crowded bool
}

// Plan is what a node does about its store.
type Plan struct {
	Cause  Cause  // "" = keep the store
	Donors []Peer // from which the node may load now
	Awaits bool   // a further donor is not ready yet
	// Turn is the number of peers that may need a rebuild, too, and go first.
	Turn int
	// Problem is the text for the status, with the operator's choices.
	Problem string

	situation Situation
}

// HasDonor reports whether the node can be rebuilt, now or soon.
func (p *Plan) HasDonor() bool { return len(p.Donors) > 0 || p.Awaits }

// Decide returns the plan for a situation.
func Decide(s Situation) Plan {
	p := Plan{Cause: s.cause(), situation: s}
	if p.Cause == "" {
		return p
	}
	var losses []string
	for _, peer := range s.Peers {
		if peer.Node < s.Self && (!peer.Ahead || peer.Behind) {
			p.Turn++
		}
		isUseless := p.Cause == TooOld && !peer.Ahead
		isUnwanted := s.From != "" && s.From != peer.Name
		switch {
		case !peer.Answered, isUseless, isUnwanted:
		case peer.Loss != "" && !s.AcceptsLoss:
			losses = append(losses, peer.Name+" lacks "+peer.Loss)
		case peer.Ready:
			p.Donors = append(p.Donors, peer)
		default:
			p.Awaits = true
		}
	}
	switch {
	case s.Crowded:
		return Plan{Cause: p.Cause, Problem: string(p.Cause) + ", but " + NoRoom, situation: s}
	case p.HasDonor():
		p.Problem = string(p.Cause) + ", so this node loads the state of a ready peer"
	default:
		p.Problem = choices(p.Cause, losses)
	}
	return p
}

func (s *Situation) cause() Cause {
	switch {
	case s.Marked == Damaged:
		return Damaged
	case s.From == "" && slices.ContainsFunc(s.Peers, func(p Peer) bool { return p.Ahead }):
		return TooOld
	case s.AcceptsLoss:
		return Requested
	}
	return s.Marked
}

// NoRoom explains why a node sets no further store aside.
const NoRoom = "the stores that were set aside earlier take more than the free space: " +
	"move the directories store.set-aside-* off the disk, or delete them with 'clawd data prune'"

// choices names what an operator can do for a node without a donor.
func choices(cause Cause, losses []string) string {
	obstacle := "no peer offers its state"
	list := []string{"start a member that has the data"}
	if len(losses) > 0 {
		slices.Sort(losses)
		obstacle = strings.Join(losses, ", and ")
	}
	switch cause {
	case TooOld:
		list = append(list, "rebuild that peer instead")
	case Requested:
		list = append(list, "withdraw the request: run 'clawd data rebuild --cancel' on this node")
	case Damaged:
		list = append(list, "restore a backup with clawd restore --replace")
	}
	if len(losses) > 0 {
		list = append(list, "give that up: run 'clawd data rebuild --from PEER --accept-loss' on this node")
	} else if cause == Damaged {
		list = append(list, "begin without any data: run 'clawd data rebuild --accept-loss' on this node")
	}
	return fmt.Sprintf("%s, but %s. This node keeps its store; %s", cause, obstacle, strings.Join(list, ", or "))
}

// loss describes a gap. It names no key, because the status needs no API key.
func (g gap) loss() string {
	if len(g.lost) == 0 {
		if g.deletions {
			return "deletions of keys"
		}
		return ""
	}
	var names []string
	first := g.lost[0].Started
	for _, r := range g.lost {
		names = append(names, cmp.Or(r.Name, r.Node.String()))
		first = min(first, r.Started)
	}
	slices.Sort(names)
	return fmt.Sprintf("counts and bills that were recorded on %s since %s",
		strings.Join(slices.Compact(names), ", "), time.UnixMilli(first.WallMS()).UTC().Format(time.DateOnly))
}
