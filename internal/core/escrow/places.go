package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A hold reserves an amount for a call whose cost is not known yet, and its settlement corrects
// that to the used amount. A roster is a numbered list of the nodes that have equal parts of every
// strict limit. It is agreed once no node uses an earlier one.
//
// A strict limit of concurrency has places instead of tokens, and each open hold occupies one.
// Nodes transfer free places like the tokens of a budget. A lease is an open hold of a node that
// has left the roster, and counts on every other node. rights/places.go has the protocol.

// dividePlaces sets this node's part. A new roster ends the transfers.
func (s *Account) dividePlaces(t Terms) {
	part, roster := s.shares.Places(t.Policy.Rule.Size, s.seed)
	s.part = part
	if roster > s.roster {
		s.roster = roster
		s.stock = rights.Stock{}
	}
}

// Leases returns the places that this node keeps for the holds of other nodes.
func (s *Account) Leases() []rights.Lease { return s.shares.Leases(s.seed) }

// Occupy sets the places that this node's own holds and its leases occupy.
func (s *Account) Occupy(open, leased int) { s.stock.Used = int64(open+leased) * ratelimit.Token }

// OccupyForPeer is Occupy before an answer to a peer. It does not count the leases or the excess
// holds of other nodes. This node must keep places free for those when it opens a hold itself, but
// may pass these places on, because the peer must then keep them free in turn.
func (s *Account) OccupyForPeer(open int) {
	s.stock.Used = int64(open)*ratelimit.Token - s.shares.Excess(s.seed)
}

// Transferred reports whether rights have moved to or from other nodes.
func (s *Account) Transferred() bool { return s.stock.Transferred() }
