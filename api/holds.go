package api

import (
	"cmp"
	"context"
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/net/fastpath"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

const (
	openTemplate   = "/v1/agents/{agent}/reservations"
	settleTemplate = "/v1/reservations/{id}/settle"
)

// Holds opens, settles, cancels and lists holds, including those that another node opened.
type Holds interface {
	// OpenHold is Decider.Admit for a hold. Too many open holds on the node are ErrUnavailable.
	OpenHold(ctx context.Context, q *hold.Request, once *Once) (HoldDecision, error)
	// SettleHold is Decider.End for a settlement. prompt selects BlockBriefly.
	SettleHold(ctx context.Context, id string, s *hold.Settlement, prompt bool) (wire.SettleResponse, error)
	// EndHold is a final SettleHold, or CancelHold if s is empty. It waits only if other nodes take part,
	// as under a strict limit of concurrency. The change is durable when AwaitFlush has returned nil.
	EndHold(id string, s *hold.Settlement) (flush uint64, err error)
	// RequestFlush starts a flush before its interval has passed. A busy node first waits up to 20 ms for other callers.
	RequestFlush(flush uint64)
	// AwaitFlush returns when a flush is durable. Errors: ErrUnavailable.
	AwaitFlush(ctx context.Context, flush uint64) error
	// CancelHold returns the held amount. Errors: those of SettleHold.
	CancelHold(ctx context.Context, tenant, id string) (wire.Hold, error)
	// GetHold errors: ErrNotFound.
	GetHold(ctx context.Context, tenant, id string) (wire.Hold, error)
	// ListHolds returns the open holds of an agent in the order of their IDs. It ignores Page.Prefix.
	ListHolds(ctx context.Context, p Page, agent string) (list []wire.Hold, more bool, err error)
}

// HoldDecision is the answer to a hold.Request. The fields from ID to Call are set only if it was allowed.
type HoldDecision struct {
	Decision
	Open      int   // if the number of open holds denied it: that number
	ByPool    bool  // only a pool has denied it
	Refills   bool  // an ordinary rate has denied it
	Tokens    int64 // requested or estimated
	ID        string
	ExpiresAt wire.Time
	OnExpiry  string
	Lease     time.Duration // the lifetime of a hold that the caller must renew, or 0
	Estimate  *wire.HoldEstimate
	Call      *wire.HeldCall

	// Cause and Detail explain a denial, if the node has priced the hold or a sidecar has asked for it.
	Cause  wire.Cause
	Detail string
	Denial *wire.ModelDenial
	// Wait is the time for which a call with a stated patience should come back and wait, or 0.
	Wait time.Duration
}

// HoldWithdrawer reverses the opening of a hold with an idempotency key.
type HoldWithdrawer interface {
	// WithdrawHold cancels the hold and forgets the key. Call it before EndOnce.
	WithdrawHold(once *Once) error
}

type holdBackend interface {
	Decider
	Holds
	Billing
}

// holds serves holds, whose paths name them reservations.
type holds struct {
	holdBackend
	legacy bool
}

func (h holds) routes(keeper OnceKeeper) []route {
	return []route{
		{http.MethodPost, openTemplate, needs(access.Consume).scoped(agentInPath), forwarded, once(keeper, maxJSONBody, h.create)},
		{http.MethodPost, settleTemplate, needs(access.Consume).scoped(byHandler), forwarded, once(keeper, maxJSONBody, h.settle)},
		{http.MethodGet, "/v1/reservations/{id}", needs(access.Read).orOtherUser().scoped(byHandler), forwarded, h.show},
		{http.MethodDelete, "/v1/reservations/{id}", needs(access.Consume).scoped(byHandler), forwarded, h.cancel},
		{http.MethodGet, "/v1/agents/{agent}/reservations", needs(access.Read).orOtherUser().scoped(agentInPath).atGateway(), forwarded, h.list},
	}
}

// create answers POST /v1/agents/{agent}/reservations behind net/http.
func (h holds) create(w http.ResponseWriter, r *http.Request) error {
	return h.serve(w, r, "agent", h.answerOpening)
}

// answerOpening opens a hold and writes the response into call. After an error nothing was taken.
func (h holds) answerOpening(ctx context.Context, call *holdCall) error {
	if err := h.readOpening(call); err != nil {
		return err
	}
	return h.open(ctx, call)
}

// readOpening validates the body and the caller's rights, and prepares call.admission.
func (h holds) readOpening(call *holdCall) error {
	body := &call.opening
	if err := decodeObject(call.body, body); err != nil {
		return err
	}
	q := &call.open
	q.Tenant = call.tenant
	q.Agent = call.name
	q.Calls = ratelimit.Token
	q.OnExpiry = body.OnExpiry
	q.Lease = body.Lease
	if err := readHoldRequest(q, body); err != nil {
		return err
	}
	if call.once != nil {
		call.admission.IsTentative = body.Sidecar && call.once.isTentative
		call.once.Held = func(d *HoldDecision) []byte { return h.storedGrant(call, d) }
	}
	switch {
	case call.admission.IsTentative:
		call.admission.Stated = TentativePatience
	case body.Call == nil && !body.Sidecar:
		call.admission.Stated = StatedPatience{}
	}
	call.admission.Hold = q
	call.admission.Once = call.once
	return permitOpening(call.caller, q)
}

// open is answerOpening for a call that was read.
func (h holds) open(ctx context.Context, call *holdCall) error {
	call.admission.Blocking = call.blocking
	if err := admit(ctx, call.writer, h.holdBackend, &call.admission); err != nil {
		return err
	}
	q, d := &call.open, &call.admission.Answer
	call.shown = &d.Decision
	if d.Allowed {
		call.status, call.contentType = http.StatusCreated, typeJSON
		if call.granted == nil {
			call.granted = appendGranted(call.out, q.Agent, d)
		}
		call.out = call.granted
		return nil
	}
	call.status, call.contentType = http.StatusTooManyRequests, typeProblem
	call.out = appendHoldDenial(call.out, q.Agent, d)
	return nil
}

// storedGrant is encodeAnswer for a granted hold, without net/http: clients send a key with each
// hold. It leaves the body in call.granted, so that the first response is not rendered again.
func (h holds) storedGrant(call *holdCall, d *HoldDecision) []byte {
	const headBytes = 256
	call.granted = appendGranted(call.out, call.open.Agent, d)
	body := call.granted[len(call.out):]
	b := fastpath.AppendHead(make([]byte, 0, headBytes+len(body)), http.StatusCreated, typeJSON[0])
	if !call.opening.Sidecar { // A sidecar reads no header.
		b = appendRateFields(b, &d.Decision, h.legacy)
	}
	b = strconv.AppendInt(append(b, "\r\nContent-Length: "...), int64(len(body)), 10)
	return append(append(b, "\r\n\r\n"...), body...)
}

// readHoldRequest validates a body and copies it to q.
func readHoldRequest(q *hold.Request, body *wire.HoldRequest) (err error) {
	if q.Session = body.Session; q.Session != "" {
		if err := checkName("session", q.Session, maxSessionBytes); err != nil {
			return err
		}
	}
	if body.Budget != nil {
		q.Budget = ratelimit.Money.Amount(*body.Budget)
		if err := CheckBudget("budget", q.Budget, q.Session); err != nil {
			return err
		}
	}
	if q.TTL, err = holdTTL(body.TTLSeconds, wire.DefaultHoldSeconds); err != nil {
		return err
	}
	switch body.OnExpiry {
	case "", ratelimit.ExpiryEstimate, ratelimit.ExpiryCancel:
	default:
		return Invalid("on_expiry", "must be %s or %s", ratelimit.ExpiryEstimate, ratelimit.ExpiryCancel)
	}
	if body.Policy != nil {
		if body.Policy.Independent { // A settlement can state money and usage.
			return bypassesBudgets("a reservation")
		}
		if q.Inline, err = inlineLimit(body.Policy); err != nil {
			return err
		}
	}
	if err := readHoldAmounts(q, body.Amounts); err != nil {
		return err
	}
	if body.ModelRequests < 0 || body.ModelRequests > wire.MaxRequests {
		return Invalid("model_requests", "must be between 0 and %d", wire.MaxRequests)
	}
	q.ModelCalls = body.ModelRequests * ratelimit.Token
	if body.Sidecar {
		q.Marks = hold.ByStandalone
	}
	if body.Call != nil {
		return readCall(q, body)
	}
	if body.Estimate != "" {
		return readEstimate(q, body)
	}
	if body.Amounts != nil {
		if q.Classes, body.Tokens, err = readClasses(body.Amounts.TokenClasses, body.Tokens); err != nil {
			return err
		}
	}
	switch {
	case body.Model != "", body.InputTokens != 0, body.MaxTokens != 0:
		return Invalid("estimate", "must be %q when model, input_tokens or max_tokens is given", wire.EstimateAuto)
	case body.Tokens == nil && q.Money > 0:
		return nil // a hold of money only
	case body.Tokens == nil:
		return Invalid("tokens", "is missing; or let them be estimated: estimate, model, input_tokens, max_tokens")
	case *body.Tokens < 1 || *body.Tokens > MaxTokens:
		return tokensOutOfRange()
	}
	q.Tokens = *body.Tokens * ratelimit.Token
	return nil
}

// maxHoldMoney bounds the money of one hold, in units.
const maxHoldMoney = 9_000_000

func readHoldAmounts(q *hold.Request, a *wire.Amounts) error {
	if a == nil {
		return nil
	}
	if a.Tokens != nil {
		return Invalid("amounts.tokens", "are the tokens of the hold, and given as such")
	}
	if n := a.Requests; n != nil {
		if *n < 0 || *n > wire.MaxRequests {
			return Invalid("amounts.requests", "must be between 0 and %d", wire.MaxRequests)
		}
		q.Calls = *n * ratelimit.Token
	}
	if a.Money != nil {
		if *a.Money > ratelimit.WholeQuantity(maxHoldMoney) {
			return Invalid("amounts.money", "must be at most %d", maxHoldMoney)
		}
		q.Money = int64(*a.Money)
	}
	return nil
}

func readEstimate(q *hold.Request, body *wire.HoldRequest) error {
	if body.Estimate != wire.EstimateAuto {
		return Invalid("estimate", "must be %q", wire.EstimateAuto)
	}
	if body.Tokens != nil {
		return Invalid("tokens", "does not go with estimate")
	}
	if body.Amounts != nil && body.Amounts.TokenClasses != (wire.TokenClasses{}) {
		return Invalid("amounts", "must not have token classes with estimate, which sets them")
	}
	if err := checkName("model", body.Model, MaxNameBytes); err != nil {
		return err
	}
	if body.InputTokens < 0 || body.InputTokens > MaxTokens {
		return Invalid("input_tokens", "must be between 0 and %d", int64(MaxTokens))
	}
	if body.MaxTokens < 1 || body.MaxTokens > MaxTokens-body.InputTokens {
		return Invalid("max_tokens", "must be between 1 and %d, with input_tokens", int64(MaxTokens))
	}
	q.Model = body.Model
	q.Input = body.InputTokens * ratelimit.Token
	q.MaxOutput = body.MaxTokens * ratelimit.Token
	return nil
}

// holdTTL returns the time to live of a hold. The default def is in seconds.
func holdTTL(seconds *int64, def int64) (time.Duration, error) {
	if seconds == nil {
		return time.Duration(def) * time.Second, nil
	}
	if *seconds < 1 || *seconds > wire.MaxHoldSeconds {
		return 0, Invalid("ttl_seconds", "must be between 1 and %d", wire.MaxHoldSeconds)
	}
	return time.Duration(*seconds) * time.Second, nil
}

// list answers GET /v1/agents/{agent}/reservations.
func (h holds) list(w http.ResponseWriter, r *http.Request) error {
	agent, err := pathName(r, "agent", MaxNameBytes)
	if err != nil {
		return err
	}
	q, err := query(r, "after", "limit")
	if err != nil {
		return err
	}
	limit, err := queryInt(q, "limit", maxPage, defaultPage)
	if err != nil {
		return err
	}
	list, more, err := h.ListHolds(r.Context(), Page{Tenant: tenantOf(w), After: q.Get("after"), Limit: int(limit)}, agent)
	if err != nil {
		return err
	}
	answer := wire.HoldList{Holds: orEmpty(list)}
	if more {
		answer.Next = list[len(list)-1].ID
	}
	writeJSON(w, http.StatusOK, answer)
	return nil
}

// show answers GET /v1/reservations/{id}.
func (h holds) show(w http.ResponseWriter, r *http.Request) error {
	id, err := pathName(r, "id", MaxNameBytes)
	if err != nil {
		return err
	}
	if _, err := query(r); err != nil {
		return err
	}
	held, err := h.GetHold(r.Context(), tenantOf(w), id)
	if err == nil && !callerOf(w).ReachesAgent(held.Agent) {
		err = errHold
	}
	return respond(w, http.StatusOK, held, err)
}

// settle answers POST /v1/reservations/{id}/settle behind net/http.
func (h holds) settle(w http.ResponseWriter, r *http.Request) error {
	return h.serve(w, r, "id", h.answerSettlement)
}

// answerSettlement settles a hold and writes the response into call. After an error, the caller may repeat the call.
func (h holds) answerSettlement(ctx context.Context, call *holdCall) error {
	if err := call.readSettlement(); err != nil {
		return err
	}
	if err := h.end(ctx, call); err != nil {
		return err
	}
	call.status, call.contentType = http.StatusOK, typeJSON
	call.out = appendSettled(call.out, &call.ending.Answer)
	return nil
}

// end makes a settlement that was read, if the caller may.
func (h holds) end(ctx context.Context, call *holdCall) error {
	if err := h.permitSettlement(ctx, call); err != nil {
		return err
	}
	e := &call.ending
	e.ID, e.Settlement, e.Blocking = call.name, &call.settlement, call.blocking
	return h.End(ctx, e)
}

// readSettlement validates the body and copies it to call.settlement.
func (call *holdCall) readSettlement() (err error) {
	body, s := &call.settling, &call.settlement
	if err := decodeObject(call.body, body); err != nil {
		return err
	}
	s.Tenant, s.Final = call.tenant, body.Final == nil || *body.Final
	if s.TTL, err = holdTTL(body.TTLSeconds, 0); err != nil {
		return err
	}
	s.Names = rating.ModelNames{Provider: hold.ProviderOf(body.Provider, body.Free), Host: body.Host, Answered: body.AnswerModel}
	if s.Final && body.Agent != "" {
		if err := checkNewName("agent", body.Agent, MaxNameBytes); err != nil {
			return err
		}
		s.Agent = body.Agent
	}
	s.Estimated = body.Estimated
	s.Tools = body.Tools
	s.ProviderUsage = nil
	s.PartialUsage = body.PartialUsage
	if body.ProviderUsage != nil {
		if body.Usage == nil {
			return Invalid("usage", "is missing: provider_usage needs it for the name of the model")
		}
		s.ProviderUsage = *body.ProviderUsage
	}
	err = cmp.Or(
		checkPrefix("provider", body.Provider, MaxNameBytes), checkPrefix("answer_model", body.AnswerModel, MaxNameBytes),
		checkPrefix("host", body.Host, maxHostBytes), body.Tools.Validate(),
	)
	if err != nil {
		return err
	}
	return readUsed(s, body)
}

// readUsed validates the amounts and the usage of a body and copies them to s.
func readUsed(s *hold.Settlement, body *wire.SettleRequest) (err error) {
	if body.Amounts != nil {
		if s.Classes, body.Tokens, err = readClasses(body.Amounts.TokenClasses, body.Tokens); err != nil {
			return err
		}
	}
	u := body.Usage
	if u != nil {
		if err := checkHoldUsage(u); err != nil {
			return within("usage", err)
		}
		s.Usage = &rating.Event{
			EventID: u.EventID, Model: u.Model, OccurredAt: u.OccurredAt, Usage: u.Usage, Session: u.Session, Tag: u.Tag, Cost: u.Cost,
		}
		if s.Classes == (ratelimit.Classes{}) {
			s.Classes = hold.ClassesOf(&u.Usage)
		}
	}
	s.MoneyGiven = body.Amounts != nil && body.Amounts.Money != nil
	var tokens int64
	switch {
	case body.Tokens != nil:
		tokens = *body.Tokens
	case u != nil && (u.InputTokens > MaxTokens || u.OutputTokens > MaxTokens-u.InputTokens):
		return Invalid("tokens", "cannot be the input and output of usage: they are more than %d", int64(MaxTokens))
	case u != nil:
		tokens = int64(u.InputTokens + u.OutputTokens)
	case s.MoneyGiven:
		s.AsHeld = true
	default:
		return Invalid("tokens", "is missing")
	}
	if tokens < 0 || tokens > MaxTokens {
		return Invalid("tokens", "must be between 0 and %d", int64(MaxTokens))
	}
	s.Used = tokens * ratelimit.Token
	if s.MoneyGiven {
		if s.Money = int64(*body.Amounts.Money); s.Money < 0 || s.Money > int64(maxHoldMoney*rating.Unit) {
			return Invalid("amounts.money", "must be between 0 and %d", maxHoldMoney)
		}
	}
	return nil
}

func checkHoldUsage(u *wire.HoldUsage) error {
	if u.EventID != "" {
		if err := checkName("event_id", u.EventID, wire.MaxEventIDBytes); err != nil {
			return err
		}
	}
	if err := checkName("model", u.Model, MaxNameBytes); err != nil {
		return err
	}
	if u.Requests == 0 {
		u.Requests = 1
	}
	if err := checkLabels(u.Session, u.Tag); err != nil {
		return err
	}
	if err := u.Cost.Validate(); err != nil {
		return err
	}
	return u.Validate()
}

// cancel answers DELETE /v1/reservations/{id}.
func (h holds) cancel(w http.ResponseWriter, r *http.Request) error {
	id, err := nameAlone(w, r, "id")
	if err != nil {
		return err
	}
	if err := PermitEnd(r.Context(), h, callerOf(w), id); err != nil {
		return err
	}
	cancelled, err := h.CancelHold(r.Context(), tenantOf(w), id)
	return respond(w, http.StatusOK, cancelled, err)
}
