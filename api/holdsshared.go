package api

import (
	"bytes"
	"context"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/internal/net/fastpath"
)

// A shared request carries unrelated reservations and settlements of one client. As in a shared
// batch of consume calls, no call may fail or delay another one, so the node defers each call that
// has an error or could wait for another node. The client then sends that call alone.
//
// Each call can be repeated without harm: a reservation has a retry key, and a final settlement
// counts once. A client whose shared request gets no answer therefore also sends its calls alone,
// and gets the reservations that the shared request has opened.

// The path must not end in /reservations. The latency alerts of all releases select routes by that
// ending, and would fire because settlements wait for the disk.
const sharedHoldsTemplate = "/v1/hold-batch"

// sharedHolds serves shared requests. It counts each call in the metrics of the route that the call would use alone.
type sharedHolds struct {
	holds             holds
	keeper            OnceKeeper
	now               func() time.Time
	opening, settling series
}

func newSharedHolds(o Options) (*sharedHolds, error) {
	m, err := newMetrics(o.Registerer)
	if err != nil {
		return nil, err
	}
	return &sharedHolds{
		holds: holds{holdBackend: o.Public}, keeper: o.Public, now: o.Now,
		opening: m.series(http.MethodPost, openTemplate), settling: m.series(http.MethodPost, settleTemplate),
	}, nil
}

func (h *sharedHolds) routes() []route {
	return []route{{http.MethodPost, sharedHoldsTemplate, needs(access.Consume).scoped(byHandler), forwarded, h.serve}}
}

// serve answers POST /v1/hold-batch behind net/http.
func (h *sharedHolds) serve(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	if _, isKeyed := r.Header[onceField]; isKeyed {
		return Invalid(onceField, "does not go with shared calls: give each reservation its own key")
	}
	stated, err := parsePatience(r.Header.Get(wire.HeaderPatience))
	if err != nil {
		return err
	}
	var body bytes.Buffer
	if err := readBody(w, r, wire.MaxSharedBytes, &body); err != nil {
		return err
	}
	if err := wantJSON(r.Header); err != nil {
		return err
	}
	out, err := h.answer(r.Context(), callerOf(w), monoOf(w), stated, body.Bytes(), nil)
	if err != nil {
		return err
	}
	w.Header()["Content-Type"] = typeJSON
	w.Header().Set("Content-Length", strconv.Itoa(len(out)))
	_, _ = w.Write(out) // The client may be gone. It then repeats its calls.
	return nil
}

// sharedResult is the outcome of one call of a shared request.
type sharedResult struct {
	call  *holdCall // with the response; nil if the call is deferred
	of    *series
	flush uint64 // must be durable before the response leaves; 0 = none
}

// answer makes the calls of a body in their order, and appends a wire.SharedResponse. After an error, no call was made.
func (h *sharedHolds) answer(
	ctx context.Context, caller *access.Caller, mono int64, stated StatedPatience, body, out []byte,
) ([]byte, error) {
	began := h.now()
	calls, err := scanSharedCalls(body)
	if err != nil {
		return out, err
	}
	if err := meterMore(caller, mono, len(calls)-1); err != nil {
		return out, err
	}
	results := make([]sharedResult, len(calls))
	var lastFlush uint64
	for i := range calls {
		results[i] = h.run(ctx, caller, stated, &calls[i])
		lastFlush = max(lastFlush, results[i].flush)
	}
	h.holds.RequestFlush(lastFlush) // only now, so that all settlements share it
	h.awaitFlushes(ctx, results)
	took := h.now().Sub(began)
	out = append(out, `{"results":[`...)
	for i, result := range results {
		out = comma(out, i)
		if result.call == nil {
			if caller != nil {
				caller.Tenant.GiveBack(1) // The call counts when it comes alone.
			}
			out = append(out, `{"deferred":true}`...)
			continue
		}
		result.of.observe(result.call.status, took, false)
		out = appendSharedResult(out, result.call)
		result.call.release()
	}
	return append(out, "]}\n"...), nil
}

// awaitFlushes defers the settlements that have not reached the disk. Alone, they get the error.
func (h *sharedHolds) awaitFlushes(ctx context.Context, results []sharedResult) {
	var awaited uint64
	var err error
	for i := range results {
		r := &results[i]
		if r.flush == 0 {
			continue
		}
		if r.flush != awaited && err == nil { // After a stalled disk has cost one timeout, the others do not wait again.
			awaited, err = r.flush, h.holds.AwaitFlush(ctx, r.flush)
		}
		if err != nil {
			r.call = nil
		}
	}
}

