package escrow

import (
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A strict limit of concurrency has places instead of tokens; see rights.Places.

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

// OccupyForPeer is Occupy before an answer to a peer. A node must have the places of foreign holds
// to spare when it opens a hold, but may pass these places to a peer that needs them.
func (s *Account) OccupyForPeer(open int) {
	s.stock.Used = int64(open)*ratelimit.Token - s.shares.Excess(s.seed)
}

// Transferred reports whether rights have moved to or from other nodes.
func (s *Account) Transferred() bool { return s.stock.Transferred() }
