package api

import (
	"bytes"
	"context"
	"errors"
	"log/slog"
	"net/http"
	"net/url"
	"strconv"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/fastpath"
)

// FastPath answers consume calls, batches, holds, their settlements, usage events and calls for one key without net/http and
// the router, by the same functions as the router's handlers. That is why it is in this package, and only the connection in fastpath.
//
// It answers successes, denials, and requests over a quota of the tenant, since rejecting an over-quota request must not cost
// more than serving one. Any other request takes the general path, which reports what is wrong with it. After an error nothing
// was taken, or the same call takes nothing more, so that asking again takes nothing twice. The request counts once against the
// tenant's rate.
type FastPath struct {
	consumer   consumer
	holds      holds
	shared     *sharedHolds
	keeper     OnceKeeper
	usage      usage
	keys       keys
	id         func() string
	gate       Gate
	loaded     <-chan struct{}
	access     *AccessLog
	tracing    bool // traced requests are exported
	log        *slog.Logger
	now        func() time.Time
	correction func() time.Duration
	firstHost  atomic.Pointer[string] // see servedAt

	single, batch, opening, settling, sharing, rating series
	getting, putting, deleting, incrementing          series
}

var _ fastpath.Handler = (*FastPath)(nil)

// NewFastPath is the counterpart of the handler that NewPublic makes of the same options.
func NewFastPath(o Options) (*FastPath, error) {
	o = o.withDefaults()
	m, err := newMetrics(o.Registerer)
	if err != nil {
		return nil, err
	}
	f := newFastPath(o)
	if f.shared, err = newSharedHolds(o); err != nil {
		return nil, err
	}
	f.sharing = m.fastSeries(http.MethodPost, sharedHoldsTemplate)
	f.single = m.fastSeries(http.MethodPost, consumeTemplate)
	f.batch = m.fastSeries(http.MethodPost, batchTemplate)
	f.opening = m.fastSeries(http.MethodPost, openTemplate)
	f.settling = m.fastSeries(http.MethodPost, settleTemplate)
	f.rating = m.fastSeries(http.MethodPost, usageTemplate)
	f.incrementing = m.fastSeries(http.MethodPost, incrementTemplate)
	f.getting = m.fastSeries(http.MethodGet, keyTemplate)
	f.putting = m.fastSeries(http.MethodPut, keyTemplate)
	f.deleting = m.fastSeries(http.MethodDelete, keyTemplate)
	return f, nil
}

// newFastPath returns a FastPath without series.
func newFastPath(o Options) *FastPath {
	return &FastPath{
		consumer: consumer{decider: o.Public, legacy: o.LegacyHeaders}, holds: holds{o.Public, o.LegacyHeaders},
		usage: usage{Billing: o.Public, now: o.date}, keys: keys{o.Public}, keeper: o.Public,
		id: o.RequestID, gate: o.Gate, loaded: o.Loaded, log: o.Logger, now: o.Now, correction: o.ClockCorrection, access: o.Access, tracing: o.tracing(),
	}
}

// Answer implements fastpath.Handler.
func (f *FastPath) Answer(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	return f.try(ctx, req, out, f.route)
}

// try calls answer unless all requests need the general path now.
func (f *FastPath) try(
	ctx context.Context, req *fastpath.Request, out []byte, answer func(context.Context, *fastpath.Request, []byte) ([]byte, bool),
) ([]byte, bool) {
	if loading(f.loaded) {
		return out, false
	}
	if req.Traced && f.tracing || f.log.Enabled(ctx, slog.LevelDebug) {
		return out, false // the general path exports traces, and logs every request
	}
	req.State = nil
	out, answered := answer(ctx, req, out)
	if metered, ok := req.State.(*access.Caller); ok && !answered {
		metered.Tenant.GiveBack(1) // the general path counts the request again
	}
	return out, answered
}

// FastBodyLimit is fastpath.Options.BodyLimit for the API. For routes that the fast path does not serve, it returns the least limit.
func FastBodyLimit(req *fastpath.Request) int {
	switch {
	case req.Method == http.MethodPut:
		return maxValueBody
	case string(req.Path) == batchTemplate || string(req.Path) == usageTemplate:
		return maxBatchBody
	case string(req.Path) == sharedHoldsTemplate:
		return wire.MaxSharedBytes
	}
	return maxConsumeBody
}

