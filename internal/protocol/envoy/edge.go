package envoy

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

// An edge node answers a request itself if it may decide all descriptors. Otherwise it posts the message to a full node, with its own
// settings in the query. The response has the code of gRPC in a header field, and the message or the text of the error as its body.

const (
	fieldCode = "X-Clawd-Grpc-Code"
	// maxResponseBytes is the default limit of gRPC.
	maxResponseBytes = 4 << 20
)

// Edge is what the server of an edge node needs in addition.
type Edge struct {
	api.Edge
	// Decides reports whether the Limiter may decide a request.
	Decides func(*ratelimit.Request) bool
}

func (s *Server) decidesHere(tenant string, items []item) bool {
	for i := range items {
		it := &items[i]
		here := (it.op == opConsume || it.op == opQuery) && s.match(tenant, it) == nil && s.Edge.Decides(&it.request)
		it.answer = (answer{})
		if !here {
			return false
		}
	}
	return true
}

// forward lets a full node answer a call.
func (s *Server) forward(ctx context.Context, c *call) error {
	query := url.Values{"atomic": {strconv.FormatBool(s.Atomic)}, "legacy": {strconv.FormatBool(s.LegacyHeaders)}}
	// The transport may read the body after the call has ended, and its memory is in use again.
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, "/?"+query.Encode(), bytes.NewReader(bytes.Clone(c.in)))
	if err != nil {
		return err
	}
	client := ""
	if p, ok := peer.FromContext(ctx); ok {
		client = p.Addr.String()
	}
	s.Edge.Mark(r.Header, api.ListenerEnvoy, client)
	r.Header["Authorization"] = metadata.ValueFromIncomingContext(ctx, "authorization")
	resp, err := s.Edge.Transport.RoundTrip(r)
	if err == nil {
		defer func() { _ = resp.Body.Close() }()
		c.out.b, err = io.ReadAll(io.LimitReader(resp.Body, maxResponseBytes))
	}
	if err != nil {
		return errors.Join(ctx.Err(), errNoAnswer)
	}
	code, err := strconv.ParseUint(resp.Header.Get(fieldCode), 10, 32)
	if err != nil {
		return errNoAnswer
	}
	if codes.Code(code) == codes.OK {
		return nil
	}
	return status.Error(codes.Code(code), string(c.out.b))
}

var errNoAnswer = fmt.Errorf("%w: only a full node can decide these descriptors, and none has answered this edge node", api.ErrUnavailable)

// FromEdges returns the handler of a full node for the calls that edge nodes forward. It uses the Gateway, the Limiter, the Registerer
// and CallTimeout of o.
func FromEdges(o Options) (http.Handler, error) {
	descriptors := newDescriptorCounts()
	err := o.Registerer.Register(descriptors)
	if there, ok := errors.AsType[prometheus.AlreadyRegisteredError](err); ok {
		descriptors = there.ExistingCollector.(*prometheus.CounterVec)
	} else if err != nil {
		return nil, err
	}
	var counts [results]prometheus.Counter
	for r := allowed; r < results; r++ {
		counts[r] = descriptors.WithLabelValues(resultNames[r])
	}
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s, query := &Server{Options: o, descriptors: counts}, r.URL.Query()
		s.Atomic, s.LegacyHeaders = query.Get("atomic") == "true", query.Get("legacy") == "true"
		c := calls.Get().(*call)
		defer c.release()
		code := codes.OK
		if err := s.answerEdge(w, r, c); err != nil {
			refusal := status.Convert(s.refuse(r.Context(), err))
			code, c.out.b = refusal.Code(), []byte(refusal.Message())
		}
		w.Header().Set(fieldCode, strconv.Itoa(int(code)))
		_, _ = w.Write(c.out.b) // the decision stands if the edge node has disconnected
	}), nil
}

func (s *Server) answerEdge(w http.ResponseWriter, r *http.Request, c *call) error {
	ctx, cancel := context.WithTimeout(r.Context(), s.CallTimeout)
	defer cancel()
	now := s.Gateway.Now()
	caller, err := s.Gateway.Identify(access.Bearer([]byte(r.Header.Get("Authorization"))), api.OriginOfText(r.RemoteAddr), now)
	if err != nil {
		return err
	}
	tenant, err := s.Gateway.Admit(caller, access.Consume, now)
	if err != nil {
		return err
	}
	if c.in, err = io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequestBytes)); err != nil {
		return api.Invalid("body", "could not be read")
	}
	return s.answer(ctx, caller, tenant, c)
}
