package peering

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/rendezvous"
)

// askJSON sends a question to a peer, and decodes the answer.
func (c *Client) askJSON(ctx context.Context, m membership.Member, path string, question, answer any) error {
	text, err := json.Marshal(question)
	if err != nil {
		return err
	}
	body, err := c.call(ctx, http.MethodPost, m, path, text)
	if err != nil {
		return err
	}
	text, err = readAll(body)
	if err != nil {
		return err
	}
	return decodeJSON(text, answer)
}

// Question is a request of a peer in JSON.
type Question interface {
	Sender() rendezvous.Member
}

// AnswerJSON decodes the question of a peer into q, checks its sender, and encodes the answer.
func AnswerJSON[Q Question, A any](ctx context.Context, r api.PeerRequest, q Q, answer func(context.Context, Q) (A, error)) ([]byte, error) {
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

// decodeJSON decodes a message of a peer. It ignores unknown members, which a later version may have added.
func decodeJSON(message []byte, into any) error {
	if err := antientropy.CheckJSONSize(message); err != nil {
		return err
	}
	return json.Unmarshal(message, into)
}
