package sidecar

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
)

const (
	// uploadTime is the time limit for a body that passes through, and so arrives at the pace of the upstream.
	uploadTime = 10 * time.Minute
	// After its program has left, a call goes on for at most usageTime if only the usage is missing, and for at most answerTime if
	// the sidecar needs the whole answer.
	usageTime, answerTime = 3 * time.Second, 10 * time.Minute
)

type callKey struct{}

func callOf(r *http.Request) *call { return r.Context().Value(callKey{}).(*call) }

// forward sends an admitted call to its upstream, and settles it however it ends.
func (s *Server) forward(c *call, r *http.Request) {
	c.to.metrics.open.Inc()
	defer c.to.metrics.open.Dec()
	defer c.settle() // ReverseProxy panics to abort a broken answer
	if !c.buffered && r.ContentLength != 0 {
		_ = c.writer.control.SetReadDeadline(time.Now().Add(uploadTime)) // the next read reports a closed connection
	}
	program := r.Context()
	ctx := program
	if c.outlivesProgram = c.stream || c.needsAnswer(); c.outlivesProgram {
		ctx = context.WithoutCancel(program)
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	if c.outlivesProgram {
		c.abandon = sync.OnceFunc(func() { go c.awaitUsage(ctx.Done(), end) })
		defer context.AfterFunc(program, c.abandon)()
	}
	defer s.watch(c, end)()
	traced := httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{WroteHeaders: func() { c.sent.Store(true) }})
	r = r.WithContext(context.WithValue(traced, callKey{}, c))
	if r.Header["Upgrade"] != nil {
		s.tunnels.serve(s.proxy, &c.writer, r)
		return
	}
	s.proxy.ServeHTTP(&c.writer, r)
}

// endedError is why the sidecar has ended a call that it had admitted.
type endedError struct{ error }

// watch ends a call when its key is no longer valid or its agent is stopped.
func (s *Server) watch(c *call, end context.CancelCauseFunc) (stop func()) {
	var mayContinue func() error
	if c.hold.Tokens > 0 { // free requests are short, and a stopped agent may send them
		tenant, agent := c.hold.Tenant, c.hold.Agent
		mayContinue = func() error { return s.opts.Limiter.MayContinue(&Hold{Tenant: tenant, Agent: agent}) }
	}
	return s.gateway.Watch(c.caller, mayContinue, func(cause error) { end(endedError{cause}) })
}

// needsAnswer reports whether the sidecar reads the answer to its end even without the program. A strict limit must count hidden
// reasoning, and the rest of an answer that the provider finishes anyway. Only the answer names a response in the background.
func (c *call) needsAnswer() bool { return c.meter.bounded && !c.to.free || c.meter.expects.background }

// awaitUsage ends a call whose program has left, once its usage is no longer worth waiting for.
func (c *call) awaitUsage(done <-chan struct{}, end context.CancelCauseFunc) {
	defer end(nil)
	wait := usageTime
	switch {
	case !c.sent.Load():
		return
	case c.needsAnswer():
		wait = answerTime
	case !c.meter.finished.Load():
		return
	}
	select {
	case <-time.After(wait):
	case <-done:
	case <-c.server.closing.Done():
	}
}

// outliving is the body of an answer that the meter may still need when the program has left.
type outliving struct {
	io.ReadCloser
	call  *call
	ended bool
}

func (o *outliving) Read(p []byte) (int, error) {
	n, err := o.ReadCloser.Read(p)
	o.ended = err != nil
	return n, err
}

func (o *outliving) Close() error {
	if c := o.call; !o.ended {
		c.abandon()
		for p := make([]byte, copyBytes); !o.ended && c.hold.Tokens > 0 && !c.meter.pending(); {
			_, _ = o.Read(p) // the meter reads along
		}
	}
	return o.ReadCloser.Close()
}

// lender adds the credential of the upstream to a request, as the last change: a signature covers the rest.
type lender struct{ http.RoundTripper }

func (l lender) RoundTrip(r *http.Request) (*http.Response, error) {
	if c := callOf(r); c.lentIn != "" {
		if err := c.to.credential.authorise(r, c.lentIn, c.prompt.data); err != nil {
			return nil, err
		}
	}
	return l.RoundTripper.RoundTrip(r)
}

