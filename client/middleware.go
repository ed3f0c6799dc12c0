package client

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/internal/format/wirejson"
	"github.com/openclaw/clawd/ratelimit"
)

// Unavailable is what a middleware does while no node answers.
type Unavailable int

const (
	// DecideLocally grants half of each limit in this process, and denies a stopped agent. Only a
	// node can decide under a strict limit, if no limit is known, and with Reserve under a limit of
	// money. Such a request waits during the first five seconds of an outage, and then gets 503.
	// After the outage, the nodes count the granted tokens.
	DecideLocally Unavailable = iota
	// Deny answers with 429, and says that the limiter is unavailable.
	Deny
	// Allow passes the requests, except under a strict limit and for a stopped agent.
	Allow
	// Fail calls MiddlewareOptions.OnError.
	Fail
)

// MiddlewareOptions describe the limit of a handler.
type MiddlewareOptions struct {
	// Key names the agent of a request with any text. "" lets the request pass. Default: "http:" and
	// the IP address of the connection.
	Key func(*http.Request) string
	// Tokens is the cost of a request. Default: 1.
	Tokens func(*http.Request) int64
	// Session names the session of a request with any text, such as its user, for limits with the
	// scope "session". The handler finds it with RequestSession.
	Session func(*http.Request) string
	// Limit applies beside the agent's stored policy, unless that replaces it. An Independent limit
	// does not go with Reserve. Default: the policy of the node. With the default Key, a limit without
	// a Name gets one such as "forget-idle:100/60s http:", so that the nodes forget idle addresses.
	Limit *InlinePolicy
	// ForgetIdle puts "forget-idle:" before each key, so that the nodes forget an idle agent whose
	// bucket is full. The pattern of a stored policy must begin with that prefix, too.
	ForgetIdle bool
	// Headers adds RateLimit and RateLimit-Policy to the responses. They name each limit of a policy
	// that has several.
	Headers bool
	// Reserve makes a request take a slot of concurrency until its handler returns. Usage.Bill settles
	// that reservation with the handler's usage. If the handler creates a hold for the same agent with
	// the request's context, that hold replaces the request's slot and tokens, and counts as no further
	// request.
	Reserve bool
	// Upstream makes a request wait for its turn in the pool that has this upstream, and keep a slot of
	// that pool until its handler returns. A request that gets no turn has status 429, and takes nothing
	// from its limits. Without a node or such a pool, requests need no turn.
	Upstream string
	// Timeout bounds the wait for a node. After half of it, the request goes to the next node.
	// Default: 2 s.
	Timeout       time.Duration
	OnUnavailable Unavailable
	// UnknownCallsPerMinute is the limit that DecideLocally applies, in this process, to each agent
	// that the middleware has not served before. Limit takes precedence. By default, such an agent
	// gets status 503.
	UnknownCallsPerMinute int64
	// OnError answers a request about which nobody has decided, as with a wrong API key. Default:
	// status 503, and a line in the default logger.
	OnError func(http.ResponseWriter, *http.Request, error)
}

// Middleware returns a function that limits a handler of net/http. A denied request gets status
// 429 and Retry-After.
func Middleware(c *Client, o MiddlewareOptions) func(http.Handler) http.Handler {
	if o.Tokens == nil {
		o.Tokens = func(*http.Request) int64 { return 1 }
	}
	if o.OnError == nil {
		o.OnError = answerUndecided
	}
	o.Timeout = cmp.Or(o.Timeout, 2*time.Second)
	o = withDefaultKey(o)
	m := &middleware{MiddlewareOptions: o, client: c, outage: newOutage(c, &o)}
	return func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			m.serve(w, r, next)
		})
	}
}

// addressPrefix begins the default key.
const addressPrefix = "http:"

func keyOfAddress(r *http.Request) string {
	host, _, _ := net.SplitHostPort(r.RemoteAddr) // An earlier middleware may have removed the port.
	return addressPrefix + cmp.Or(host, r.RemoteAddr)
}

