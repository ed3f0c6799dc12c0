package admin

import (
	"context"
	"time"

	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// majorityInterval is how often a node with StrictAuth checks that it reaches a majority.
	majorityInterval = 250 * time.Millisecond
	// maxSilence is how old the last message of a reachable member may be. Idle members send
	// one each second.
	maxSilence = 3 * time.Second
)

// AccessLoop informs the guard about the cluster: whether this node may lack a revocation,
// and by how many nodes the quotas of tenants are shared.
func (s *Admin) AccessLoop(ctx context.Context) error {
	interval := s.node.PollInterval(majorityInterval)
	sinceCollection := time.Duration(0)
	inContact := false // since the last collection, so that the node knows who was resumed
	update := func() {
		members := s.replica.Peers.Members(s.node.Now())
		hasMajority := members.ReachesMajority(maxSilence)
		inContact = inContact && hasMajority
		s.node.Guard.Doubt(s.node.StrictAuth && !hasMajority)
		for _, t := range s.node.Guard.Tenants() {
			t.Share(aliveMembers(members))
		}
		sinceCollection += interval
		if sinceCollection >= collectKeysInterval {
			sinceCollection = 0
			s.CollectKeys()
			if inContact {
				removing, cancel := context.WithTimeout(ctx, maxSilence) // a stalled disk must not stall the guard
				s.RemoveSuspended(removing)
				cancel()
			}
			inContact = hasMajority
		}
	}
	update()
	return task.Every(ctx, interval, update)
}

const collectKeysInterval = time.Minute

func aliveMembers(members []replication.MemberInfo) int {
	alive := 0
	for i := range members {
		if m := &members[i]; m.Self || m.Gone == "" && m.State == replication.PeerAlive {
			alive++
		}
	}
	return alive
}

// FileAdminLoop records in the cluster that this node accepts admin keys from a
// file, see access.FileAdmin. It begins when the node is ready: by then, older
// members have been heard, and a member that starts later is the one that joins.
func (s *Admin) FileAdminLoop(ctx context.Context) error {
	select {
	case <-s.node.BecameReady:
	case <-ctx.Done():
		return nil
	}
	s.RecordFileAdmin()
	return task.Every(ctx, collectKeysInterval, s.RecordFileAdmin)
}
