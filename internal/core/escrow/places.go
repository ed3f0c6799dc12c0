package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A strict limit of concurrency has places instead of tokens, and each open hold occupies one.
// Nodes transfer free places like the tokens of a budget. This file keeps one node's count for one
// limit. The invariant is that all nodes together never open a hold beyond the limit. A node's free
// places are:
//
//	its part of the roster − the excess of the other nodes + received − given − its holds − strays
//
// A node's excess is the number of its open holds that did not fit into its part when the roster
// began. Every other node keeps places free for the excess and for the strays; rights/places.go has
// the protocol by which the nodes state them.
//
// Suppose that A has a part of 2 under a limit of 6, and has 3 open holds on places of an earlier
// roster. Its excess is 1, so B and C each have 1 free place instead of 2.

// dividePlaces sets this node's part, from which the excess of the other nodes is already
// subtracted. A new roster ends the transfers on all nodes. That is safe although holds are open on
// received places, because their node has stated them as its excess.
func (s *Account) dividePlaces(t Terms) {
	part, roster := s.shares.Places(t.Policy.Rule.Size, s.seed)
	s.part = part
	if roster > s.roster {
		s.roster = roster
		s.allowance = rights.Allowance{}
	}
}

// Strays returns the places that this node keeps for the holds of other nodes.
func (s *Account) Strays() []rights.Stray { return s.shares.Strays(s.seed) }

// Occupy sets the places that this node's own holds and its strays occupy.
func (s *Account) Occupy(open, strays int) { s.allowance.Used = int64(open+strays) * ratelimit.Token }

// OccupyForPeer is Occupy before an answer to a peer. It does not count the strays or the excess
// holds of other nodes. This node must keep places free for those when it opens a hold itself, but
// may pass these places on, because the peer must then keep them free in turn. The part already
// lacks the excess, so the excess is added back here, which can make Used negative.
func (s *Account) OccupyForPeer(open int) {
	s.allowance.Used = int64(open)*ratelimit.Token - s.shares.Excess(s.seed)
}

// Transferred reports whether rights have moved to or from other nodes.
func (s *Account) Transferred() bool { return s.allowance.Transferred() }
