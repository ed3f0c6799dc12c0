package api

import (
	"context"
	"errors"
	"net/http"
	"strings"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// The headers of a check. The gateway has to set them, because they decide who pays.
const (
	agentHeader  = "X-Clawd-Agent"
	tokensHeader = "X-Clawd-Tokens" //nolint:gosec // a header name, not a credential
)

// checkTemplate is the route of all checks in metrics and spans.
const checkTemplate = "check"

// NewCheck returns the handler for gateways that ask before they forward a request. Each request, with any method and path,
// consumes tokens of the agent in its header, and gets the response of a consume call. The path is that of the application in
// some gateways, so none has a meaning here.
func NewCheck(o Options) (http.Handler, error) {
	return newCheck(o, func(h handler) handler { return h })
}

func newCheck(o Options, around func(handler) handler) (http.Handler, error) {
	if o.Public == nil {
		return nil, errors.New("api: Options.Public is missing")
	}
	o = o.withDefaults()
	h, err := newServer(o, nil)
	if err != nil {
		return nil, err
	}
	s := h.(*server)
	c := &consumer{decider: o.Public, legacy: o.LegacyHeaders}
	s.router.NotFoundHandler = s.wrap(route{http.MethodPost, checkTemplate, needs(access.Consume).scoped(byHandler), decidedAtEdge, around(c.serveCheck)})
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		keyFromPassword(r)
		s.router.ServeHTTP(w, r)
	}), nil
}

// keyFromPassword accepts an API key as the password of basic authentication, for gateways that can only put it into a URL.
func keyFromPassword(r *http.Request) {
	if _, password, ok := r.BasicAuth(); ok {
		r.Header.Set("Authorization", "Bearer "+password)
	}
}

// serveCheck answers a check.
func (c *consumer) serveCheck(w http.ResponseWriter, r *http.Request) error {
	agent, err := checkHeader(r.Header, agentHeader)
	if err != nil {
		return err
	}
	tokens, err := checkHeader(r.Header, tokensHeader)
	if err != nil {
		return err
	}
	call := consumeCalls.Get().(*consumeCall)
	defer call.release()
	call.caller = callerOf(w)
	err = c.answerCheck(r.Context(), call, agent, tokens, r.URL.RawQuery)
	var field *FieldError
	if errors.As(err, &field) && field.Field == "tokens" { // no waiting helps: the agent's limit is smaller
		p := blank(checkStatus(r.URL.RawQuery))
		p.Type, p.Detail = wire.ProblemQuotaExceeded, err.Error()
		writeProblem(w, p)
		return nil
	}
	if err != nil {
		return err
	}
	c.respond(w, call)
	return nil
}

// answerCheck fills in the response of call, from the values of the two headers and the query of a check.
func (c *consumer) answerCheck(ctx context.Context, call *consumeCall, agent, tokens, query string) error {
	call.agent = strings.TrimSpace(agent)
	if len(call.agent) > MaxNameBytes { // A gateway cannot shorten a path, and answers an error with 500.
		call.agent = wire.FitAgent(call.agent)
	}
	if err := checkNewName(agentHeader, call.agent, MaxNameBytes); err != nil {
		return err
	}
	params := consumeParams{tokens: 1, denyStatus: checkStatus(query)}
	if tokens = strings.TrimSpace(tokens); tokens != "" {
		var err error
		if params.tokens, err = parseInt(tokensHeader, tokens, 1, MaxTokens); err != nil {
			return err
		}
	}
	if err := PermitAgent(call.caller, call.agent); err != nil {
		return err
	}
	return c.decide(ctx, call, params, 0)
}

// checkHeader returns a header that must not be repeated: a client could have added another one.
func checkHeader(h http.Header, name string) (string, error) {
	values := h[name]
	if len(values) > 1 {
		return "", Invalid(name, "is sent twice: the gateway must replace what the client sends")
	}
	return strings.Join(values, ""), nil
}

// checkStatus returns the status of a denial: 429, or 403 for gateways that know no other. The client may have written the
// query, which can therefore not turn a denial into a success.
func checkStatus(query string) int {
	for pair := range strings.SplitSeq(query, "&") {
		if pair == "deny_status=403" {
			return http.StatusForbidden
		}
	}
	return http.StatusTooManyRequests
}
