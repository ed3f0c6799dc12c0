package standalone

import (
	"context"
	"errors"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/client"
)

// MessageBatch implements api.MessageBatches. The key of the sidecar selects the tenant.
func (l *limiter) MessageBatch(ctx context.Context, _, id string) (wire.MessageBatch, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	b, err := l.client.Usage.MessageBatch(ctx, id)
	if errors.Is(err, client.ErrNotFound) {
		return b, api.ErrNotFound
	}
	return b, err
}

// PutMessageBatch implements api.MessageBatches.
func (l *limiter) PutMessageBatch(ctx context.Context, _, id string, b *wire.MessageBatch) (wire.MessageBatch, error) {
	ctx, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	return l.client.Usage.PutMessageBatch(ctx, id, b)
}
