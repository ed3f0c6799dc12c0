package api

import (
	"bytes"
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"
	"sync"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

const batchTemplate = "/v1/consume"

// maxOnceChecks bounds a batch with an idempotency key.
const maxOnceChecks = 256

// batchCall is the memory for answering one batch. Calls are pooled.
type batchCall struct {
	// The HTTP request, as in consumeCall. The agents of checks point into body.
	caller *access.Caller
	mono   int64 // when it was admitted
	query  string
	body   []byte
	buf    bytes.Buffer
	once   *Once
	ages   string // the value of wire.HeaderUsageAge
	checks []ratelimit.Request

	blocking  Blocking
	admission Call

	metered int // checks after the first that have counted against the tenant's rate

	// The response.
	status      int
	contentType []string
	decisions   []Decision
	shown       int // index of the decision that the rate-limit fields are about
	out         []byte
	fields      rateFields
}

var batchCalls = sync.Pool{New: func() any { return new(batchCall) }}

// release returns a call to the pool, unless it has grown too large.
func (call *batchCall) release() {
	if call.buf.Cap() > keepBuffer || cap(call.out) > keepBuffer {
		return
	}
	clear(call.checks) // do not keep the names alive
	call.buf.Reset()
	call.caller = nil
	call.query = ""
	call.body = nil
	call.contentType = nil
	call.once = nil
	call.ages = ""
	call.metered = 0
	call.blocking = MayBlock
	call.admission = Call{}
	batchCalls.Put(call)
}

// answerBatch fills in the response of call. After an error nothing was taken.
func (c *consumer) answerBatch(ctx context.Context, call *batchCall) error {
	params, err := parseConsumeQuery(call.query)
	if err != nil {
		return err
	}
	if params.tokens > 0 {
		return Invalid("tokens", "is not a known parameter")
	}
	var mode batchMode
	if call.checks, mode, err = scanBatch(call.body, call.checks[:0]); err != nil {
		return err
	}
	if mode.shared && (mode.atomic || call.once != nil) {
		return Invalid("shared", "goes neither with atomic nor with an Idempotency-Key")
	}
	if err := markReports(call, mode); err != nil {
		return err
	}
	if mode.shared && len(call.checks) > 0 {
		return c.answerShared(ctx, call)
	}
	if err := nameChecks(call.caller, call.checks); err != nil {
		return err
	}
	for i := range call.checks {
		call.checks[i].Retry = params.attempt > 1
	}
	if err := meterMore(call.caller, call.mono, len(call.checks)-1); err != nil {
		return err
	}
	call.metered = len(call.checks) - 1
	if err := c.keepBatch(call); err != nil {
		return err
	}
	call.decisions = slices.Grow(call.decisions[:0], len(call.checks))[:len(call.checks)]
	call.admission = Call{Batch: call.checks, Atomic: mode.atomic, Once: call.once, Blocking: call.blocking, Decisions: call.decisions}
	if err := c.decider.Admit(ctx, &call.admission); err != nil {
		return err
	}
	binding := call.admission.Binding
	call.status, call.contentType = http.StatusOK, typeJSON
	if mode.atomic && binding >= 0 {
		call.status = params.denyStatus
	}
	if call.status != http.StatusOK {
		call.contentType = typeProblem
	}
	call.shown = binding
	if binding < 0 {
		call.shown = tightest(call.decisions)
	}
	call.out = appendBatch(call.out[:0], call.status, call.checks, call.decisions, binding)
	return nil
}

// keepBatch says how the answer to a batch with an idempotency key is remembered.
func (c *consumer) keepBatch(call *batchCall) error {
	if call.once == nil {
		return nil
	}
	if len(call.checks) > maxOnceChecks {
		return Invalid("Idempotency-Key", "goes with at most %d checks", maxOnceChecks)
	}
	call.once.Decided = func(d []Decision, binding int) []byte {
		shown := binding
		if shown < 0 {
			shown = tightest(d)
		}
		return c.remembered(&d[shown], appendBatch(nil, http.StatusOK, call.checks, d, binding))
	}
	return nil
}

// serveBatch answers POST /v1/consume behind net/http.
func (c *consumer) serveBatch(w http.ResponseWriter, r *http.Request) error {
	call := batchCalls.Get().(*batchCall)
	defer call.release()
	if err := readBody(w, r, maxBatchBody, &call.buf); err != nil {
		return err
	}
	if err := wantJSON(r.Header); err != nil {
		return err
	}
	if err := acquireMemory(w, batchBytes(call.buf.Bytes())-freeBytes); err != nil {
		return err
	}
	call.caller, call.mono = callerOf(w), monoOf(w)
	call.query, call.body, call.once = r.URL.RawQuery, call.buf.Bytes(), onceOf(r)
	call.ages = usageAgeOf(r.Header)
	if err := c.answerBatch(r.Context(), call); err != nil {
		return err
	}
	h := w.Header()
	call.fields.set(h, &call.decisions[call.shown], c.legacy)
	h["Content-Type"] = call.contentType
	h["Content-Length"] = []string{strconv.Itoa(len(call.out))}
	w.WriteHeader(call.status)
	_, _ = w.Write(call.out) // the client may have disconnected; the decisions stand
	return nil
}

// batchBytes estimates the memory for the checks of a batch, their decisions and the response. It is acquired before the decisions,
// because the response cannot be refused after them.
func batchBytes(body []byte) int64 {
	const perCheck = 384
	return perCheck * int64(min(bytes.Count(body, []byte("{")), wire.MaxBatchChecks))
}

// nameChecks sets the tenant of checks and validates their agents. One check outside the scope rejects them all.
func nameChecks(caller *access.Caller, checks []ratelimit.Request) error {
	if len(checks) == 0 {
		return Invalid("checks", "is empty")
	}
	tenant := tenantName(caller)
	for i := range checks {
		checks[i].Tenant = tenant
		if err := checkNewName("agent", checks[i].Agent, MaxNameBytes); err != nil {
			return inCheck(i, err)
		}
		if !caller.Scoped() {
			continue
		}
		if err := cmp.Or(PermitAgent(caller, checks[i].Agent), permitLimitOf(caller, &checks[i])); err != nil {
			return err
		}
	}
	return nil
}

// tightest is the index of the decision with the smallest fraction of its limit left. The rate-limit fields of an allowed batch
// are about that one, since a list of up to ten thousand would be too long.
func tightest(decisions []Decision) int {
	best := 0
	for i := range decisions {
		d, b := &decisions[i], &decisions[best]
		if float64(d.Remaining)*float64(b.Capacity) < float64(b.Remaining)*float64(d.Capacity) {
			best = i
		}
	}
	return best
}
