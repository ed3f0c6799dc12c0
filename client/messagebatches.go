package client

import (
	"context"
	"net/http"
	"net/url"

	"github.com/openclaw/clawd/api/wire"
)

// MessageBatch is a sidecar's record of a batch of calls at a provider.
type MessageBatch = wire.MessageBatch

func messageBatchPath(id string) string { return "/v1/message-batches/" + url.PathEscape(id) }

// MessageBatch returns the record of a batch.
func (u *Usage) MessageBatch(ctx context.Context, id string) (MessageBatch, error) {
	var out MessageBatch
	return out, u.t.json(ctx, call{method: http.MethodGet, path: messageBatchPath(id), idempotent: true}, nil, &out)
}

// PutMessageBatch records the batch of an open hold, and returns the record that counts. The first call with b.Ended bills the results.
func (u *Usage) PutMessageBatch(ctx context.Context, id string, b *MessageBatch) (MessageBatch, error) {
	var out MessageBatch
	return out, u.t.json(ctx, call{method: http.MethodPut, path: messageBatchPath(id), idempotent: true}, b, &out)
}
