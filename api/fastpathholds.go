package api

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/net/fastpath"
)

// answerHold answers a call that opens or settles a hold.
func (f *FastPath) answerHold(
	ctx context.Context, req *fastpath.Request, name string, out []byte, of *series, answer func(context.Context, *holdCall) error,
) ([]byte, bool) {
	stated, err := parsePatience(text(req.Patience))
	if err != nil || len(req.Query) > 0 || len(req.Body) > maxJSONBody {
		return out, false
	}
	caller, err := f.admit(req)
	if err != nil {
		return f.refuse(ctx, req, out, of, err)
	}
	call := newHoldCall()
	defer call.release()
	call.caller, call.tenant, call.name, call.body, call.blocking = caller, tenantName(caller), name, req.Body, BlockBriefly
	call.admission.Stated = stated
	if req.IdempotencyKey != nil {
		stored, err := f.beginOnce(ctx, req, call)
		if err != nil {
			return out, false
		}
		if stored != nil {
			return f.replay(ctx, req, out, stored)
		}
		defer f.keeper.EndOnce(call.once) // before the general path may begin the call again
	}
	if err := answer(ctx, call); err != nil {
		return f.refuse(ctx, req, out, of, err)
	}
	return f.respond(ctx, req, out, of, call.status, call.contentType, call.shown, call.out), true
}

// answerSharedHolds answers a shared request.
func (f *FastPath) answerSharedHolds(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	stated, err := parsePatience(text(req.Patience))
	if err != nil || len(req.Query) > 0 || len(req.Body) > wire.MaxSharedBytes {
		return out, false
	}
	caller, err := f.admit(req)
	if err != nil {
		return f.refuse(ctx, req, out, &f.sharing, err)
	}
	body := bodies.Get().(*[]byte)
	defer releaseBody(body)
	if *body, err = f.shared.answer(ctx, caller, mono(req.Began), stated, req.Body, (*body)[:0]); err != nil {
		return f.refuse(ctx, req, out, &f.sharing, err)
	}
	return f.respond(ctx, req, out, &f.sharing, http.StatusOK, typeJSON, nil, *body), true
}

// beginOnce is OnceKeeper.BeginOnce for a reservation. It sets call.once.
func (f *FastPath) beginOnce(ctx context.Context, req *fastpath.Request, call *holdCall) (stored []byte, err error) {
	if err := PermitAgent(call.caller, call.name); err != nil { // before a stored response
		return nil, err
	}
	key, err := parseOnceKey(string(req.IdempotencyKey))
	if err != nil {
		return nil, err
	}
	call.once = newOnce(call.caller, key, requestDigest(req.Method, text(req.Path), "", req.Body))
	return f.keeper.BeginOnce(ctx, call.once)
}

// replay appends the stored response to a reservation.
func (f *FastPath) replay(ctx context.Context, req *fastpath.Request, out, stored []byte) ([]byte, bool) {
	r, err := repetitionOf(stored)
	if err != nil {
		return out, false
	}
	f.finish(ctx, req, &f.opening, r.status)
	out = fastpath.AppendStatus(out, r.status)
	for name := range r.header {
		out = append(out, "\r\n"+name+": "+r.header.Get(name)...)
	}
	return fastpath.AppendBody(out, req, requestID(req), r.body), true
}