// route answers a call of the API.
func (f *FastPath) route(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	if path, ok := bytes.CutPrefix(req.Path, []byte(fastpath.KeyPath)); ok {
		return f.answerKey(ctx, req, path, out)
	}
	if access.ContainsSecret(text(req.Body)) {
		return out, false // the general path masks it
	}
	const agents = "/v1/agents/"
	switch string(req.Path) {
	case batchTemplate:
		return f.answerBatch(ctx, req, out)
	case usageTemplate:
		return f.answerUsage(ctx, req, out)
	case sharedHoldsTemplate:
		return f.answerSharedHolds(ctx, req, out)
	}
	if agent, ok := nameIn(req.Path, agents, "/consume"); ok {
		return f.answerConsume(ctx, req, agent, out)
	}
	if agent, ok := nameIn(req.Path, agents, fastpath.HoldsSuffix); ok {
		return f.answerHold(ctx, req, agent, out, &f.opening, f.holds.answerOpening)
	}
	if id, ok := nameIn(req.Path, "/v1/reservations/", "/settle"); ok {
		return f.answerHold(ctx, req, id, out, &f.settling, f.holds.answerSettlement)
	}
	return out, false
}

func (f *FastPath) answerConsume(ctx context.Context, req *fastpath.Request, agent string, out []byte) ([]byte, bool) {
	if len(req.Body) > maxConsumeBody {
		return out, false
	}
	caller, err := f.admit(req)
	if err != nil {
		return f.refuse(ctx, req, out, &f.single, err)
	}
	call := consumeCalls.Get().(*consumeCall)
	defer call.release()
	call.caller, call.agent, call.query, call.body = caller, agent, text(req.Query), req.Body
	call.blocking = BlockBriefly
	if err := f.consumer.answer(ctx, call); err != nil {
		return f.refuse(ctx, req, out, &f.single, err)
	}
	return f.respond(ctx, req, out, &f.single, call.status, call.contentType, call.decision(), call.out), true
}

func (f *FastPath) answerBatch(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	if len(req.Body) == 0 {
		return out, false
	}
	caller, err := f.admit(req)
	if err != nil {
		return f.refuse(ctx, req, out, &f.batch, err)
	}
	call := batchCalls.Get().(*batchCall)
	defer call.release()
	call.caller, call.mono = caller, mono(req.Began)
	call.query, call.body = text(req.Query), req.Body
	call.blocking = BlockBriefly
	if err := f.consumer.answerBatch(ctx, call); err != nil {
		out, answered := f.refuse(ctx, req, out, &f.batch, err)
		if !answered && caller != nil {
			caller.Tenant.GiveBack(int64(call.metered))
		}
		return out, answered
	}
	return f.respond(ctx, req, out, &f.batch, call.status, call.contentType, &call.decisions[call.shown], call.out), true
}

// answerUsage answers usage events that are plain JSON.
func (f *FastPath) answerUsage(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	if len(req.Query) > 0 || len(req.Body) == 0 {
		return out, false
	}
	caller, err := f.admit(req)
	if err != nil {
		return f.refuse(ctx, req, out, &f.rating, err)
	}
	events, list, err := decodeEvents(req.Body)
	if err != nil {
		return out, false
	}
	if f.usage.permitEvents(caller, events) != nil {
		return out, false
	}
	answer, err := f.usage.answer(ctx, tenantName(caller), events, list)
	if err != nil {
		return f.refuse(ctx, req, out, &f.rating, err)
	}
	body := bodies.Get().(*[]byte)
	defer releaseBody(body)
	*body = appendUsageAnswer((*body)[:0], answer)
	return f.respond(ctx, req, out, &f.rating, http.StatusOK, typeJSON, nil, *body), true
}

// bodies are buffers for response bodies, whose length stands before them.
var bodies = sync.Pool{New: func() any { return new([]byte) }}

func releaseBody(body *[]byte) {
	if cap(*body) <= keepBuffer {
		bodies.Put(body)
	}
}

// respond appends a response, whose rate-limit fields are about shown, if not nil.
func (f *FastPath) respond(
	ctx context.Context, req *fastpath.Request, out []byte, of *series, status int, contentType []string, shown *Decision, body []byte,
) []byte {
	f.finish(ctx, req, of, status)
	out = fastpath.AppendHead(out, status, contentType[0])
	if shown != nil {
		out = appendRateFields(out, shown, f.consumer.legacy)
	}
	return fastpath.AppendBody(out, req, requestID(req), body)
}