// run makes one call, or defers it.
func (h *sharedHolds) run(ctx context.Context, caller *access.Caller, stated StatedPatience, in *wire.SharedCall) sharedResult {
	if len(in.Body) > maxJSONBody {
		return sharedResult{}
	}
	call := newHoldCall()
	call.caller, call.tenant, call.body = caller, tenantName(caller), in.Body
	call.blocking = NoBlock
	call.admission.Stated = stated
	path := []byte(in.Path)
	if agent, isOpening := nameIn(path, "/v1/agents/", fastpath.HoldsSuffix); isOpening {
		call.name = agent
		if h.open(ctx, call, in) {
			return sharedResult{call: call, of: &h.opening}
		}
	} else if id, isSettlement := nameIn(path, "/v1/reservations/", "/settle"); isSettlement && in.Key == "" {
		call.name = id
		if flush, isSettled := h.settle(ctx, call); isSettled {
			return sharedResult{call: call, of: &h.settling, flush: flush}
		}
	}
	call.release()
	return sharedResult{}
}

// open decides a reservation. If it returns false, it has taken nothing.
func (h *sharedHolds) open(ctx context.Context, call *holdCall, in *wire.SharedCall) bool {
	key, err := parseOnceKey(in.Key)
	if err != nil || !strings.HasPrefix(key, retryPrefix) || PermitAgent(call.caller, call.name) != nil {
		return false
	}
	// The key is copied, because the node remembers it after the buffer of the request has been used again.
	call.once = newOnce(call.caller, strings.Clone(key), requestDigest(http.MethodPost, in.Path, "", call.body))
	if stored, err := h.keeper.BeginOnce(ctx, call.once); err != nil || stored != nil {
		return false
	}
	defer h.keeper.EndOnce(call.once)
	return h.holds.answerOpening(ctx, call) == nil
}

// settle makes a final settlement, whose response must wait for flush.
func (h *sharedHolds) settle(ctx context.Context, call *holdCall) (flush uint64, isSettled bool) {
	if call.readSettlement() != nil || !call.settlement.Final || h.holds.end(ctx, call) != nil {
		return 0, false
	}
	call.status = http.StatusOK
	call.out = appendSettled(call.out, &call.ending.Answer)
	return call.ending.Flush, true
}

// appendSharedResult appends the wire.SharedResult of a call that was answered.
func appendSharedResult(b []byte, call *holdCall) []byte {
	b = strconv.AppendInt(append(b, `{"status":`...), int64(call.status), 10)
	if call.shown != nil {
		var field [256]byte
		b = appendString(append(b, `,"ratelimit":`...), text(appendRateField(field[:0], call.shown)))
		b = appendString(append(b, `,"ratelimit_policy":`...), text(appendPolicyField(field[:0], call.shown)))
	}
	b = append(append(b, `,"body":`...), bytes.TrimSuffix(call.out, []byte{'\n'})...)
	return append(b, '}')
}

// scanSharedCalls reads a wire.SharedRequest. The calls point into body. A call's own body is validated when the call is made.
func scanSharedCalls(body []byte) (calls []wire.SharedCall, err error) {
	s := scanner{b: body}
	err = s.object("body", func(name []byte) error {
		switch {
		case string(name) != "calls":
			return unknown("body", string(name), "field")
		case calls != nil:
			return twice("calls")
		case !s.take('['):
			return Invalid("calls", "must be an array")
		}
		for more := !s.take(']'); more; {
			if len(calls) == wire.MaxSharedCalls {
				return Invalid("calls", "has more than %d elements", wire.MaxSharedCalls)
			}
			call, err := s.sharedCall()
			if err != nil {
				return err
			}
			calls = append(calls, call)
			if more = s.take(','); !more && !s.take(']') {
				return s.malformed()
			}
		}
		if len(calls) == 0 {
			return Invalid("calls", "is empty")
		}
		return nil
	})
	if err == nil && calls == nil {
		err = Invalid("calls", "is missing")
	}
	if err != nil {
		return nil, err
	}
	return calls, s.end()
}

func (s *scanner) sharedCall() (call wire.SharedCall, err error) {
	const (
		givenPath members = 1 << iota
		givenKey
		givenBody
	)
	var seen members
	err = s.object("calls", func(name []byte) (err error) {
		switch string(name) {
		case "path":
			if err = seen.first(givenPath, "calls.path"); err == nil {
				call.Path, err = s.text("calls.path")
			}
		case "key":
			if err = seen.first(givenKey, "calls.key"); err == nil {
				call.Key, err = s.text("calls.key")
			}
		case "body":
			s.space()
			start := s.i
			s.i = jsonlex.Value(s.b, start)
			call.Body, err = s.b[start:s.i], seen.first(givenBody, "calls.body")
		default:
			err = unknown("calls", string(name), "field")
		}
		return err
	})
	if err == nil && (call.Path == "" || len(call.Body) == 0) {
		err = Invalid("calls", "has an element without a path or without a body")
	}
	return call, err
}
