package sidecar

import (
	"bytes"
	"context"
	"io"
	"log/slog"
	"net/http"
	"net/http/httptrace"
	"net/http/httputil"
	"strings"
	"time"
)

// uploadTime is the time limit for a body that passes through, and so arrives at the pace of the upstream.
const uploadTime = 10 * time.Minute

type callKey struct{}

func callOf(r *http.Request) *call { return r.Context().Value(callKey{}).(*call) }

// forward sends an admitted call to its upstream, and settles it however it ends.
func (s *Server) forward(c *call, r *http.Request) {
	c.to.metrics.open.Inc()
	defer c.to.metrics.open.Dec()
	defer c.settle() // ReverseProxy panics to abort a broken answer
	if !c.metered && r.ContentLength != 0 {
		_ = c.writer.control.SetReadDeadline(time.Now().Add(uploadTime)) // the next read reports a closed connection
	}
	ctx := httptrace.WithClientTrace(r.Context(), &httptrace.ClientTrace{WroteHeaders: func() { c.sent.Store(true) }})
	r = r.WithContext(context.WithValue(ctx, callKey{}, c))
	if r.Header["Upgrade"] != nil {
		s.tunnels.serve(s.proxy, &c.writer, r)
		return
	}
	s.proxy.ServeHTTP(&c.writer, r)
}

// rewrite addresses a request to its upstream.
func rewrite(r *httputil.ProxyRequest) {
	c, out := callOf(r.In), r.Out
	out.URL.Path, out.URL.RawPath = c.route.path, c.route.escaped
	r.SetURL(c.to.url)
	if !c.metered {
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
	kind, _, _ := strings.Cut(r.Header.Get("Content-Type"), ";")
	switch {
	case !c.metered:
		c.settle()
	case r.StatusCode >= http.StatusMultipleChoices:
		c.cancel() // the provider charges nothing for an error
	case strings.EqualFold(strings.TrimSpace(kind), "text/event-stream"):
		r.ContentLength = -1
		r.Header.Del("Content-Length")
		r.Body = &eventStream{ReadCloser: r.Body, meter: &c.meter, hide: c.hide, kept: buffer{memory: c.prompt.memory, tenant: c.prompt.tenant}}
	default:
		c.meter.complete = true // also if the program leaves before the usage at the end
		r.Body = &document{ReadCloser: r.Body, meter: &c.meter}
	}
	return nil
}

// unanswered ends a call without an answer of the upstream.
func (s *Server) unanswered(w http.ResponseWriter, r *http.Request, err error) {
	c := callOf(r)
	if r.Context().Err() != nil {
		// The program has left. If the model had the request, the prompt counts: otherwise a program that
		// times out and retries would never reach its limit.
		c.to.metrics.abandoned.Inc()
		if !c.sent.Load() {
			c.cancel()
		}
		panic(http.ErrAbortHandler) // a program that has only closed its half must not get an empty 200
	}
	c.cancel()
	c.to.metrics.unanswered.Inc()
	s.lines.Log(s.opts.API.Logger, slog.LevelWarn, s.gateway.Now(), "an upstream of the sidecar did not answer", "upstream", c.to.name, "error", err)
	refuse(w, http.StatusBadGateway, "clawd: the upstream "+c.to.name+" did not answer: the log of the sidecar has the cause", 0)
}
