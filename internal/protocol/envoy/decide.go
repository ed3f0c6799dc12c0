package envoy

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/protocol/envoy/descriptor"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Limiter has the operations that descriptors ask for.
type Limiter interface {
	api.Decider
	api.Holds
	// PolicyOf returns the stored policy that matches an agent, or nil; the caller must not change it. Errors: api.ErrUnavailable.
	PolicyOf(tenant, agent string) (*ratelimit.Policy, error)
	// InlineAllowed reports whether a limit in a request would replace the policy of an agent.
	InlineAllowed(tenant, agent string) bool
	// PermitCall returns an error if an allow list of an agent refuses a model call.
	PermitCall(tenant, agent string, call *ratelimit.ModelCall) error
	// Stopped returns the denial of a request if an operator has stopped its agent.
	Stopped(q *ratelimit.Request) (d api.Decision, stopped bool)
	// Standing returns what a call would get now. It takes nothing, and counts no call.
	Standing(ctx context.Context, q *ratelimit.Request) (api.Decision, error)
	// Charge takes what was used already, as debt if necessary.
	Charge(ctx context.Context, q *ratelimit.Request) error
	// Refund gives tokens back.
	Refund(ctx context.Context, q *ratelimit.Request, once *api.Once) (wire.RefundResponse, error)
}

// result is what became of a descriptor.
type result uint8

const (
	undecided result = iota
	allowed
	denied
	unmatched
	unlimited
	replaced
	reported
	results
)

var resultNames = [results]string{"", "allowed", "denied", "unmatched", "unlimited", "replaced", "reported"}

// answer is the answer to a descriptor.
type answer struct {
	result   result
	policy   *ratelimit.Policy // nil if no stored one applies
	request  ratelimit.Request
	decided  bool // there is a decision
	decision api.Decision
	hold     string // ID

	// isBarred reports that a stop, an allow list or a limit of 0 has denied the call, so that no
	// bucket need be asked. forbidden is the error of the list.
	isBarred  bool
	forbidden error

	terms  *ratelimit.EnvoyTerms   // of the policy that matches, even if the limit of the descriptor applies
	sent   bool                    // the limit of the descriptor applies
	shadow bool                    // a limit in shadow mode would have denied
	limits [1]ratelimit.LimitState // memory for the decision
}

// imported reports whether the answer must be that of envoyproxy/ratelimit.
func (a *answer) imported() bool { return a.terms != nil && a.terms.Imported }

func (a *answer) set(d api.Decision) {
	a.result = denied
	a.decided = true
	a.decision = d
	if d.Allowed {
		a.result = allowed
	}
	for i := range d.Limits {
		a.shadow = a.shadow || d.Allowed && d.Limits[i].Rule.Shadow && !d.Limits[i].WouldAllow
	}
}

// refuse answers a descriptor that is not permitted. The answer is a denial, because Envoy forwards a request after an error.
func (a *answer) refuse() {
	a.set(api.Decision{Policy: ratelimit.AlwaysDeny, RetryAfter: ratelimit.Never})
}

func anyDenied(items []item) bool {
	for i := range items {
		if items[i].result == denied {
			return true
		}
	}
	return false
}

// decide answers the descriptors of a request. Holds stay open only if Envoy will forward it.
func (s *Server) decide(ctx context.Context, caller *access.Caller, tenant string, items []item) error {
	var failed error
	for i := range items {
		it := &items[i]
		if err := s.match(tenant, it); err != nil {
			return err
		}
		if err := permit(caller, it); err != nil && it.op.reports() {
			it.answer, failed = answer{result: unmatched}, err
		} else if err != nil {
			it.answer = answer{}
			it.refuse()
		}
	}
	replace(items)
	for i := range items {
		if it := &items[i]; it.isBarred && it.result == denied {
			s.countBarred(ctx, it)
		}
	}
	together := s.Atomic && len(items) > 1
	for i := range items {
		if it := &items[i]; it.result == undecided && (!together || it.op != opConsume) {
			if err := s.run(ctx, caller, it); failed == nil { // the other descriptors still count
				failed = err
			}
		}
	}
	if together {
		failed = errors.Join(failed, s.consumeTogether(ctx, items))
		for i := range items {
			if it := &items[i]; it.op == opConsume {
				s.exhaust(ctx, it)
			}
		}
	}
	if failed == nil && !anyDenied(items) && ctx.Err() == nil {
		return nil
	}
	for i := range items {
		if it := &items[i]; it.hold != "" {
			_, _ = s.Limiter.CancelHold(ctx, tenant, it.hold) // otherwise it expires
			it.hold = ""
		}
	}
	if anyDenied(items) { // Envoy forwards a request after an error, which must therefore not hide a denial
		return nil
	}
	return failed
}