// refuse answers a request that exceeds a quota of the tenant as the general path does, without reflection. Any other error is
// for the general path.
func (f *FastPath) refuse(ctx context.Context, req *fastpath.Request, out []byte, of *series, err error) ([]byte, bool) {
	var quota *QuotaError
	if !errors.As(err, &quota) {
		return out, false
	}
	req.Delay = quota.Delay
	f.finish(ctx, req, of, http.StatusTooManyRequests)
	id := string(requestID(req))
	if id == "" {
		id = f.id()
	}
	body := bodies.Get().(*[]byte)
	defer releaseBody(body)
	*body = appendTenantProblem((*body)[:0], quota, id)
	out = fastpath.AppendHead(out, http.StatusTooManyRequests, typeProblem[0])
	if quota.Wait > 0 {
		out = append(out, "\r\nRetry-After: "...)
		out = strconv.AppendInt(out, seconds(quota.Wait), 10)
	}
	return fastpath.AppendBody(out, req, id, *body), true
}

// appendTenantProblem appends the wire.Problem of an exceeded quota.
func appendTenantProblem(b []byte, quota *QuotaError, id string) []byte {
	b = append(b, `{"type":"`+wire.ProblemQuotaExceeded+`","title":"Too Many Requests","status":429,"detail":`...)
	b = appendString(b, quota.Error())
	b = append(b, `,"request_id":`...)
	b = appendString(b, id)
	return append(b, "}\n"...)
}

// finish measures a request, and writes its line into the access log.
func (f *FastPath) finish(ctx context.Context, req *fastpath.Request, of *series, status int) {
	req.Done = f.now()
	of.observe(status, req.Done.Sub(req.Began), false)
	of.fast.Inc()
	if !f.access.wants(status) {
		return
	}
	line := accessLine{
		method: req.Method, path: string(req.Path), status: status, took: req.Done.Sub(req.Began), id: string(requestID(req)),
	}
	if req.Remote != nil {
		line.remote = req.Remote.String()
	}
	f.access.write(ctx, &line)
}

// errGeneral is for callers that the general path has to refuse, or to look at more closely.
var errGeneral = errors.New("not admitted on the fast path")

// admit is admitAs for a call that consumes.
func (f *FastPath) admit(req *fastpath.Request) (*access.Caller, error) {
	return f.admitAs(req, access.Consume)
}

// admitAs is server.admit for the fast path. It notes the caller in req.State if the request has counted against the tenant's rate.
func (f *FastPath) admitAs(req *fastpath.Request, needs access.Right) (*access.Caller, error) {
	if f.gate == nil {
		return nil, nil
	}
	caller, verdict := f.gate.Identify(access.Bearer(req.Authorization), OriginOf(req.Remote), corrected(req.Began, f.correction).UnixMilli())
	if verdict != access.Admitted || !caller.May(needs) {
		return nil, errGeneral
	}
	if caller.NeedsTurn(len(req.Body)) {
		return nil, errGeneral
	}
	indirect := req.Forwarded || req.FromPage
	if caller.Key == "" && (indirect || !f.servedAt(caller, req.Host)) {
		return nil, errGeneral // identify finds out whether the client is a program on this machine
	}
	if err := meter(caller, mono(req.Began), 1, 0); err != nil {
		return caller, err
	}
	req.State = caller
	return caller, nil
}

// servedAt reports whether a caller without a key is served at a host. It remembers the first host, which nearly all use.
func (f *FastPath) servedAt(caller *access.Caller, host []byte) bool {
	if first := f.firstHost.Load(); first != nil && string(host) == *first {
		return true
	}
	if !caller.ServedAt(text(host)) {
		return false
	}
	if f.firstHost.Load() == nil {
		first := string(host)
		f.firstHost.Store(&first)
	}
	return true
}

// nameIn returns the valid name that stands in a path between two texts. Names with escapes are rare enough to allocate.
func nameIn(path []byte, before, after string) (string, bool) {
	if len(path) <= len(before)+len(after) || string(path[:len(before)]) != before ||
		string(path[len(path)-len(after):]) != after {
		return "", false
	}
	segment := path[len(before) : len(path)-len(after)]
	if bytes.IndexByte(segment, '/') >= 0 {
		return "", false
	}
	name := text(segment)
	if bytes.IndexByte(segment, '%') >= 0 {
		var err error
		if name, err = url.PathUnescape(name); err != nil {
			return "", false
		}
	}
	return name, checkNewName("name", name, MaxNameBytes) == nil
}

// text is b as a string without a copy. It is valid until the call has been answered and the connection's buffer is used again:
// see ratelimit.Request.
func text(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }

// requestID is the id that the client gave its request, nil without a valid one.
func requestID(req *fastpath.Request) []byte {
	if !plainID(text(req.ID)) {
		return nil
	}
	return req.ID
}
