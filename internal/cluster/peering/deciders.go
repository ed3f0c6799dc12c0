package peering

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptrace"
	"sync/atomic"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/deciding"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/decider"
)

// Deciders reaches the deciding nodes.
type Deciders struct{ Exchange *Exchange }

var _ deciding.Cluster = Deciders{}

// Peers implements deciding.Cluster.
func (d Deciders) Peers() (peers []decider.Member, all bool) {
	t := d.Exchange.Peers
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	peers = make([]decider.Member, 0, len(t.Live)+1) // callers add this node
	all = true
	for _, p := range t.Live {
		switch m := p.member.Load(); {
		case !p.authentic.Load():
		case m.Revision < membership.RevisionDeciding:
			all = false
		default:
			peers = append(peers, decider.Member{Node: uint64(m.Node), Run: uint64(m.Run)})
		}
	}
	return peers, all
}

// Ask implements deciding.Cluster.
func (d Deciders) Ask(ctx context.Context, to decider.Member, path string, question, answer any) error {
	m, alive := d.Exchange.Peers.Find(crdt.Origin(to.Run))
	if !alive {
		return deciding.ErrNotSent
	}
	text, err := json.Marshal(question)
	if err != nil {
		return err
	}
	// The transport asks for a second connection only if it has written nothing to the first one.
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { connected.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	body, err := d.Exchange.Client.call(ctx, http.MethodPost, m, path, text)
	if err == nil {
		text, err = readAll(body)
	}
	switch {
	case err == nil:
		return decodeJSON(text, answer)
	case !connected.Load(), errors.Is(err, api.ErrUnavailable), errors.Is(err, api.ErrForbidden):
		return fmt.Errorf("%w: %w", deciding.ErrNotSent, err)
	}
	return err
}

// Question is what a peer asks a deciding node.
type Question interface {
	Sender() decider.Member
}

// AnswerAsDecider decodes the question of a peer into q, and encodes the answer.
func AnswerAsDecider[Q Question, A any](
	ctx context.Context, r api.PeerRequest, q Q, answer func(context.Context, Q) (A, error),
) ([]byte, error) {
	if err := decodeJSON(r.Body, q); err != nil {
		return nil, fmt.Errorf("%w: %w", api.ErrInvalid, err)
	}
	if sender := crdt.NodeID(q.Sender().Node); r.Peer != "" && sender.String() != r.Peer {
		return nil, fmt.Errorf("%w: node %s asks in the name of %s", api.ErrForbidden, r.Peer, sender)
	}
	a, err := answer(ctx, q)
	if err != nil {
		return nil, err
	}
	return json.Marshal(a)
}
