package client

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/openclaw/clawd/api/wire"
)

// A reservation has a retry key, and a final settlement counts once, so either can be repeated. A
// shared request is therefore just one way to make an attempt: whatever happens to it, the call
// can be sent again, alone or with others, at this node or at another one.

// maxSharedBody keeps a full batch, with its paths and keys, below wire.MaxSharedBytes.
const maxSharedBody = 3 << 10

type (
	holdLane  = lane[wire.SharedCall, wire.SharedResult]
	holdBatch = batch[wire.SharedCall, wire.SharedResult]
)

// doShared is do for a reservation or a final settlement of an agent.
func (t *transport) doShared(ctx context.Context, l *holdLane, agent string, c call) (response, error) {
	hasCompany := l.enter()
	defer l.leave()
	shared := wire.SharedCall{Path: c.path, Key: c.idempotencyKey(ctx), Body: c.body}
	// A key of the program could have any characters, and its response must be kept for a day.
	hasOwnKeyOrNone := c.repeatable && shared.Key == "" || !c.repeatable && isRetryKey(shared.Key)
	fits := len(c.path)+len(c.body) <= maxSharedBody && ctx.Value(requestID{}) == nil
	if !hasCompany || !hasOwnKeyOrNone || !fits || !t.mayShare(ctx, agent) {
		return t.do(ctx, c)
	}
	return retry(ctx, t, c, func(ctx context.Context, c call) (response, error) {
		result, err := l.share(ctx, t, c.base, &shared, wire.MaxSharedCalls, func(ctx context.Context, b *holdBatch) {
			t.sendHoldCalls(ctx, l, b)
		})
		switch {
		case err != nil:
			return response{}, err
		case result != nil && !result.Deferred:
			return response{status: result.Status, body: result.Body}, nil
		case result != nil && l == &t.sharing.reservations:
			t.sharing.noteDeferred(agent)
		}
		return t.exchange(ctx, c)
	})
}

// sendHoldCalls makes one attempt. If no response arrives, that is the error of each call. After any
// other failure, the calls are sent alone, so that each gets an error about itself.
func (t *transport) sendHoldCalls(ctx context.Context, l *holdLane, b *holdBatch) {
	c := call{base: b.base, method: http.MethodPost, path: "/v1/hold-batch", body: encodeHoldCalls(b.calls)}
	c.header = withHeader(nil, "Content-Type", wire.ContentTypeJSON)
	ans, err := t.exchange(ctx, c)
	_, isRefused := errors.AsType[*Error](err)
	var out wire.SharedResponse
	switch {
	case err != nil && !isRefused && ctx.Err() == nil:
		b.err = err
	case isUnanswered(err): // a failure of the node, or the end of the client
	case err != nil || ans.decode(c, &out) != nil || len(out.Results) != len(b.calls):
		l.noteRefusal()
	default:
		b.results = out.Results
	}
}

// encodeHoldCalls returns a wire.SharedRequest. Unlike encoding/json, it does not parse the bodies
// again. Paths are percent-encoded, and retry keys alphanumeric, so neither needs an escape.
func encodeHoldCalls(calls []wire.SharedCall) []byte {
	const usualCallBytes = 192
	b := append(make([]byte, 0, len(calls)*usualCallBytes), `{"calls":[`...)
	for i, c := range calls {
		if i > 0 {
			b = append(b, ',')
		}
		b = append(append(b, `{"path":"`...), c.Path...)
		if c.Key != "" {
			b = append(append(b, `","key":"`...), c.Key...)
		}
		b = append(append(b, `","body":`...), c.Body...)
		b = append(b, '}')
	}
	return append(b, "]}"...)
}

// isRetryKey reports whether a key has the form of those from withRetryKey.
func isRetryKey(key string) bool {
	random, hasPrefix := strings.CutPrefix(key, retryKeyPrefix)
	isForeign := func(r rune) bool { return (r < 'A' || r > 'Z') && (r < '0' || r > '9') }
	return hasPrefix && !strings.ContainsFunc(random, isForeign)
}
