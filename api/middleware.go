package api

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/hex"
	"errors"
	"log/slog"
	"net/http"
	"runtime/debug"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// unmatched is the route label of requests without a route, so that a scan of paths creates no series.
const unmatched = "unmatched"

// recorder is the ResponseWriter of a request with the state of its middleware. Recorders are pooled.
type recorder struct {
	http.ResponseWriter
	status int // 0 = nothing written yet
	id     string
	stream bool // a stream or a delayed rejection, which the histogram omits
	trace  traceContext

	watchers prometheus.Gauge // of the open change streams

	caller  *access.Caller // nil without a gate
	changes []string       // see auditChanges
	dryRun  bool           // the call changes nothing
	target  string         // for the audit log, see auditAs
	detail  string
	mono    int64 // when the request was admitted
	now     func() time.Time

	journal     *journal // nil unless the route is audited
	changesKeys bool     // see auditKeyChange
	deletedKeys int      // see auditPrefixDeletion

	session Session // of a request to the store

	memory *memoryBudget
	held   int64 // memory counted for this request
	safe   bool  // changes nothing, so that it can be rejected until the response starts

	turn access.Turn // of a large request, until its response starts
}

var recorders = sync.Pool{New: func() any { return new(recorder) }}

// WriteHeader implements http.ResponseWriter.
func (rec *recorder) WriteHeader(status int) {
	rec.begin(status)
	rec.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (rec *recorder) Write(b []byte) (int, error) {
	rec.begin(http.StatusOK)
	return rec.ResponseWriter.Write(b)
}

// begin notes the status, and adds the position of a session, before the first byte of the response.
func (rec *recorder) begin(status int) {
	if rec.status != 0 {
		return
	}
	rec.status = status
	rec.turn.End()
	if rec.session != nil {
		rec.Header()[wire.HeaderPosition] = []string{rec.session.Position()}
		if decided := rec.session.Decided(); decided != "" {
			rec.Header()[wire.HeaderDecided] = []string{decided}
		}
	}
}

// Unwrap is for http.ResponseController.
func (rec *recorder) Unwrap() http.ResponseWriter { return rec.ResponseWriter }

// wrap adds the middleware of all routes to a handler: request ID, tracing, authentication, errors as problems, recovery from
// panics, metrics, access log and audit log.
func (s *server) wrap(rt route) http.Handler {
	series := s.metrics.series(rt.method, rt.template)
	date := s.date
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		start := s.Now()
		rec := recorders.Get().(*recorder)
		*rec = recorder{ResponseWriter: w, now: date, watchers: s.metrics.watchers, memory: s.memory, safe: rt.method == http.MethodGet}
		series.inFlight.Inc()
		defer func() {
			cut := s.recovered(rec, r, recover())
			shrink(rec, 0)
			rec.turn.End()
			series.inFlight.Dec()
			s.finish(rec, r, &series, start)
			s.audit(rec, r, &rt)
			s.record(rec, rt, start)
			*rec = recorder{}
			recorders.Put(rec)
			if cut {
				panic(http.ErrAbortHandler)
			}
		}()
		if id := cmp.Or(r.Header.Get(wire.HeaderRequestID), r.Header.Get("X-Request-Id")); plainID(id) {
			rec.id = id
			w.Header()["X-Request-Id"] = []string{rec.id}
		}
		if rt.method == http.MethodGet {
			w.Header()["Cache-Control"] = noCache
		}
		if rt.audited() {
			s.name(rec) // the audit log contains the request ID
			rec.journal = new(journal)
			r = r.WithContext(context.WithValue(withConfirmation(r), journalKey{}, rec.journal))
		}
		if s.tracing() {
			if rec.trace = s.traceparent(r.Header); rec.trace.known {
				w.Header()["Traceresponse"] = []string{rec.trace.response()}
			}
		}
		err := s.admit(rec, r, &rt)
		if err == nil {
			err = rt.serve(rec, r)
		}
		if err != nil {
			countForbidden(rec.caller, err)
			rec.turn.End()
			s.await(rec, r, err)
			s.fail(rec, r, err)
		}
	})
}

// noCache makes caches revalidate each response. Otherwise they estimate its freshness, for example from Expires, although the
// value can change at any time.
var noCache = []string{"no-cache"}

// serve calls the handler. If the client disconnects, reads are cancelled, but writes are not.
func (rt *route) serve(w http.ResponseWriter, r *http.Request) error {
	if rt.method == http.MethodGet {
		return rt.handle(w, r)
	}
	ctx, release := detached(r.Context())
	defer release()
	return rt.handle(w, r.WithContext(ctx))
}

