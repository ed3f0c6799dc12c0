package envoy

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime/debug"
	"sync"
	"time"

	"google.golang.org/grpc"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// call is the memory for answering one request. Calls are pooled.
type call struct {
	in     []byte
	parser parser
	items  []item
	out    encoder
}

var calls = sync.Pool{New: func() any { return new(call) }}

func (c *call) release() {
	if cap(c.in) <= 8<<10 && cap(c.items) <= 32 {
		clear(c.items) // do not keep policies alive
		calls.Put(c)
	}
}

// serveLimit answers ShouldRateLimit.
func (s *Server) serveLimit(_ any, stream grpc.ServerStream) (err error) {
	ctx := stream.Context()
	defer func() {
		if p := recover(); p != nil {
			err = s.refuse(ctx, fmt.Errorf("handler panicked: %v\n%s", p, debug.Stack()))
		}
	}()
	caller, _ := ctx.Value(callerKey{}).(*access.Caller)
	tenant, err := s.Gateway.Admit(caller, access.Consume, s.Gateway.Now())
	if !s.calls.enter(tenant) {
		return s.refuse(ctx, cmp.Or(err, errBusy))
	}
	defer s.calls.leave(tenant)
	c := calls.Get().(*call)
	defer c.release()
	if err == nil {
		err = stream.RecvMsg(&c.in)
	}
	if err == nil {
		err = s.answer(ctx, caller, tenant, c)
	}
	if err != nil {
		s.holdBack(ctx, err)
		return s.refuse(ctx, err)
	}
	return stream.SendMsg(&c.out.b)
}

// answer writes the response to the request of a call.
func (s *Server) answer(ctx context.Context, caller *access.Caller, tenant string, c *call) error {
	if err := c.parse(ctx, caller); err != nil {
		return err
	}
	if err := s.Gateway.AdmitMore(caller, len(c.items)-1, s.Gateway.Now()); err != nil {
		return err
	}
	if s.Edge != nil && !s.decidesHere(tenant, c.items) {
		return s.forward(ctx, c)
	}
	if err := s.decide(ctx, caller, tenant, c.items); err != nil {
		return err
	}
	for i := range c.items {
		if r := c.items[i].result; r != undecided {
			s.descriptors[r].Inc()
		}
	}
	if anyDenied(c.items) {
		s.Gateway.Count(api.GatewayDenied, 1)
	} else {
		s.Gateway.Count(api.GatewayAnswered, 1)
	}
	c.out.response(c.items, s.LegacyHeaders)
	return nil
}

// parse reads the descriptors of the request. A large request waits for a turn of its tenant.
func (c *call) parse(ctx context.Context, caller *access.Caller) (err error) {
	var turn access.Turn
	if err := turn.Take(ctx, caller, len(c.in)); err != nil {
		return err
	}
	defer turn.End()
	c.items, err = c.parser.request(c.in, c.items[:0])
	return err
}

// holdBack delays the refusal of a tenant that is over its quota.
func (s *Server) holdBack(ctx context.Context, err error) {
	var quota *api.QuotaError
	if errors.As(err, &quota) && quota.Delay > 0 {
		select {
		case <-time.After(quota.Delay):
		case <-ctx.Done():
		case <-s.running.Done():
		}
	}
}
