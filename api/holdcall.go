package api

import (
	"bytes"
	"context"
	"net/http"
	"strconv"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/hold"
)

// holdCall is the memory for one request that opens or settles a hold, and for its response. It does not depend on
// net/http, so that the fast path can use it, too. Calls are pooled.
type holdCall struct {
	// The HTTP request. On the fast path, name and body point into the buffer of the connection.
	caller   *access.Caller // nil without API keys
	tenant   string
	name     string // the agent or the hold in the path, decoded and valid
	body     []byte
	buf      bytes.Buffer
	once     *Once
	blocking Blocking
	writer   http.ResponseWriter // nil on the fast path, where no call waits

	// Its body, and the request to the backend.
	opening    wire.HoldRequest
	open       hold.Request
	admission  Call
	settling   wire.SettleRequest
	settlement hold.Settlement
	ending     Ending

	// The response.
	status      int
	contentType []string
	shown       *Decision // for the rate limit headers; nil = there are none
	out         []byte
	granted     []byte // out with the body of the last grant that storedGrant has rendered, or nil
	fields      rateFields
}

var holdCalls = sync.Pool{New: func() any { return new(holdCall) }}

func newHoldCall() *holdCall { return holdCalls.Get().(*holdCall) }

func (call *holdCall) release() {
	if call.buf.Cap() > keepBuffer || cap(call.out) > keepBuffer {
		return
	}
	call.buf.Reset()
	*call = holdCall{buf: call.buf, out: call.out[:0], fields: call.fields}
	holdCalls.Put(call)
}

// holdWait reads ?wait_ms=, which only calls about an agent have: those that open a hold.
func holdWait(r *http.Request, param string) (time.Duration, error) {
	var known []string
	if param == "agent" {
		known = []string{waitParam}
	}
	q, err := query(r, known...)
	if err != nil || !q.Has(waitParam) {
		return 0, err
	}
	return parseWait(q.Get(waitParam))
}

// serve answers a call about the agent or the hold in a parameter of the path.
func (h holds) serve(w http.ResponseWriter, r *http.Request, param string, answer func(context.Context, *holdCall) error) error {
	name, err := pathName(r, param, MaxNameBytes)
	if err != nil {
		return err
	}
	call := newHoldCall()
	defer call.release()
	if call.admission.Patience, err = holdWait(r, param); err != nil {
		return err
	}
	if call.admission.Stated, err = parsePatience(r.Header.Get(wire.HeaderPatience)); err != nil {
		return err
	}
	call.admission.TurnCounts = r.Header.Get(wire.HeaderTurnCounts) == "true"
	call.writer, call.caller = w, callerOf(w)
	if err := readBody(w, r, maxJSONBody, &call.buf); err != nil {
		return err
	}
	if call.buf.Len() > 0 {
		if err := wantJSON(r.Header); err != nil {
			return err
		}
	}
	call.tenant, call.name, call.body, call.once = tenantOf(w), name, call.buf.Bytes(), onceOf(r)
	if err := answer(r.Context(), call); err != nil {
		return err
	}
	header := w.Header()
	if call.shown != nil {
		call.fields.set(header, call.shown, h.legacy)
	}
	header["Content-Type"] = call.contentType
	header["Content-Length"] = []string{strconv.Itoa(len(call.out))}
	w.WriteHeader(call.status)
	_, _ = w.Write(call.out) // the client may be gone
	return nil
}

// openerOf returns who has opened a hold.
func openerOf(id hold.ID) access.Opener {
	switch {
	case id.Has(hold.ByNode):
		return access.ByNode
	case id.Has(hold.ByStandalone):
		return access.ByStream
	}
	return access.ByCaller
}

// permitEnd returns an error unless a caller may settle or cancel a hold. It leaves an invalid ID to the backend.
// It calls find only for a caller with a scope.
func permitEnd(c *access.Caller, name string, find func() (wire.Hold, error)) error {
	if c == nil {
		return nil
	}
	var held wire.Hold
	id, err := hold.ParseID(name)
	if err == nil && c.Scoped() {
		if held, err = find(); err != nil {
			return err
		}
	}
	return PermitHold(c, held.Agent, openerOf(id))
}

// permitSettlement is permitEnd for a settlement that was read. Its usage must not take the ID of another hold.
func (h holds) permitSettlement(ctx context.Context, call *holdCall) error {
	if u := call.settlement.Usage; u != nil {
		if err := permitCost(call.caller, h.holdBackend, u.Cost); err != nil {
			return err
		}
	}
	if u := call.settlement.Usage; u != nil && u.EventID != "" && u.EventID != call.name {
		if err := permitEventID(call.caller, u.EventID); err != nil {
			return err
		}
	}
	if PermitChange(call.caller) != nil {
		call.settlement.Agent = "" // A suspended key could invent IDs, so it needs a real hold.
	}
	if agent := call.settlement.Agent; agent != "" {
		// The backend rejects an invalid ID, and the hold of another agent.
		id, _ := hold.ParseID(call.name)
		return PermitHold(call.caller, agent, openerOf(id))
	}
	return permitEnd(call.caller, call.name, func() (wire.Hold, error) { return h.FindHold(ctx, call.tenant, call.name, call.blocking) })
}
