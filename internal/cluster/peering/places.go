package peering

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/peerqueue"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// A hold under a strict limit of concurrency occupies a place of its opener, but a load balancer sends its calls to any node.

type holdAnswer struct {
	Expired bool `json:"expired,omitempty"` // the opener cannot extend the hold
}

// answerAboutHold extends a hold of this node, or answers when this node knows that a hold has ended.
func (p Backend) answerAboutHold(ctx context.Context, q *peerqueue.HoldQuestion) (any, error) {
	if q.TTL > 0 {
		wait, err := p.Replica.Holds.KeepPlace(p.Now(), q)
		if errors.Is(err, replica.ErrPlaceFreed) {
			return holdAnswer{Expired: true}, nil
		}
		if err == nil {
			err = p.Wait(ctx, wait)
		}
		if err != nil {
			return nil, peerError(err)
		}
		return holdAnswer{}, nil
	}
	ctx, cancel := context.WithTimeout(ctx, maxRightsWait)
	defer cancel()
	for {
		news := p.Replica.Holds.News()
		if p.Replica.Holds.Closed(q) {
			return holdAnswer{}, nil
		}
		select {
		case <-news:
		case <-ctx.Done():
			return nil, fmt.Errorf("%w: the end of hold %s has not arrived", api.ErrUnavailable, q.ID)
		}
	}
}

// AskAboutHold sends a question to the opener of a hold if it has a TTL, and else to all live peers.
func (x *Exchange) AskAboutHold(ctx context.Context, self crdt.NodeID, q *peerqueue.HoldQuestion) {
	defer x.Replica.Buckets.Requests.EndHoldQuestion(q)
	question := &rightsQuestion{Node: self, Hold: q}
	members := x.Peers.Alive()
	if q.TTL > 0 {
		q.Err = x.extendAtOpener(ctx, members, q.Opener, question)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, x.rightsWait())
	defer cancel()
	var asked sync.WaitGroup
	for _, m := range members {
		// A node that does not answer denies calls until it learns of the end.
		asked.Go(func() { _ = x.Client.askJSON(ctx, m, rightsPath, question, new(holdAnswer)) })
	}
	asked.Wait()
}

var errOpenerSilent = fmt.Errorf("%w: the node that opened the hold keeps its place, and does not answer; repeat the call",
	api.ErrPostponed)

func (x *Exchange) extendAtOpener(ctx context.Context, members []membership.Member, opener crdt.NodeID, question *rightsQuestion) error {
	at := slices.IndexFunc(members, func(m membership.Member) bool { return m.Node == opener })
	if at < 0 {
		return errOpenerSilent
	}
	ctx, cancel := context.WithTimeout(ctx, x.rightsTimeout())
	defer cancel()
	var answer holdAnswer
	err := x.Client.askJSON(ctx, members[at], rightsPath, question, &answer)
	switch {
	case err != nil:
		return errOpenerSilent
	case answer.Expired:
		return replica.ErrPlaceFreed
	}
	return nil
}
