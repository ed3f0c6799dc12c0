package client

import (
	"context"
	"fmt"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/wirejson"
)

// CloudEvent is a usage event in the envelope of CloudEvents 1.0. The source and the ID together
// identify it, unless the data has an event ID.
type CloudEvent struct {
	SpecVersion string     `json:"specversion"`
	ID          string     `json:"id"`
	Source      string     `json:"source"`
	Type        string     `json:"type"`
	Data        UsageEvent `json:"data"`
}

// RecordCloudEvents is RecordAll for CloudEvents.
func (u *Usage) RecordCloudEvents(ctx context.Context, events []CloudEvent) (UsageResponse, error) {
	var out UsageResponse
	c := call{method: http.MethodPost, path: "/v1/usage", idempotent: true}
	body, err := wirejson.Marshal(events)
	if err != nil {
		return out, fmt.Errorf("POST /v1/usage: %w", err)
	}
	c.header, c.body = withHeader(nil, "Content-Type", wire.ContentTypeCloudEventBatch), body
	r, err := u.t.do(ctx, c)
	if err != nil {
		return out, err
	}
	return out, r.decode(c, &out)
}