// permit returns an error unless the key of the gateway allows a descriptor.
func permit(caller *access.Caller, it *item) error {
	switch {
	case it.op == opSettle: // run looks up the agent of the hold
		return nil
	case it.op == opCharge && caller.SuspendedAt() != 0:
		return api.PermitChange(caller)
	case it.op == opRefund:
		return cmp.Or(api.PermitAgent(caller, it.request.Agent), api.PermitRefund(caller))
	case it.limit.seconds > 0:
		return cmp.Or(api.PermitAgent(caller, it.request.Agent), api.PermitOwnLimit(caller))
	}
	return api.PermitAgent(caller, it.request.Agent)
}

// match finds the limit of a descriptor, and answers it if nothing has to be counted.
func (s *Server) match(tenant string, it *item) error {
	q := &it.request
	*q = ratelimit.Request{Tenant: tenant, Agent: it.agent, Session: it.session, Tokens: int64(it.hits) * ratelimit.Token}
	q.Limits, q.ModelName = it.limits[:0], it.call.Model
	if it.op == opSettle { // the hold knows its agent
		return nil
	}
	if !it.op.reports() {
		q.Tokens, q.Calls = max(q.Tokens, ratelimit.Token), ratelimit.Token // a query asks whether anything is left
	}
	p, err := s.Limiter.PolicyOf(tenant, it.agent)
	if err != nil {
		return err
	}
	if p != nil {
		it.terms = p.Envoy
	}
	d, stopped := s.Limiter.Stopped(q)
	if q.Agent = agentOf(it.agent, p); !stopped && q.Agent != it.agent { // an operator may have stopped either name
		d, stopped = s.Limiter.Stopped(q)
	}
	if stopped && !it.op.reports() {
		it.set(d)
		it.isBarred = true
		return nil
	}
	namesModel := it.call.Model != "" || it.call.Unmetered != ""
	if namesModel && !it.op.reports() {
		if it.forbidden = s.Limiter.PermitCall(tenant, q.Agent, &it.call); it.forbidden != nil {
			it.refuse()
			it.isBarred = true
			return nil
		}
	}
	switch it.sent = it.limit.seconds > 0 && s.Limiter.InlineAllowed(tenant, it.agent); {
	case it.sent && it.limit.requests == 0:
		it.forbid(time.Duration(min(it.limit.seconds, api.MaxTokens)) * time.Second)
	case it.sent:
		q.Inline, err = ratelimit.InlineWindow(it.limit.requests, it.limit.seconds)
	case p == nil:
		it.result = unmatched
	default:
		it.follow(p)
	}
	return err
}

// agentOf returns the agent that counts the hits of a descriptor. p matches its name, or is nil.
func agentOf(name string, p *ratelimit.Policy) string {
	aliased := p != nil && p.Envoy != nil && p.Envoy.Alias != ""
	switch {
	case aliased && len(p.Envoy.Alias) > api.MaxNameBytes:
		return descriptor.Abbreviate(name, p.Envoy.Alias, p.Match, api.MaxNameBytes)
	case len(name) <= api.MaxNameBytes:
		return name
	case aliased && len(p.Envoy.Alias) < len(p.Match):
		return descriptor.Abbreviate(name, p.Match, p.Envoy.Alias, api.MaxNameBytes)
	case p != nil:
		return descriptor.Shorten(name, p.Match, api.MaxNameBytes)
	}
	return descriptor.Shorten(name, "", api.MaxNameBytes)
}

