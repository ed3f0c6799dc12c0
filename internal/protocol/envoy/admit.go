package envoy

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
	"google.golang.org/grpc/tap"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

// callerKey is the key of the *access.Caller in the context of a call.
type callerKey struct{}

// begin authenticates a call when its metadata arrives, and limits its time. It runs in the goroutine that reads the connection.
func (s *Server) begin(ctx context.Context, info *tap.Info) (context.Context, error) {
	if info.FullMethodName == "/"+healthService+"/Watch" { // open, and lasts until the node stops
		return ctx, nil
	}
	if info.FullMethodName != "/"+healthService+"/Check" { // open, as /readyz
		var key []byte
		if values := info.Header["authorization"]; len(values) == 1 {
			key = access.Bearer([]byte(values[0]))
		}
		caller, err := s.Gateway.Identify(key, originOf(ctx), s.Gateway.Now())
		if err != nil {
			return ctx, s.refuse(ctx, err)
		}
		ctx = context.WithValue(ctx, callerKey{}, caller)
	}
	if deadline, set := ctx.Deadline(); set && time.Until(deadline) <= s.CallTimeout {
		return ctx, nil
	}
	ctx, cancel := context.WithTimeout(ctx, s.CallTimeout) //nolint:gosec // gRPC cancels the parent when the call ends
	_ = cancel
	return ctx, nil
}

func originOf(ctx context.Context) access.Origin {
	p, ok := peer.FromContext(ctx)
	if !ok {
		return access.Remote
	}
	return api.OriginOf(p.Addr)
}

// callLimit bounds the calls in progress.
type callLimit struct {
	most int

	mu       sync.Mutex
	total    int
	byTenant map[string]int
}

var errBusy = fmt.Errorf("%w: too many calls are in progress: repeat the call, or raise max-held-bytes", api.ErrUnavailable)

func (l *callLimit) enter(tenant string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.total >= l.most || l.byTenant[tenant] >= l.most/2 {
		return false
	}
	l.total++
	l.byTenant[tenant]++
	return true
}

func (l *callLimit) leave(tenant string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.total--
	if l.byTenant[tenant]--; l.byTenant[tenant] == 0 {
		delete(l.byTenant, tenant)
	}
}

// statuses maps the kinds of errors to codes of gRPC.
var statuses = []struct {
	kind error
	code codes.Code
}{
	{api.ErrInvalid, codes.InvalidArgument},
	{ratelimit.ErrInvalidPolicy, codes.InvalidArgument},
	{api.ErrUnauthorized, codes.Unauthenticated},
	{api.ErrForbidden, codes.PermissionDenied},
	{api.ErrQuota, codes.ResourceExhausted},
	{api.ErrNotFound, codes.NotFound},
	{api.ErrGone, codes.NotFound},
	{api.ErrConflict, codes.FailedPrecondition},
	{api.ErrUnavailable, codes.Unavailable},
	{context.DeadlineExceeded, codes.DeadlineExceeded},
	{context.Canceled, codes.Canceled},
}

// refuse counts a call that ends with an error, and returns its status.
func (s *Server) refuse(ctx context.Context, err error) error {
	if _, ofGRPC := status.FromError(err); ofGRPC { // about a request that did not arrive whole
		s.Gateway.Count(api.GatewayRejected, 1)
		return err
	}
	text, result := s.Gateway.Explain(ctx, err)
	s.Gateway.Count(result, 1)
	for _, known := range statuses {
		if errors.Is(err, known.kind) {
			return status.Error(known.code, text)
		}
	}
	return status.Error(codes.Internal, text)
}
