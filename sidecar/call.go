package sidecar

import (
	"cmp"
	"errors"
	"fmt"
	"net/http"
	"sync/atomic"

	"github.com/openclaw/clawd/access"
	"github.com/openclaw/clawd/api"
)

var (
	errStopped     = fmt.Errorf("%w: the sidecar is shutting down", api.ErrUnavailable)
	errNoUpstream  = fmt.Errorf("%w: the path must start with the name of an upstream, as in /openai/v1, and have no . or .. as a segment", api.ErrNotFound)
	errUnmeterable = fmt.Errorf("%w: the tokens of this call cannot be metered: call the provider directly", api.ErrInvalid)
	errEncoded     = fmt.Errorf("%w: the tokens of a compressed call cannot be estimated: send it without Content-Encoding", api.ErrUnsupported)
)

// call is a request on its way to an upstream.
type call struct {
	route   route
	to      *upstream
	limiter Limiter
	hold    Hold // without tokens, the call costs nothing or is settled
	writer  patientWriter
	sent    atomic.Bool // the upstream has got the request

	// Of a call that has a model generate something:
	metered bool
	prompt  prompt
	meter   meter
	hide    bool // see eventStream
}

// serve limits and forwards a request.
func (s *Server) serve(w http.ResponseWriter, r *http.Request) {
	if !s.calls.TryRLock() {
		s.reject(w, r, errStopped)
		return
	}
	defer s.calls.RUnlock()
	c := &call{limiter: s.opts.Limiter, writer: patientWriter{w, http.NewResponseController(w), s.opts.Listener.Patience.Answer}}
	c.writer.disarm()
	defer func() {
		_ = c.prompt.Close() // never fails
		c.writer.arm()       // for what net/http writes after the handler
	}()
	switch denial, err := s.admit(c, r); {
	case err != nil:
		s.reject(&c.writer, r, err)
	case denial != nil:
		s.deny(&c.writer, denial)
	default:
		s.gateway.Count(api.GatewayAnswered, 1)
		s.forward(c, r)
	}
}

// admit decides whether a call may take place, and holds its tokens. It reads nothing of a request before it
// knows the caller.
func (s *Server) admit(c *call, r *http.Request) (*Denial, error) {
	caller, err := s.gateway.AdmitHTTP(r, takeKey(r.Header), access.Consume)
	if err != nil {
		return nil, err
	}
	var ok bool
	c.route, ok = parseRoute(r.URL.EscapedPath())
	if c.to = s.upstreams[c.route.upstream]; !ok || c.to == nil {
		return nil, errNoUpstream
	}
	c.hold.Tenant, c.prompt.buffer = caller.Tenant.Name(), buffer{memory: s.memory, tenant: caller.Tenant}
	if c.hold.Agent, err = s.agentOf(caller, c.route.agent, r.Header); err != nil {
		return nil, err
	}
	if c.hold.Tokens, err = s.estimate(c, r); err != nil || c.hold.Tokens == 0 {
		return nil, err
	}
	denial, err := c.limiter.Hold(r.Context(), &c.hold)
	if field, ok := errors.AsType[*api.FieldError](err); ok && field.Field == "tokens" {
		return &Denial{Message: "the call may use more than " + c.hold.Agent + " can ever have: " + field.Error()}, nil
	}
	return denial, err
}

// agentOf returns who pays for a request.
func (s *Server) agentOf(caller *access.Caller, inPath string, h http.Header) (string, error) {
	inHeader, err := takeHeader(h, agentHeader)
	if err != nil {
		return "", err
	}
	own := cmp.Or(caller.Name, s.opts.Agent)
	agent := cmp.Or(inPath, inHeader, own)
	if s.opts.FixedAgent && agent != own {
		return "", fmt.Errorf("%w: the agent of this caller is fixed: name %q, or none", api.ErrForbidden, own)
	}
	return agent, api.CheckAgent("agent", agent)
}

// estimate returns how many tokens a request may use.
func (s *Server) estimate(c *call, r *http.Request) (int64, error) {
	cost, err := takeHeader(r.Header, costHeader)
	if err != nil {
		return 0, err
	}
	if c.to.service {
		return serviceCost(cost)
	}
	if r.Header.Get("Upgrade") == "h2c" { // Java offers it with every request
		delete(r.Header, "Upgrade")
	}
	switch kind := kindOf(r.Method, c.route.path); {
	case kind == refused || r.Header["Upgrade"] != nil:
		return 0, errUnmeterable
	case kind == forwarded:
		return 0, nil
	case cmp.Or(r.Header.Get("Content-Encoding"), "identity") != "identity":
		return 0, errEncoded
	}
	if err := c.prompt.fill(r.Body, r.ContentLength); err != nil {
		return 0, err
	}
	req := parseModelRequest(c.prompt.data, uint64(s.opts.DefaultOutput))
	c.prompt.data, c.hide = req.askForUsage(c.prompt.data, c.route.path)
	c.metered, c.meter = true, meter{model: req.model, prompt: tokensIn(req.text), onEnd: c.settle}
	// Nodes of version 0.1.0 deny only holds that take something of a limit. The smallest amount lets a budget of money that is
	// spent deny the call; the settlement charges the price.
	c.hold.Money = 1
	if hasOutput(c.route.path) {
		c.meter.output = req.output
	}
	return min(max(int64(c.meter.prompt+c.meter.output), 1), api.MaxTokens), nil
}

// settle charges what the call has used so far, unless its hold has ended.
func (c *call) settle() {
	var used Used
	if c.metered {
		used = c.meter.total()
	} else {
		used.InputTokens = uint64(c.hold.Tokens)
	}
	c.end(used)
}

// cancel returns the tokens of the call, unless its hold has ended.
func (c *call) cancel() { c.end(Used{}) }

func (c *call) end(used Used) {
	if c.hold.Tokens > 0 {
		c.limiter.Settle(c.hold, used)
		c.to.metrics.tokens.Add(float64(used.Tokens()))
		c.hold.Tokens = 0
	}
}