// follow makes a policy that of the descriptor, and answers if the policy always gives the same answer.
func (it *item) follow(p *ratelimit.Policy) {
	it.policy = p
	switch {
	case p.Envoy == nil || p.Envoy.Always == "":
	case p.Envoy.Always == ratelimit.AlwaysAllow:
		it.result = unlimited
	case p.Shadow:
		it.result, it.shadow = unlimited, !it.op.reports()
	case p.Envoy.Imported:
		it.forbid(time.Duration(p.IntervalSeconds) * time.Microsecond)
	default:
		it.forbid(0)
	}
}

// forbid answers a descriptor whose limit is 0 in each window.
func (it *item) forbid(window time.Duration) {
	if it.op.reports() {
		it.result = unlimited
		return
	}
	it.set(api.Decision{Policy: ratelimit.AlwaysDeny, Cause: ratelimit.CauseTooLarge, RetryAfter: ratelimit.Never, Window: window})
	it.isBarred = true
}

// replace answers the descriptors whose policy that of another descriptor replaces.
func replace(items []item) {
	for i := range items {
		p := items[i].policy
		if p == nil || p.Envoy == nil || len(p.Envoy.Replaces) == 0 {
			continue
		}
		for j := range items {
			if it := &items[j]; it.policy != nil && slices.Contains(p.Envoy.Replaces, it.policy.Name) {
				it.result, it.decided = replaced, false
			}
		}
	}
}

// run performs the operation of one descriptor.
func (s *Server) run(ctx context.Context, caller *access.Caller, it *item) (err error) {
	q := &it.request
	switch it.op {
	case opConsume:
		return s.consume(ctx, it)
	case opQuery:
		d, err := s.admitHits(ctx, q, api.Asks)
		if err == nil {
			it.set(d)
		}
		return err
	case opHold:
		request := it.opening()
		if caller == nil || caller.May(access.Adjust) { // like a sidecar, the gateway meters the agent, which must not end the hold
			request.Marks = hold.ByStandalone
		}
		d, err := s.Limiter.OpenHold(ctx, request, nil)
		if err != nil {
			return s.denyExcess(ctx, it, err)
		}
		it.set(d.Decision)
		if d.Allowed {
			it.hold = d.ID
		}
		return nil
	case opRefund:
		_, err = s.Limiter.Refund(ctx, q, nil)
	case opCharge:
		err = s.Limiter.Charge(ctx, q)
	case opSettle:
		// Envoy gives up after 20 ms and never repeats a report, but the hold may still be on its way from another node.
		patient, cancel := context.WithTimeout(context.WithoutCancel(ctx), s.CallTimeout)
		defer cancel()
		if err := api.PermitEnd(patient, s.Limiter, caller, it.argument); err != nil {
			return err
		}
		_, err = s.Limiter.SettleHold(patient, it.argument, it.settlement(), false)
	}
	if err == nil {
		it.result = reported
	}
	return err
}

// opening returns the request for a hold. With a model, the hits are the input, and the node adds the output and the money.
func (it *item) opening() *hold.Request {
	q := &hold.Request{Request: it.request, TTL: it.ttl}
	if call := it.call; call.Model != "" || call.Unmetered != "" {
		call.MaxInputTokens = int64(it.hits)
		call.InputTokens = cmp.Or(call.InputTokens, call.MaxInputTokens)
		q.Call = &call
	}
	return q
}

// settlement returns the end of a hold. Hits beyond a stated input are output; with a model, they are billed.
func (it *item) settlement() *hold.Settlement {
	s := &hold.Settlement{Tenant: it.request.Tenant, Used: it.request.Tokens, Final: true}
	if input := min(uint64(it.call.InputTokens), it.hits); input > 0 {
		used := rating.Usage{InputTokens: input, OutputTokens: it.hits - input, Requests: 1}
		s.Classes = hold.ClassesOf(&used)
		if it.call.Model != "" {
			s.Usage = &rating.Event{Model: it.call.Model, Usage: used, Session: it.session}
		}
	}
	return s
}

var admissions = sync.Pool{New: func() any { return new(api.Call) }}

// admitHits asks the limits for the hits of one descriptor. An edge node has checked beforehand that
// it may decide all descriptors of the request.
func (s *Server) admitHits(ctx context.Context, q *ratelimit.Request, purpose api.Purpose) (api.Decision, error) {
	call := admissions.Get().(*api.Call)
	*call = api.Call{Request: q, StaysAtEdge: true, Purpose: purpose}
	err := s.Limiter.Admit(ctx, call)
	d := call.Answer.Decision
	*call = api.Call{} // do not keep policies alive
	admissions.Put(call)
	return d, err
}