// withDefaultKey also names the limit, because all middlewares with the default key have the same agents.
// A program with a key of its own may use the same limit elsewhere, as in a refund, so that limit stays as it is.
func withDefaultKey(o MiddlewareOptions) MiddlewareOptions {
	if o.Key != nil {
		return o
	}
	o.Key = keyOfAddress
	if o.Limit != nil && o.Limit.Name == "" {
		prefix := addressPrefix
		if o.ForgetIdle {
			prefix = ratelimit.ForgetIdlePrefix + prefix
		}
		o.Limit = new(*o.Limit)
		o.Limit.Name = limitName(o.Limit, prefix)
	}
	return o
}

// limitName forms a name as the adapters of the SDKs do. It asks the nodes to forget idle buckets, unless
// the prefix of the agents does. It has at most 39 bytes, because a node shows a longer name in another form.
func limitName(limit *InlinePolicy, prefix string) string {
	amount := strconv.FormatInt(limit.Capacity, 10)
	if rate := limit.RefillRate.String(); limit.RefillRate > 0 && rate != amount {
		amount += "+" + rate
	}
	name := fmt.Sprintf("%s/%vs %s", amount, limit.IntervalSeconds, prefix)
	if !strings.HasPrefix(prefix, ratelimit.ForgetIdlePrefix) {
		name = ratelimit.ForgetIdlePrefix + name
	}
	if len(name) <= 39 {
		return name
	}
	hash := sha256.Sum256([]byte(name))
	return fmt.Sprintf("%.26s~%x", name, hash[:6])
}

func answerUndecided(w http.ResponseWriter, r *http.Request, err error) {
	if r.Context().Err() == nil {
		slog.ErrorContext(r.Context(), "clawd cannot decide about a request", "error", err)
	}
	http.Error(w, "The rate limit is unavailable.", http.StatusServiceUnavailable)
}

type middleware struct {
	MiddlewareOptions
	client *Client
	outage *outage

	room     waitingRoom
	warnedAt atomic.Pointer[time.Time]
}

func (m *middleware) serve(w http.ResponseWriter, r *http.Request, next http.Handler) {
	key, tokens := m.Key(r), m.Tokens(r)
	if key == "" || tokens <= 0 {
		next.ServeHTTP(w, r)
		return
	}
	if m.ForgetIdle {
		key = ratelimit.ForgetIdlePrefix + key
	}
	agent := wire.FitAgent(key)
	r = m.withSession(r)
	var turn *requestTurn
	if m.Upstream != "" {
		turn = m.newTurn(agent)
		answer := turn.take(r.Context())
		end := turn.keep()
		defer end()
		if answer.State == wire.TurnBusy {
			m.writeDenial(w, &Decision{Decision: wire.Decision{RetryAfterMS: answer.RetryAfterMS}}, "")
			return
		}
	}
	need := fallback.Amounts{Tokens: tokens, Requests: 1}
	if m.Reserve {
		need.Slots = 1
		need.IsPaid = true // The handler may bill its usage.
	}
	d, err := m.decide(r.Context(), agent, need)
	if err != nil {
		m.OnError(w, r, err)
		return
	}
	if m.Headers {
		setRateHeaders(w.Header(), &d, m.Limit)
	}
	if !d.Allowed {
		m.writeDenial(w, &d.Decision, d.Cause)
		return
	}
	turn.warnIfSkipped(r.Context())
	if m.Reserve {
		slot := &requestSlot{middleware: m, agent: agent, id: d.ID, tokens: tokens}
		defer slot.finish()
		r = r.WithContext(context.WithValue(r.Context(), slotOf(agent), slot))
	}
	next.ServeHTTP(w, r)
}

func (m *middleware) withSession(r *http.Request) *http.Request {
	if m.Session == nil {
		return r
	}
	session := fitSession(m.Session(r))
	if session == "" {
		return r
	}
	return r.WithContext(context.WithValue(r.Context(), requestSessionKey{}, session))
}

