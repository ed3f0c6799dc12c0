package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/clawd/ratelimit"
)

// Waiting lets calls wait for tokens.
type Waiting interface {
	// AwaitTokens calls decide when the tokens that q asks for are available, in the order of arrival for each agent. It returns
	// the decision, or a denial at once if the tokens cannot be available within the patience. It ends with ctx.
	AwaitTokens(ctx context.Context, q *ratelimit.Request, patience time.Duration, decide func() (Decision, error)) (Decision, error)
}

const (
	waitParam = "wait_ms"
	maxWait   = time.Minute
)

// cutWait removes ?wait_ms= from the query of a consume call. Batches do not have it.
func cutWait(query string) (rest string, wait time.Duration, err error) {
	if !strings.Contains(query, waitParam) {
		return query, 0, nil
	}
	var others []string
	for pair := range strings.SplitSeq(query, "&") {
		value, found := strings.CutPrefix(pair, waitParam+"=")
		if !found {
			others = append(others, pair)
			continue
		}
		if wait > 0 {
			return "", 0, twice(waitParam)
		}
		if wait, err = parseWait(value); err != nil {
			return "", 0, err
		}
	}
	return strings.Join(others, "&"), wait, nil
}

func parseWait(value string) (time.Duration, error) {
	n, err := parseInt(waitParam, value, 1, maxWait.Milliseconds())
	return time.Duration(n) * time.Millisecond, err
}

// await decides about a call that may wait. The response may then take longer than others.
func await(
	ctx context.Context, w http.ResponseWriter, backend any, q *ratelimit.Request, patience time.Duration, decide func() (Decision, error),
) (Decision, error) {
	waiting, ok := backend.(Waiting)
	if !ok {
		return decide()
	}
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(patience + defaultPiece)) // best effort: a test's writer cannot
	rec := recorderOf(w)
	if rec == nil {
		return waiting.AwaitTokens(clientOf(ctx), q, patience, decide)
	}
	rec.stream = true // its duration says nothing about the node
	ctx, cancel := context.WithCancelCause(clientOf(ctx))
	defer cancel(nil)
	defer Watch(rec.now, rec.caller, nil, cancel)()
	d, err := waiting.AwaitTokens(ctx, q, patience, func() (Decision, error) {
		if err := Recheck(rec.caller, rec.now()); err != nil {
			return Decision{}, err
		}
		return decide()
	})
	if errors.Is(err, context.Canceled) {
		err = cmp.Or(context.Cause(ctx), err)
	}
	return d, err
}

// clientKey is the key of the context that ends when the client disconnects, in that of a call that outlives it, see detached.
type clientKey struct{}

func clientOf(ctx context.Context) context.Context {
	if client, ok := ctx.Value(clientKey{}).(context.Context); ok {
		return client
	}
	return ctx
}
