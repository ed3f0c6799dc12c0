package kvstore

import (
	"context"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/replication"
)

func (s *Store) census() replication.Census {
	tx := s.replica.Node.Read()
	defer tx.End()
	return s.replica.Peers.Census(tx)
}

// quorate is the number of replicas that a conditional write needs, unless its client asks for one.
// Clients cannot name it, and it is never sent to a peer.
const quorate api.Replicas = -3

func neededReplicas(want api.Replicas, c replication.Census) int {
	switch want {
	case quorate:
		return c.Quorate()
	case api.ReplicasMajority:
		return c.Majority()
	case api.ReplicasAll:
		return c.All()
	}
	return int(want)
}

// CheckReplicas implements api.Sessions.
func (s *Store) CheckReplicas(want api.Replicas) error {
	c := s.census()
	switch need := neededReplicas(want, c); {
	case need > c.Members():
		return api.Invalid("replicas", "is %d, but the number of members is %d", need, c.Members())
	case need > c.Serving():
		return fmt.Errorf("%w: the write needs %d replicas, but %d of %d members have stopped, so nothing was written: "+
			"start a member, or remove the stopped ones with 'clawd members forget'", api.ErrUnavailable, need, c.Members()-c.Serving(), c.Members())
	case need > c.Reachable():
		return fmt.Errorf("%w: the write needs %d replicas, but only %d of %d members are alive, so nothing was written: "+
			"try another node, or ask for fewer replicas", api.ErrUnavailable, need, c.Reachable(), c.Serving())
	case want == api.ReplicasMajority:
		return checkVoters(c)
	}
	return nil
}

func checkVoters(c replication.Census) error {
	if _, alive := c.Voters(); alive < c.Votes() {
		return fmt.Errorf("%w: a majority needs %d of the earlier members, but only %d are alive, and new or returning members "+
			"do not count until they have reached that majority: try another node, or remove lost members with 'clawd members forget'",
			api.ErrUnavailable, c.Votes(), alive)
	}
	return nil
}

// checkQuorate refuses a conditional write that cannot reach most voters.
func (s *Store) checkQuorate() error {
	c := s.census()
	if need := c.Quorate(); need > c.Reachable() {
		return fmt.Errorf("%w: a conditional write needs %d nodes, but only %d of %d members are alive, so nothing was written: "+
			"try another node, start a member, or remove lost members with 'clawd members forget'",
			api.ErrUnavailable, need, c.Reachable(), c.Members())
	}
	if voters, _ := c.Voters(); voters == 0 {
		return nil // The last voter has just stopped, so the write waits for the next vote.
	}
	return checkVoters(c)
}

// FetchMajority implements api.Sessions. Any two majorities have a member in common.
func (s *Store) FetchMajority(ctx context.Context) error { return s.fetch(ctx, api.ReplicasMajority) }

// FetchQuorate is FetchMajority for the nodes that a conditional write needs. A node without peers
// fetches nothing.
func (s *Store) FetchQuorate(ctx context.Context) error {
	if !s.hasDeciders() {
		return nil
	}
	return s.fetch(ctx, quorate)
}

func (s *Store) fetch(ctx context.Context, from api.Replicas) error {
	c := s.census()
	need := neededReplicas(from, c)
	if need > c.Reachable() {
		return fmt.Errorf("%w: the read needs %d nodes, but only %d of %d members are alive: try another node",
			api.ErrUnavailable, need, c.Reachable(), c.Members())
	}
	if err := checkVoters(c); err != nil {
		return err
	}
	suffice := func(fetched []crdt.NodeID) bool {
		return len(fetched)+1 >= need && s.census().MissingVotes(func(n crdt.NodeID) bool { return slices.Contains(fetched, n) }) <= 0
	}
	ctx, cancel := context.WithTimeout(ctx, replicaTimeout)
	defer cancel()
	if !s.Conditions.Fetch(ctx, suffice) {
		return fmt.Errorf("%w: the read needs %d nodes, but too few have answered within %v: try another node",
			api.ErrUnavailable, need, replicaTimeout)
	}
	return nil
}