func (m *middleware) decide(ctx context.Context, agent string, need fallback.Amounts) (timedDecision, error) {
	for mayAsk := m.outage.mayAsk(time.Now()); ; mayAsk = true {
		if mayAsk {
			d, err := m.ask(ctx, agent, need.Tokens)
			switch refusal, answered := errors.AsType[*Error](err); {
			case err == nil:
				m.outage.learn(agent, &d, time.Now())
				return d, nil
			case answered && (refusal.Problem.Field == "tokens" || refusal.isAboveLimit()): // The limit can never grant so much.
				return timedDecision{}, nil
			case !isUnanswered(err), ctx.Err() != nil, m.OnUnavailable == Fail:
				return d, err
			}
			m.outage.begin(time.Now())
		}
		d, needsNode := m.outage.decide(debtor{agent, RequestSession(ctx)}, need, time.Now())
		if !needsNode || !m.outage.restart.Await(ctx, m.probe) {
			return d, nil
		}
	}
}

func (m *middleware) probe(ctx context.Context) error {
	return m.client.Health.Ready(fallback.WithNodeTimeout(ctx, m.Timeout/2))
}

// ask asks a node, and once more after a failure. Without Reserve, a request whose answer is lost
// can count twice, which is on the safe side of a limit.
func (m *middleware) ask(ctx context.Context, agent string, tokens int64) (timedDecision, error) {
	if m.Reserve { // The slot of a caller that disconnects now must still be freed.
		ctx = withRetryKey(context.WithoutCancel(ctx))
	}
	return askTwice(m.Timeout, func(timeout time.Duration) (timedDecision, error) {
		if m.Reserve {
			return m.reserve(ctx, timeout, agent, tokens)
		}
		bounded, cancel := withTimeout(ctx, timeout)
		defer cancel()
		return m.client.Agents.consumeTimed(bounded, agent, ConsumeRequest{Tokens: &tokens, Policy: m.Limit, Session: RequestSession(ctx)})
	})
}

// askTwice gives an attempt half of the timeout, and the rest to a second one at the next node.
func askTwice[T any](timeout time.Duration, attempt func(time.Duration) (T, error)) (T, error) {
	start := time.Now()
	answer, err := attempt(timeout / 2)
	if isUnanswered(err) && !errors.Is(err, ErrUnreachable) {
		return attempt(max(timeout-time.Since(start), timeout/2))
	}
	return answer, err
}

// reserve bounds only the request to the node, because the renewals of a hold end with its context.
func (m *middleware) reserve(ctx context.Context, timeout time.Duration, agent string, tokens int64) (d timedDecision, err error) {
	send := func(ctx context.Context, path string, in any) (call, response, error) {
		ctx, cancel := withTimeout(ctx, timeout)
		defer cancel()
		c, answer, err := m.client.t.decide(ctx, path, in)
		d.timing = timingOf(answer.header)
		return c, answer, err
	}
	d.HoldDecision, err = m.client.Holds.open(ctx, agent, HoldRequest{Tokens: &tokens, Policy: m.Limit, Session: RequestSession(ctx)}, send)
	return d, err
}

func secondsAbove(ms int64) int64 { return (ms + 999) / 1000 }

var outageDetails = map[wire.Cause]string{
	causeUnavailable: "The rate limiter is unavailable.",
	causeFallback:    "The rate limiter is unavailable, so a stricter limit applies.",
}

// writeDenial does not name the agent, which only the server may know.
func (m *middleware) writeDenial(w http.ResponseWriter, d *Decision, cause wire.Cause) {
	status := http.StatusTooManyRequests
	problem := map[string]any{"type": wire.ProblemQuotaExceeded, "title": "Quota exceeded", "detail": "Too many requests."}
	if detail, inOutage := outageDetails[cause]; inOutage {
		if cause == causeUnavailable && m.OnUnavailable != Deny {
			status = http.StatusServiceUnavailable
		}
		problem = map[string]any{"type": "about:blank", "title": http.StatusText(status), "detail": detail}
	}
	problem["status"] = status
	if d.RetryAfterMS > 0 {
		problem["retry_after_ms"] = d.RetryAfterMS
		w.Header().Set("Retry-After", strconv.FormatInt(secondsAbove(d.RetryAfterMS), 10))
	}
	if len(d.Violated) > 0 {
		problem["violated-policies"] = d.Violated
	}
	w.Header().Set("Content-Type", "application/problem+json")
	w.Header().Set("Cache-Control", "no-store")
	w.WriteHeader(status)
	_ = wirejson.Write(w, problem) // The caller may have gone.
}
