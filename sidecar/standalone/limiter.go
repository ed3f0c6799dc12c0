package standalone

import (
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"log/slog"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/node/task"
	"github.com/openclaw/clawd/sidecar"
)

// firstPause and longestPause limit how often unreachable nodes are called.
const firstPause, longestPause = 100 * time.Millisecond, 5 * time.Second

func nextPause(pause time.Duration) time.Duration { return min(max(2*pause, firstPause), longestPause) }

// limiter implements sidecar.Limiter with calls of the API, and decides without the nodes if it has to.
type limiter struct {
	client   *client.Client
	stream   *stream
	mode     Mode
	timeout  time.Duration
	log      *slog.Logger
	reporter *reporter
	offline  prometheus.Counter

	mu    sync.Mutex
	local *localBuckets
	down  time.Time // do not ask the nodes before
	pause time.Duration
}

func newLimiter(o *Options, registry prometheus.Registerer, group *task.Group) *limiter {
	offline := prometheus.NewCounter(prometheus.CounterOpts{
		Name: "clawd_sidecar_offline_decisions_total", Help: "Calls that the sidecar has decided because no node answered.",
	})
	registry.MustRegister(offline)
	stream := startStream(o, registry, group)
	return &limiter{
		client: o.Client, stream: stream, mode: o.OnUnavailable, timeout: o.HoldTimeout, log: o.Logger,
		reporter: startReporter(o, stream, registry, group), offline: offline, local: newLocalBuckets(time.Now()),
	}
}

// Hold leaves h.ID empty if it decides without the nodes.
func (l *limiter) Hold(ctx context.Context, h *sidecar.Hold) (*sidecar.Denial, error) {
	if l.available() {
		d, err := l.holdAfterSettlements(ctx, h)
		if err == nil {
			return d, nil
		}
		if refusal := refusalOf(err); refusal != nil {
			return explain(refusal)
		}
		l.failed(err)
	}
	l.offline.Inc()
	l.mu.Lock()
	defer l.mu.Unlock()
	switch {
	case l.mode == Deny || l.local.isStrict(h.Agent):
		return &sidecar.Denial{Message: "clawd cannot be reached", Wait: time.Second}, nil
	case l.mode == Local:
		if ok, wait := l.local.take(h.Agent, h.Tokens, time.Now()); !ok {
			return &sidecar.Denial{Message: "clawd cannot be reached, and " + h.Agent + " has no budget left for the time without it", Wait: wait}, nil
		}
	}
	return nil, nil
}

// holdAfterSettlements asks a node for a hold. Earlier calls of the agent hold their estimates until they are settled. The
// stream keeps that order, but a request can overtake another one, so after a denial the function waits for the settlements
// that are sent as requests, and asks once more.
func (l *limiter) holdAfterSettlements(ctx context.Context, h *sidecar.Hold) (*sidecar.Denial, error) {
	earlier := l.reporter.byAgent.of(h.Agent)
	d, err := l.holdAtNode(ctx, h)
	if d == nil {
		return nil, err
	}
	// The stream may have handed a settlement back in the meantime.
	if earlier = slices.Concat(earlier, l.reporter.byAgent.of(h.Agent)); len(earlier) == 0 {
		return d, nil
	}
	waiting, cancel := context.WithTimeout(ctx, l.timeout)
	defer cancel()
	if !awaitSettlements(waiting, earlier) {
		return d, nil
	}
	return l.holdAtNode(ctx, h)
}

func (l *limiter) holdAtNode(ctx context.Context, h *sidecar.Hold) (*sidecar.Denial, error) {
	deadline := time.Now().Add(l.timeout)
	answer, id := l.stream.hold(h, l.timeout)
	if id != "" {
		l.mu.Lock()
		defer l.mu.Unlock()
		h.ID, l.pause = id, 0
		l.local.observeLater(h.Agent, answer, time.Now())
		return nil, nil
	}
	var d client.HoldDecision
	if json.Unmarshal(answer, &d) != nil || d.Agent == "" { // the rejection by a quota of the tenant names no agent
		var err error
		if d, err = l.request(ctx, h, deadline); err != nil {
			return nil, err
		}
	}
	l.mu.Lock()
	l.pause = 0
	l.local.observe(h.Agent, &d.Decision.Decision, time.Now())
	l.mu.Unlock()
	if !d.Allowed {
		return sidecar.DenialOf(h.Agent, d.Reason, d.RetryAfter()), nil
	}
	h.ID = d.ID
	return nil, nil
}

// request asks for a hold without the stream. It goes on if the program leaves: only the answer has the ID with which to cancel
// the hold.
func (l *limiter) request(ctx context.Context, h *sidecar.Hold, deadline time.Time) (client.HoldDecision, error) {
	ctx, cancel := context.WithDeadline(client.WithIdempotencyKey(context.WithoutCancel(ctx), rand.Text()), deadline)
	defer cancel()
	return l.client.Holds.Create(ctx, h.Agent, holdRequest(h))
}

func holdRequest(h *sidecar.Hold) client.HoldRequest {
	return client.HoldRequest{Tokens: &h.Tokens, Amounts: client.AmountOf(h.Money), TTLSeconds: client.HoldTTL(sidecar.HoldTTL)}
}

// refusalOf returns the answer of a node that has rejected a request, or nil if no node could decide.
func refusalOf(err error) *client.Error {
	if refusal, ok := errors.AsType[*client.Error](err); ok && refusal.Status < http.StatusInternalServerError {
		return refusal
	}
	return nil
}

// explain converts the refusal of a hold. An exceeded tenant quota is not an outage: it must not open the local buckets.
func explain(refusal *client.Error) (*sidecar.Denial, error) {
	switch field := refusal.Problem.Field; {
	case refusal.Status == http.StatusTooManyRequests:
		return &sidecar.Denial{Message: refusal.Error(), Wait: refusal.RetryAfter}, nil
	case field != "":
		return nil, api.Invalid(field, "%s", strings.TrimPrefix(refusal.Problem.Detail, field+" "))
	}
	return nil, fmt.Errorf("%w: the node rejects the sidecar (check its --addr and OPENCLAW_API_KEY): %w", api.ErrUnavailable, refusal)
}

func (l *limiter) Settle(h sidecar.Hold, used sidecar.Used) {
	s := settlement{hold: h, used: used}
	if h.ID == "" {
		l.mu.Lock()
		l.local.give(h.Agent, h.Tokens-used.Tokens(), time.Now())
		l.mu.Unlock()
		if used.Tokens() == 0 {
			return
		}
		s.eventID = rand.Text()
	}
	l.reporter.add(&s)
}

func (l *limiter) available() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !time.Now().Before(l.down)
}

// failed keeps the nodes from being asked for a while.
func (l *limiter) failed(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.pause == 0 {
		l.log.Warn("clawd cannot be reached", "error", err, "mode", l.mode)
	}
	l.pause = nextPause(l.pause)
	l.down = time.Now().Add(l.pause)
}
