package peering

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/feature/repair"
)

// ErrTooOld reports that no pull can bring all that a peer has.
var ErrTooOld = errors.New(string(repair.TooOld))

// HistoryOf asks a peer for its history, on behalf of the node with an id.
func (x *Exchange) HistoryOf(ctx context.Context, m membership.Member, from crdt.NodeID) (*repair.History, error) {
	question := repair.History{From: from, WithReceipts: true}
	answer, err := x.Client.ask(ctx, m, "/v1/history", question.Append(nil))
	if err != nil {
		return nil, err
	}
	return antientropy.DecodeHistory(answer)
}

// Relate compares a history with the history of a peer. If one of the two nodes was removed from
// the cluster, the peer cannot be a donor.
func (x *Exchange) Relate(ctx context.Context, m membership.Member, own *repair.History) (repair.Relation, error) {
	theirs, err := x.HistoryOf(ctx, m, own.From)
	switch {
	case err != nil:
		return repair.Relation{}, err
	case slices.Contains(theirs.Former, own.From), slices.Contains(own.Former, m.Node):
		return repair.Relation{Loss: "a membership in common with this node"}, nil
	}
	return repair.Relate(own, theirs), nil
}

// Survey calls relate for all members at once.
func Survey(members []membership.Member, relate func(membership.Member) (repair.Relation, error)) []repair.Peer {
	peers := make([]repair.Peer, len(members))
	var wg sync.WaitGroup
	for i, m := range members {
		peers[i] = repair.Peer{Node: m.Node, Run: m.Run, Name: m.Name, Ready: m.Phase == health.Ready.String()}
		if m.Phase == health.Joining.String() {
			continue // it has no replica
		}
		wg.Go(func() {
			relation, err := relate(m)
			peers[i].Relation = relation
			peers[i].Answered = err == nil
		})
	}
	wg.Wait()
	return peers
}

// knownRelation is the last result for one process of a peer.
type knownRelation struct {
	repair.Relation
	run   crdt.Origin
	until int64 // mono ns
}

// relationLife is how long two stores count as mergeable. Collection takes much longer.
const relationLife = time.Minute

// RelationTo is Relate for the running replica. After an error, the relation is the last known one.
func (x *Exchange) RelationTo(ctx context.Context, m membership.Member) (repair.Relation, error) {
	now := x.Now()
	stored, _ := x.relations.Load(m.Node)
	last, _ := stored.(knownRelation)
	if last.run == m.Run && now.Mono < last.until {
		return last.Relation, nil
	}
	own, err := x.ownHistory()
	if err != nil {
		return last.Relation, err
	}
	relation, err := x.Relate(ctx, m, own)
	if err != nil {
		return last.Relation, err
	}
	life := x.PullInterval
	if relation == (repair.Relation{}) {
		life = relationLife
	}
	if !relation.Ahead {
		x.Restored.Store(false)
	}
	x.relations.Store(m.Node, knownRelation{relation, m.Run, now.Mono + life.Nanoseconds()})
	return relation, nil
}

func (x *Exchange) ownHistory() (*repair.History, error) {
	own, err := repair.HistoryOf(x.Replica, x.Now())
	if err == nil {
		own.Restored = x.Restored.Load()
	}
	return own, err
}

// checkAge precedes a pull, which must not mix two stores that cannot be merged.
func (x *Exchange) checkAge(ctx context.Context, m membership.Member) error {
	relation, err := x.RelationTo(ctx, m)
	if err == nil && relation.Ahead {
		return ErrTooOld
	}
	return err
}

// History implements api.PeerBackend.
func (p Backend) History(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if err := p.Started(); err != nil {
		return err
	}
	question, err := antientropy.DecodeHistory(r.Body)
	if err != nil {
		return peerError(err)
	}
	if !question.WithReceipts {
		return fmt.Errorf("%w: %w", api.ErrForbidden, membership.ErrOutdated)
	}
	own, err := p.ownHistory()
	if err != nil {
		return peerError(err)
	}
	_, err = w.Write(own.Append(nil))
	return err
}
