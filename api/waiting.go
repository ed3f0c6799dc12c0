package api

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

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

// admit is Decider.Admit for an HTTP request. If the call may wait, its response may take longer than
// others, and its API key must stay valid. w is nil where no call waits.
func admit(ctx context.Context, w http.ResponseWriter, decider Decider, c *Call) error {
	if c.Patience == 0 || w == nil {
		return decider.Admit(ctx, c)
	}
	return admitPatiently(ctx, w, decider, c)
}

func admitPatiently(ctx context.Context, w http.ResponseWriter, decider Decider, c *Call) error {
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(c.Patience + defaultPiece)) // best effort: a test's writer cannot
	client, cancel := context.WithCancelCause(clientOf(ctx))
	defer cancel(nil)
	c.Abandoned = client.Done()
	defer func() { c.Abandoned, c.Recheck = nil, nil }() // Calls are pooled.
	if rec := recorderOf(w); rec != nil {
		rec.stream = true // its duration says nothing about the node
		defer Watch(rec.now, rec.caller, nil, cancel)()
		c.Recheck = func() error { return Recheck(rec.caller, rec.now()) }
	}
	err := decider.Admit(ctx, c)
	if errors.Is(err, context.Canceled) {
		err = cmp.Or(context.Cause(client), err)
	}
	return err
}

// clientKey is the key of the context that ends when the client disconnects, in that of a call that outlives it, see detached.
type clientKey struct{}

func clientOf(ctx context.Context) context.Context {
	if client, ok := ctx.Value(clientKey{}).(context.Context); ok {
		return client
	}
	return ctx
}

// maxStatedPatience keeps the times of a wait far from an overflow.
const maxStatedPatience = 24 * time.Hour

// parsePatience reads the value of wire.HeaderPatience, which is empty without the header.
func parsePatience(value string) (StatedPatience, error) {
	if value == "" {
		return StatedPatience{}, nil
	}
	n, err := parseInt(wire.HeaderPatience, value, 0, maxStatedPatience.Milliseconds())
	return StatedPatience{IsStated: true, ForRates: time.Duration(n) * time.Millisecond}, err
}