func (s *Server) consume(ctx context.Context, it *item) error {
	if d, err := s.admitHits(ctx, &it.request, api.Takes); err == nil {
		it.set(d)
	} else if err := s.denyExcess(ctx, it, err); err != nil {
		return err
	}
	s.exhaust(ctx, it)
	return nil
}

// exhaust consumes the rest of a window that had too little for a descriptor, because envoyproxy/ratelimit counts denied hits, too.
// Gateways rely on it that query before a request and add its cost afterwards: a small rest would let all requests pass.
// A limit that refills continuously keeps its rest, or callers that retry would never collect enough.
func (s *Server) exhaust(ctx context.Context, it *item) {
	const attempts = 4 // concurrent calls may take a part of the rest
	d, q := &it.decision, &it.request
	for range attempts {
		if it.result != denied || !d.Fixed || d.Unit != ratelimit.Tokens || d.Remaining < ratelimit.Token || d.Remaining >= q.Tokens {
			return
		}
		q.Tokens = d.Remaining - d.Remaining%ratelimit.Token
		rest, err := s.admitHits(ctx, q, api.UsesUp)
		if err != nil || !rest.Allowed && (!rest.Fixed || rest.Unit != ratelimit.Tokens) {
			return
		}
		d.Remaining = rest.Remaining
		if rest.Allowed {
			d.Remaining = 0
		}
	}
}

// countBarred passes on a call that match has denied.
func (s *Server) countBarred(ctx context.Context, it *item) {
	call := api.Call{Request: &it.request, StaysAtEdge: true, Purpose: api.IsDenied, Refusal: it.forbidden}
	call.Answer.Decision = it.decision
	if it.policy != nil {
		call.Answer.Policy = it.policy.Name
	}
	_ = s.Limiter.Admit(ctx, &call) // It can only repeat the refusal.
}

// describe gives a descriptor the state of its limit, after its request has been refused as a whole.
func (s *Server) describe(ctx context.Context, it *item) error {
	d, err := s.Limiter.Standing(ctx, &it.request)
	if err == nil {
		it.set(d)
	}
	return err
}

// denyExcess makes a denial of the errors about a forbidden model and about more hits than a limit ever allows, and returns all
// other errors.
func (s *Server) denyExcess(ctx context.Context, it *item, err error) error {
	if errors.Is(err, api.ErrForbidden) {
		it.refuse()
		return nil
	}
	if errors.Is(err, api.ErrInvalid) && s.describe(ctx, it) == nil && it.result == denied {
		return nil
	}
	return err
}

// consumeTogether consumes for all descriptors that ask for it, or for none.
func (s *Server) consumeTogether(ctx context.Context, items []item) (err error) {
	batch, requests := make([]*item, 0, len(items)), make([]ratelimit.Request, 0, len(items))
	for i := range items {
		if it := &items[i]; it.result == undecided && it.op == opConsume {
			batch, requests = append(batch, it), append(requests, it.request)
		}
	}
	if len(batch) > 0 && !anyDenied(items) {
		call := api.Call{Batch: requests, Atomic: true, StaysAtEdge: true, Decisions: make([]api.Decision, len(batch))}
		if err = s.Limiter.Admit(ctx, &call); err == nil {
			for i, d := range call.Decisions {
				d.Allowed = i != call.Binding && d.RetryAfter == 0 // a status is about its own descriptor
				batch[i].set(d)
			}
			return nil
		}
	}
	if errors.Is(err, api.ErrForbidden) {
		for _, it := range batch {
			it.refuse()
		}
		return nil
	}
	for _, it := range batch {
		if describeErr := s.describe(ctx, it); err == nil {
			err = describeErr
		}
	}
	var field *api.FieldError
	if !anyDenied(items) && errors.As(err, &field) && !strings.HasSuffix(field.Field, "session") {
		// Each fits alone, but their sum is more than a shared limit ever allows.
		for _, it := range batch {
			it.result, it.decision.RetryAfter = denied, ratelimit.Never
		}
	}
	return err
}