// recovered handles a panic of the handler. cut reports that the connection must be closed, because a part of the response was
// sent and must not look complete.
func (s *server) recovered(rec *recorder, r *http.Request, p any) (cut bool) {
	if p == nil {
		return false
	}
	if p == http.ErrAbortHandler { //nolint:errorlint // a panic value, not a returned error
		return true
	}
	s.name(rec)
	s.Logger.LogAttrs(r.Context(), slog.LevelError, "handler panicked", slog.String("request_id", rec.id),
		slog.String("method", r.Method), slog.Any("panic", p), slog.String("stack", string(debug.Stack())))
	s.metrics.panics.Inc()
	if rec.status != 0 {
		return true
	}
	problem := blank(http.StatusInternalServerError)
	problem.RequestID = rec.id
	writeProblem(rec, problem)
	return false
}

// fail responds with the problem for err. If the response has started, it closes the connection.
func (s *server) fail(rec *recorder, r *http.Request, err error) {
	p, internal := problemOf(err)
	s.name(rec)
	if internal {
		s.Logger.LogAttrs(r.Context(), slog.LevelError, "request failed", slog.String("request_id", rec.id),
			slog.String("method", r.Method), slog.String("trace_id", rec.trace.text()), slog.Any("error", err))
	}
	if rec.status != 0 {
		panic(http.ErrAbortHandler)
	}
	explain(rec.Header(), p.Status, err)
	p.RequestID = rec.id
	writeProblem(rec, p)
}

// explain sets the headers that belong to a problem.
func explain(h http.Header, status int, err error) {
	if status == http.StatusUnauthorized {
		h.Set("WWW-Authenticate", `Bearer realm="clawd"`)
	}
	if status == http.StatusServiceUnavailable || errors.Is(err, ErrUnderWay) {
		h.Set("Retry-After", "1")
	}
	if status == http.StatusGatewayTimeout { // a write has taken effect, or may have
		h.Set("X-Should-Retry", "false")
	}
	var quota *QuotaError
	if errors.As(err, &quota) && quota.Wait > 0 {
		h.Set("Retry-After", strconv.FormatInt(seconds(quota.Wait), 10))
	}
	var wait interface{ RetryAfter() time.Duration } // of the backend
	if errors.As(err, &wait) {
		h.Set("Retry-After", strconv.FormatInt(seconds(wait.RetryAfter()), 10))
	}
}

// name gives the request an ID unless its client did. Only failed and audited requests need one.
func (s *server) name(rec *recorder) {
	if rec.id == "" {
		rec.id = s.RequestID()
		rec.Header()["X-Request-Id"] = []string{rec.id}
	}
}

// finish counts the request and logs it at debug level.
func (s *server) finish(rec *recorder, r *http.Request, series *series, start time.Time) {
	took := s.Now().Sub(start)
	if rec.status == 0 {
		rec.status = http.StatusOK
	}
	series.observe(rec.status, took, rec.stream)
	if ctx := context.WithoutCancel(r.Context()); s.Logger.Enabled(ctx, slog.LevelDebug) {
		s.Logger.LogAttrs(ctx, slog.LevelDebug, "request", slog.String("method", r.Method),
			slog.String("path", access.Mask(r.URL.EscapedPath())), slog.Int("status", rec.status), slog.Duration("took", took),
			slog.String("remote", r.RemoteAddr), slog.String("request_id", rec.id))
	}
	if s.Access.wants(rec.status) {
		s.Access.write(context.WithoutCancel(r.Context()), &accessLine{
			method: r.Method, path: r.URL.EscapedPath(), status: rec.status, took: took,
			remote: r.RemoteAddr, id: rec.id, trace: &rec.trace,
		})
	}
}

// record passes the request to the trace exporter if the caller has set the sampled flag.
func (s *server) record(rec *recorder, rt route, start time.Time) {
	if s.Spans == nil || !rec.trace.recorded {
		return
	}
	s.Spans.Finished(Span{
		Trace: rec.trace.trace, ID: rec.trace.id, Parent: rec.trace.parent, Method: rt.method, Route: rt.template,
		Status: rec.status, RequestID: rec.id, Began: start, Took: s.Now().Sub(start),
	})
}

// countedIDs returns a generator of request IDs: a random prefix and a counter.
func countedIDs() func() string {
	var prefix [6]byte
	_, _ = rand.Read(prefix[:]) // never fails
	text := hex.EncodeToString(prefix[:]) + "-"
	var n atomic.Uint64
	return func() string { return text + strconv.FormatUint(n.Add(1), 10) }
}

// plainID reports whether a client's request ID is safe in headers, logs and traces.
func plainID(id string) bool {
	return id != "" && len(id) <= 128 && printable(id) && !access.ContainsSecret(id)
}

// printable reports whether s is ASCII without spaces and control characters.
func printable(s string) bool {
	for i := 0; i < len(s); i++ {
		if s[i] <= ' ' || s[i] >= 0x7f {
			return false
		}
	}
	return true
}
