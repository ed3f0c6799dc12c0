package client

import (
	"context"
	"errors"
	"net/http"
	"regexp"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// probePause separates the requests that ask a failed node whether it is back.
const probePause = time.Second

// addresses are the nodes of a client in the order of preference, with their health.
type addresses struct {
	urls []string

	mu      sync.Mutex
	failed  map[string]failure
	checked map[string]time.Time // when a caller's deadline last caused a probe
}

type failure struct {
	at      time.Time
	probing bool
}

// beforeScheme separates URLs, whose passwords and paths may contain commas.
var beforeScheme = regexp.MustCompile(`,\s*(https?://)`)

// parseAddresses reads one address, or several with commas between them.
func parseAddresses(text string) ([]string, error) {
	parts := strings.Split(text, ",")
	if strings.ContainsAny(parts[0], "/@") {
		parts = strings.Split(beforeScheme.ReplaceAllString(text, "\x00$1"), "\x00")
	}
	var urls []string
	for _, part := range parts {
		base, err := parseBase(strings.TrimSpace(part))
		if err != nil {
			return nil, err
		}
		if !slices.Contains(urls, base) {
			urls = append(urls, base)
		}
	}
	return urls, nil
}

// pick returns the first healthy address that was not tried, or else the one that failed longest ago.
// It has the failed addresses before that one probed.
func (t *transport) pick(tried []string) string {
	a := &t.addresses
	if len(a.urls) == 1 {
		return a.urls[0]
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	best := ""
	for _, base := range a.urls {
		if slices.Contains(tried, base) {
			continue
		}
		f, failed := a.failed[base]
		if !failed {
			return base
		}
		if !f.probing && time.Since(f.at) >= probePause {
			a.failed[base] = failure{at: f.at, probing: true}
			t.background.start(func(ctx context.Context) { t.probe(ctx, base) })
		}
		if best == "" || f.at.Before(a.failed[best].at) {
			best = base
		}
	}
	return best
}

func (t *transport) probe(ctx context.Context, base string) {
	_, err := t.exchange(ctx, call{method: http.MethodGet, path: "/readyz", base: base})
	t.noteOutcome(base, err)
}

// noteAttempt is noteOutcome for a request with the context of a caller. The caller's deadline says
// nothing about the node. But all deadlines may be shorter than the timeout, so a probe decides.
func (t *transport) noteAttempt(ctx context.Context, base string, err error) {
	switch {
	case err == nil || ctx.Err() == nil || hasTimedOut(ctx):
		t.noteOutcome(base, err)
	case errors.Is(ctx.Err(), context.DeadlineExceeded):
		t.checkSoon(base)
	}
}

// checkSoon has a node probed, at most once in a probePause.
func (t *transport) checkSoon(base string) {
	a := &t.addresses
	a.mu.Lock()
	defer a.mu.Unlock()
	if time.Since(a.checked[base]) < probePause {
		return
	}
	a.checked[base] = time.Now()
	t.background.start(func(ctx context.Context) {
		ctx, cancel := withTimeout(ctx, probePause)
		defer cancel()
		t.probe(ctx, base)
	})
}

// noteOutcome remembers what the result of a request says about the health of its node.
func (t *transport) noteOutcome(base string, err error) {
	a := &t.addresses
	if errors.Is(err, context.Canceled) {
		return
	}
	if len(a.urls) == 1 {
		if errors.Is(err, context.DeadlineExceeded) && t.ownsHTTPClient {
			t.opts.HTTPClient.CloseIdleConnections() // A balancer may lead them all to the same node.
		}
		return
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if blamesNode(err) {
		a.failed[base] = failure{at: time.Now()}
	} else {
		delete(a.failed, base)
	}
}

// isUnanswered reports whether no node has accepted or rejected a call.
func isUnanswered(err error) bool {
	refusal, answered := errors.AsType[*Error](err)
	return err != nil && (!answered || refusal.Status >= http.StatusInternalServerError)
}

// blamesNode reports whether an error is about the node, and not about one request.
func blamesNode(err error) bool {
	if refusal, answered := errors.AsType[*Error](err); answered {
		p := &refusal.Problem
		if p.Field != "" || p.Code == wire.CodePostponed {
			return false
		}
	}
	return isUnanswered(err)
}

// BaseURL returns the address that the next call goes to, without a trailing slash.
func (c *Client) BaseURL() string { return c.t.pick(nil) }

// Addresses returns all addresses of the client, in the order of preference.
func (c *Client) Addresses() []string { return slices.Clone(c.t.addresses.urls) }

// Avoid makes calls prefer the other addresses until this one answers again. It is for a program that
// has a connection of its own to BaseURL, and has seen that connection fail.
func (c *Client) Avoid(baseURL string) {
	if slices.Contains(c.t.addresses.urls, baseURL) {
		c.t.noteOutcome(baseURL, context.DeadlineExceeded)
	}
}
