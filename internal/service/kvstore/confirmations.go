package kvstore

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
)

// confirmationTimeout is how long a write relies on confirmations before it pulls. Under a steady load, one is always on its way,
// also if the peer lacks a change of the session that this node does not push.
const confirmationTimeout = 250 * time.Millisecond

// awaitAcks returns when enough members have acknowledged a write, or false if that takes too long. check returns the members that
// have not, and how many of them are needed.
func (s *Store) awaitAcks(ctx context.Context, patience time.Duration, check func() (lacking []crdt.NodeID, needed int)) bool {
	began := s.node.Now().Mono
	if s.node.WantConfirmations != nil && s.awaitConfirmations(ctx, min(patience, s.FarTimeout(confirmationTimeout)), check) {
		return true
	}
	left := patience - time.Duration(s.node.Now().Mono-began)
	return s.pullUntil(ctx, left, func() ([]crdt.NodeID, <-chan struct{}, bool) {
		lacking, needed := check()
		return lacking, nil, needed <= 0
	})
}

// awaitConfirmations is awaitAcks without pulls. It returns false as soon as too few confirmations are on their way.
func (s *Store) awaitConfirmations(ctx context.Context, patience time.Duration, check func() ([]crdt.NodeID, int)) bool {
	timeout := time.NewTimer(patience)
	defer timeout.Stop()
	for {
		coming, answered := s.node.WantConfirmations(s.node.Now().Mono) // before check, which then sees each one that has come
		lacking, needed := check()
		if needed <= 0 {
			return true
		}
		useful := slices.DeleteFunc(coming, func(peer crdt.NodeID) bool { return !slices.Contains(lacking, peer) })
		if len(useful) < needed {
			return false
		}
		select {
		case <-answered:
		case <-timeout.C:
			return false
		case <-ctx.Done():
			return false
		}
	}
}

// FarTimeout extends a wait for other nodes by what their distance adds.
func (s *Store) FarTimeout(near time.Duration) time.Duration {
	if s.node.Deciders == nil {
		return near
	}
	return s.node.Deciders.Timeout(near)
}
