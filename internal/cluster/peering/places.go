package peering

import (
	"context"
	"encoding/json"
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
func (p Backend) answerAboutHold(ctx context.Context, q *peerqueue.HoldQuestion) ([]byte, error) {
	if q.TTL > 0 {
		wait, err := p.Replica.Holds.KeepPlace(p.Now(), q)
		if errors.Is(err, replica.ErrPlaceFreed) {
			return json.Marshal(holdAnswer{Expired: true})
		}
		if err == nil {
			err = p.Wait(ctx, wait)
		}
		if err != nil {
			return nil, peerError(err)
		}
		return json.Marshal(holdAnswer{})
	}
	ctx, cancel := context.WithTimeout(ctx, maxRightsWait)
	defer cancel()
	for {
		news := p.Replica.Holds.News()
		if p.Replica.Holds.Closed(q) {
			return json.Marshal(holdAnswer{})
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
	body, err := json.Marshal(rightsQuestion{Node: self, Hold: q})
	if err != nil {
		q.Err = err
		return
	}
	members := x.Peers.Alive()
	if q.TTL > 0 {
		q.Err = x.extendAtOpener(ctx, members, q.Opener, body)
		return
	}
	ctx, cancel := context.WithTimeout(ctx, x.rightsWait())
	defer cancel()
	var asked sync.WaitGroup
	for _, m := range members {
		asked.Go(func() { _, _ = x.Client.Rights(ctx, m, body) }) // a node that does not answer denies calls until it learns of the end
	}
	asked.Wait()
}

var errOpenerSilent = fmt.Errorf("%w: the node that opened the hold keeps its place, and does not answer; repeat the call",
	api.ErrUnavailable)

func (x *Exchange) extendAtOpener(ctx context.Context, members []membership.Member, opener crdt.NodeID, question []byte) error {
	at := slices.IndexFunc(members, func(m membership.Member) bool { return m.Node == opener })
	if at < 0 {
		return errOpenerSilent
	}
	ctx, cancel := context.WithTimeout(ctx, x.rightsTimeout())
	defer cancel()
	text, err := x.Client.Rights(ctx, members[at], question)
	var answer holdAnswer
	switch {
	case err != nil || decodeJSON(text, &answer) != nil:
		return errOpenerSilent
	case answer.Expired:
		return replica.ErrPlaceFreed
	}
	return nil
}
