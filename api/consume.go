package api

import (
	"bytes"
	"context"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

// Decision is the limiter's answer. A denial is a Decision, not an error. Its Policy is the name for RateLimit-Policy;
// an empty one (an inline policy has no name) is shown as "inline".
type Decision = ratelimit.Decision

// Limiter admits or denies calls. The api has validated the names, and each amount is within its range.
type Limiter interface {
	// Consume is Decider.Admit for one request. once is nil for a call without an idempotency key.
	Consume(ctx context.Context, q *ratelimit.Request, once *Once) (Decision, error)
	// ConsumeBatch is Decider.Admit for a batch. out and binding are Call.Decisions and Call.Binding.
	ConsumeBatch(ctx context.Context, qs []ratelimit.Request, atomic bool, once *Once, out []Decision) (binding int, err error)
}

const consumeTemplate = "/v1/agents/{agent}/consume"

// consumer answers consume calls. Its methods answer and answerBatch decode, decide and encode on bytes alone, so that the router
// and the fast path share them.
type consumer struct {
	decider Decider
	legacy  bool
}

// consumeCall is the memory for answering one request. Calls are pooled.
type consumeCall struct {
	// The HTTP request. agent is decoded and valid, query is as it was sent. On the fast path, agent, query and body point into the
	// connection's buffer; else the body is read into buf.
	caller   *access.Caller
	agent    string
	query    string
	body     []byte
	buf      bytes.Buffer
	once     *Once
	writer   http.ResponseWriter // nil on the fast path
	blocking Blocking

	request   ratelimit.Request
	admission Call // has the decision

	// The response.
	status      int
	contentType []string
	out         []byte
	fields      rateFields
}

func (call *consumeCall) decision() *Decision { return &call.admission.Answer.Decision }

var consumeCalls = sync.Pool{New: func() any { return new(consumeCall) }}

// Content types as header values, shared by all answers.
var (
	typeJSON    = []string{wire.ContentTypeJSON}
	typeProblem = []string{wire.ContentTypeProblem}
)

// answer fills in the response of call. After an error nothing was taken.
func (c *consumer) answer(ctx context.Context, call *consumeCall) error {
	if err := PermitAgent(call.caller, call.agent); err != nil {
		return err
	}
	query, wait, err := cutWait(access.Mask(call.query))
	if err != nil {
		return err
	}
	params, err := parseConsumeQuery(query)
	if err != nil {
		return err
	}
	return c.decide(ctx, call, params, wait)
}

// decide is answer for a call whose query was read, and whose caller may use the agent.
func (c *consumer) decide(ctx context.Context, call *consumeCall, params consumeParams, wait time.Duration) (err error) {
	q, admission, d := &call.request, &call.admission, call.decision()
	*q = ratelimit.Request{Tenant: tenantName(call.caller), Agent: call.agent, Limits: d.Limits[:0]}
	var seen members
	if len(call.body) > 0 {
		if seen, err = scanConsume(call.body, q); err != nil {
			return err
		}
	}
	if params.tokens > 0 {
		if seen&givenTokens != 0 {
			return Invalid("tokens", "is given in the query and in the body")
		}
		q.Tokens = params.tokens * ratelimit.Token
		seen |= givenTokens
	}
	if err := complete(q, seen); err != nil {
		return err
	}
	if err := permitLimitOf(call.caller, q); err != nil {
		return err
	}
	q.Retry = params.attempt > 1
	if call.once != nil {
		call.once.Decided = func(d []Decision, _ int) []byte {
			return c.remembered(&d[0], appendDecision(nil, q, &d[0]))
		}
	}
	admission.Request, admission.Once, admission.Blocking, admission.Patience = q, call.once, call.blocking, wait
	if err := admit(ctx, call.writer, c.decider, admission); err != nil {
		return err
	}
	if d.Limits == nil {
		d.Limits = q.Limits // keep it for a call that needs it
	}
	call.status, call.contentType = http.StatusOK, typeJSON
	if !d.Allowed {
		call.status = params.denyStatus
	}
	if call.status == http.StatusOK {
		call.out = appendDecision(call.out[:0], q, d)
		return nil
	}
	call.contentType = typeProblem
	call.out = appendDenial(call.out[:0], call.status, q, d)
	return nil
}

// remembered is the response to a call that was allowed, as it is stored with the idempotency key.
func (c *consumer) remembered(shown *Decision, body []byte) []byte {
	h := http.Header{"Content-Type": typeJSON}
	new(rateFields).set(h, shown, c.legacy)
	return encodeAnswer(http.StatusOK, h, body)
}

// serve is answer behind net/http.
func (c *consumer) serve(w http.ResponseWriter, r *http.Request) error {
	agent, err := pathName(r, "agent", MaxNameBytes)
	if err != nil {
		return err
	}
	call := consumeCalls.Get().(*consumeCall)
	defer call.release()
	call.caller, call.agent, call.query, call.once, call.writer = callerOf(w), agent, r.URL.RawQuery, onceOf(r), w
	if err := readBody(w, r, maxConsumeBody, &call.buf); err != nil {
		return err
	}
	if call.body = call.buf.Bytes(); len(call.body) > 0 {
		if err := wantJSON(r.Header); err != nil {
			return err
		}
	}
	if err := c.answer(r.Context(), call); err != nil {
		return err
	}
	c.respond(w, call)
	return nil
}

// respond writes the response of a call.
func (c *consumer) respond(w http.ResponseWriter, call *consumeCall) {
	h := w.Header()
	h["Content-Type"] = call.contentType
	call.fields.set(h, call.decision(), c.legacy)
	w.WriteHeader(call.status)
	_, _ = w.Write(call.out) // the client may have disconnected; the decision stands
}

func (call *consumeCall) release() {
	call.buf.Reset()
	call.caller = nil
	call.agent = ""
	call.query = ""
	call.body = nil
	call.contentType = nil
	call.once = nil
	call.writer = nil
	call.blocking = MayBlock
	call.admission.Once = nil
	call.admission.Answer.Detail = ""
	clear(call.decision().Limits) // do not keep policies alive
	call.request = ratelimit.Request{}
	consumeCalls.Put(call)
}

// consumeParams are the query parameters of consume and batch.
type consumeParams struct {
	tokens     int64 // 0 = not given
	denyStatus int
	attempt    int64
}

// maxAttempt bounds ?attempt=.
const maxAttempt = 1_000_000

// parseConsumeQuery reads ?tokens=, ?deny_status= and ?attempt= in place, since a map of the parameters would cost more than the
// decision.
func parseConsumeQuery(q string) (p consumeParams, err error) {
	p.denyStatus = http.StatusTooManyRequests
	var seenTokens, seenStatus bool
	for q != "" {
		var pair string
		pair, q, _ = strings.Cut(q, "&")
		if pair == "" {
			continue
		}
		name, value, _ := strings.Cut(pair, "=")
		if name, err = unescape(name); err != nil {
			return p, err
		}
		if value, err = unescape(value); err != nil {
			return p, err
		}
		switch name {
		case "tokens":
			if seenTokens {
				return p, twice("tokens")
			}
			seenTokens = true
			if p.tokens, err = parseInt("tokens", value, 1, MaxTokens); err != nil {
				return p, tokensOutOfRange()
			}
		case "deny_status":
			if seenStatus {
				return p, twice("deny_status")
			}
			seenStatus = true
			if p.denyStatus, err = parseDenyStatus(value); err != nil {
				return p, err
			}
		case "attempt":
			if p.attempt > 0 {
				return p, twice("attempt")
			}
			if p.attempt, err = parseInt("attempt", value, 1, maxAttempt); err != nil {
				return p, err
			}
		default:
			return p, unknown("query", name, "parameter")
		}
	}
	return p, nil
}

// parseDenyStatus reads the status that a gateway expects for a denial: some treat every status but 2xx, 401 and 403 as a failure
// of this server.
func parseDenyStatus(s string) (int, error) {
	switch s {
	case "200":
		return http.StatusOK, nil
	case "403":
		return http.StatusForbidden, nil
	case "429":
		return http.StatusTooManyRequests, nil
	}
	return 0, Invalid("deny_status", "must be 200, 403 or 429")
}

func unescape(s string) (string, error) {
	if !strings.ContainsAny(s, "%+") {
		return s, nil
	}
	t, err := url.QueryUnescape(s)
	if err != nil {
		return "", Invalid("query", "is not percent-encoded properly")
	}
	return t, nil
}
