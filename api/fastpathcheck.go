package api

import (
	"context"
	"net/http"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/net/fastpath"
)

// fastChecks is the fast path of the check listener.
type fastChecks struct {
	*FastPath
	checking series
}

// NewFastCheck is the counterpart of the handler that NewCheck makes of the same options. It is for fastpath.Options with Checks.
// It also serves an edge node, whose general path forwards what the backend cannot decide.
func NewFastCheck(o Options) (fastpath.Handler, error) {
	o = o.withDefaults()
	m, err := newMetrics(o.Registerer)
	if err != nil {
		return nil, err
	}
	return &fastChecks{FastPath: newFastPath(o), checking: m.fastSeries(http.MethodPost, checkTemplate)}, nil
}

// Answer implements fastpath.Handler.
func (f *fastChecks) Answer(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	return f.try(ctx, req, out, f.answerCheck)
}

func (f *fastChecks) answerCheck(ctx context.Context, req *fastpath.Request, out []byte) ([]byte, bool) {
	otherScheme := req.Authorization != nil && access.Bearer(req.Authorization) == nil // see keyFromPassword
	if otherScheme || len(req.Body) > maxConsumeBody {
		return out, false
	}
	caller, err := f.admit(req)
	if err != nil {
		return f.refuse(ctx, req, out, &f.checking, err)
	}
	call := consumeCalls.Get().(*consumeCall)
	defer call.release()
	call.caller = caller
	call.blocking = BlockBriefly
	if err := f.consumer.answerCheck(ctx, call, text(req.Agent), text(req.Tokens), text(req.Query)); err != nil {
		return f.refuse(ctx, req, out, &f.checking, err)
	}
	return f.respond(ctx, req, out, &f.checking, call.status, call.contentType, call.decision(), call.out), true
}
