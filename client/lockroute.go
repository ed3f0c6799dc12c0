package client

import (
	"context"
	"errors"
	"net/http"
	"time"
)

const (
	// A read of a lock has a timeout between these two.
	minReadTimeout = time.Second
	maxReadTimeout = 8 * time.Second
	// decidingTime is how much longer a write may take: its node waits 4 s for a silent deciding node.
	decidingTime = 4 * time.Second
)

// lockRoute chooses the node and the timeout for each request of one lock.
//
// A holder must leave a bad node within a part of its lock's lifetime, so the client's timeout is too
// long. The client's view of health does not help either, because a node that is cut off is ready.
// All locks of a client therefore share one address, and move on when a request to it fails.
type lockRoute struct {
	t        *transport
	timeout  time.Duration // of a read, if above minReadTimeout
	failures int
}

// send makes one attempt.
func (r *lockRoute) send(ctx context.Context, c call) (response, error) {
	urls := r.t.addresses.urls
	at := r.t.lockAddress.Load()
	c.base = urls[at]
	timeout := min(max(r.timeout, minReadTimeout), maxReadTimeout)
	patience := timeout
	if c.method != http.MethodGet {
		patience += decidingTime
	}
	attempt, cancel := withTimeout(ctx, patience)
	defer cancel()
	sent := time.Now()
	answer, err := r.t.exchange(attempt, c)
	refusal, _ := errors.AsType[*Error](err)
	// A node that has waited in vain for the deciding node is the first to do without it.
	hasWaited := c.method != http.MethodGet && refusal != nil && refusal.Status == http.StatusGatewayTimeout
	switch {
	case ctx.Err() != nil || hasWaited:
	case isUnanswered(err):
		r.t.lockAddress.CompareAndSwap(at, (at+1)%int64(len(urls)))
		r.failures++
		if r.failures%len(urls) == 0 { // all nodes may be slow or far away
			r.timeout = 2 * timeout
		}
	case c.method == http.MethodGet:
		r.timeout = 3 * time.Since(sent)
	}
	return answer, err
}