// rewrite addresses a request to its upstream.
func rewrite(r *httputil.ProxyRequest) {
	c, out := callOf(r.In), r.Out
	out.URL.Path, out.URL.RawPath = c.route.path, c.route.escaped
	r.SetURL(c.to.url)
	if !c.buffered {
		if out.ContentLength > 0 {
			// The transport reads once more behind the end. If a prompt answer has made net/http close the body by
			// then, the error would break the answer.
			out.Body = io.NopCloser(io.LimitReader(out.Body, out.ContentLength))
		}
		return
	}
	delete(out.Header, "Accept-Encoding") // the transport decodes the answer, so that its usage can be read
	delete(out.Header, "Expect")          // the body has arrived
	body := c.prompt.data
	out.ContentLength, out.TransferEncoding = int64(len(body)), nil
	switch {
	case len(body) == 0:
		out.Body = nil
	case c.prompt.taken > 0:
		out.Body = &c.prompt
	default:
		// The transport sends this type in one write with the header, and again if an idle connection was closed.
		out.Body = io.NopCloser(bytes.NewReader(body))
		out.GetBody = func() (io.ReadCloser, error) { return io.NopCloser(bytes.NewReader(body)), nil }
	}
}

// answered has the meter read an answer.
func answered(r *http.Response) error {
	c := callOf(r.Request)
	if r.StatusCode < http.StatusBadRequest {
		c.to.metrics.ok.Inc()
	} else {
		c.to.metrics.failed.Inc()
	}
	switch {
	case !c.metered:
		c.settle()
	case r.StatusCode >= http.StatusMultipleChoices:
		c.cancel() // the provider charges nothing for an error
	default:
		if c.readAnswer(r); c.outlivesProgram {
			r.Body = &outliving{ReadCloser: r.Body, call: c}
		}
	}
	return nil
}

// readAnswer puts the reader for the format of an answer in front of its body.
func (c *call) readAnswer(r *http.Response) {
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	m := &c.meter
	switch strings.ToLower(strings.TrimSpace(kind)) {
	case "text/event-stream":
		r.ContentLength, m.streamed = -1, true
		r.Header.Del("Content-Length")
		r.Body = &eventStream{ReadCloser: r.Body, meter: m, hide: c.hide, kept: c.newBuffer()}
	case "application/vnd.amazon.eventstream":
		m.streamed = true
		r.Body = &frameStream{ReadCloser: r.Body, meter: m, kept: c.newBuffer()}
	default:
		// A model has finished a single object, also if the program leaves before the usage at its end.
		m.streamed = c.stream && r.ContentLength < 0
		m.complete = !m.streamed
		if r.Header["X-Amzn-Bedrock-Input-Token-Count"] != nil {
			a := answerInHeaders(r.Header)
			m.add(&a)
		}
		r.Body = c.document(r.Body)
	}
}

func (c *call) newBuffer() buffer { return buffer{memory: c.prompt.memory, tenant: c.prompt.tenant} }

func (c *call) document(body io.ReadCloser) *document {
	d := &document{ReadCloser: body, meter: &c.meter}
	if c.meter.expects.searches {
		d.whole = new(c.newBuffer())
	}
	return d
}

// unanswered ends a call without an answer of the upstream.
func (s *Server) unanswered(w http.ResponseWriter, r *http.Request, err error) {
	c := callOf(r)
	if r.Context().Err() != nil {
		// The program has left, or may not go on. If the model had the request, the prompt counts: otherwise a program that
		// times out and retries would never reach its limit.
		c.to.metrics.abandoned.Inc()
		if !c.sent.Load() {
			c.cancel()
		}
		if ended, ok := errors.AsType[endedError](context.Cause(r.Context())); ok {
			c.settle()
			message, _ := s.gateway.Explain(r.Context(), ended.error)
			w.Header().Set("X-Should-Retry", "false")
			refuse(w, api.HTTPStatus(ended.error), "clawd: "+message, 0)
			return
		}
		panic(http.ErrAbortHandler) // a program that has only closed its half must not get an empty 200
	}
	c.cancel()
	c.to.metrics.unanswered.Inc()
	s.lines.Log(s.opts.API.Logger, slog.LevelWarn, s.gateway.Now(), "an upstream of the sidecar did not answer",
		"upstream", c.to.name, "error", err)
	refuse(w, http.StatusBadGateway, "clawd: the upstream "+c.to.name+" did not answer: the log of the sidecar has the cause", 0)
}
