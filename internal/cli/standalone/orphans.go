package standalone

import (
	"context"
	"errors"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/internal/caller/orphan"
	"github.com/openclaw/clawd/internal/platform/task"
)

// opening is a request for a hold, with its idempotency key.
type opening struct {
	agent, key string
	body       client.HoldRequest
}

func (o *opening) send(ctx context.Context, c *client.Client, wait time.Duration) (client.HoldDecision, error) {
	ctx = client.WithIdempotencyKey(ctx, o.key)
	if wait > 0 {
		return c.Holds.CreateWithin(ctx, o.agent, wait, o.body)
	}
	return c.Holds.Create(ctx, o.agent, o.body)
}

// orphans cancels holds whose answer was lost, which would otherwise cost all that they hold. Repeating the request with its key
// returns the ID of such a hold.
//
// A search must not open a hold itself, because a cancelled hold still counts as a request. An outage
// of an hour leaves 720 unanswered attempts, whose searches would use up a limit of requests.
type orphans struct {
	client   *client.Client
	searches orphan.List

	mu      sync.Mutex
	watched map[string]attempt // by the ID of the hold that a request has got
}

// attempt is the first request for a hold. lost reports that its answer is known to be lost.
type attempt struct {
	opening
	lost bool
}

func startOrphans(c *client.Client, group *task.Group) *orphans {
	o := &orphans{client: c, watched: make(map[string]attempt)}
	group.Go("orphaned holds", o.run)
	return o
}

// watch notes a hold that a request has got. If two attempts reached different nodes at once, there are two holds, and the nodes
// cancel the second one. The first covers the call, so the search begins after the settlement.
func (o *orphans) watch(id string, first attempt) {
	o.mu.Lock()
	defer o.mu.Unlock()
	o.watched[id] = first
}

// take returns the first attempt at a watched hold, or nil.
func (o *orphans) take(id string) *attempt {
	o.mu.Lock()
	defer o.mu.Unlock()
	first, ok := o.watched[id]
	if !ok {
		return nil
	}
	delete(o.watched, id)
	return new(first)
}

// add begins a search. used is the hold that the call has used, if any.
func (o *orphans) add(lost opening, used string) {
	o.searches.Add(func(ctx context.Context) orphan.Result { return o.cancel(ctx, &lost, used) })
}

// run ends the searches with the sidecar. Its shutdown does not wait for a node, so ctx has ended.
func (o *orphans) run(ctx context.Context) error {
	<-ctx.Done()
	o.searches.Close(ctx)
	return nil
}

func (o *orphans) cancel(ctx context.Context, lost *opening, used string) orphan.Result {
	d, err := lost.send(fallback.WithReplayOnly(ctx), o.client, 0)
	if errors.Is(err, client.ErrNotFound) || errors.Is(err, client.ErrConflict) { // The first attempt may be in progress.
		return orphan.Unknown
	}
	if err == nil && d.Allowed && d.ID != used {
		_, err = o.client.Holds.Cancel(ctx, d.ID)
	}
	if mayRepeat(ctx, err) || ctx.Err() != nil {
		return orphan.Unanswered
	}
	return orphan.Done
}

// mayRepeat reports whether a request has failed for a cause that passes.
func mayRepeat(ctx context.Context, err error) bool {
	refusal := refusalOf(err)
	return err != nil && ctx.Err() == nil && (refusal == nil || refusal.Status == http.StatusTooManyRequests)
}
