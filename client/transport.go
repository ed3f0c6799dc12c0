package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/caller/fallback"
	"github.com/openclaw/clawd/internal/caller/headers"
	"github.com/openclaw/clawd/internal/caller/orphan"
	"github.com/openclaw/clawd/internal/format/wirejson"
)

// maxAnswerBytes limits the size of a response in memory. The largest valid one is a batch of
// 10,000 decisions, about 3 MiB.
const maxAnswerBytes = 64 << 20

// transport sends calls to the nodes. All groups of calls share it.
type transport struct {
	opts           Options
	ownsHTTPClient bool
	addresses      addresses
	session        session
	open           openHolds
	background     background
	orphans        orphan.List
	sharing        sharing
	lines          lines
	lockAddress    atomic.Int64 // see lockRoute
}

type call struct {
	base   string // the address of this attempt
	method string
	path   string // escaped, from "/"
	query  url.Values
	header http.Header
	body   []byte
	// accept contains statuses >= 400 that are valid results, not errors.
	accept []int
	// idempotent is set if the call accepts an idempotency key.
	idempotent bool
	// repeatable is set if the call takes effect once even without a key.
	repeatable bool
	// hasEffects is set if the node would compute wire.HeaderEffects, which the client does not read.
	hasEffects bool
	// slow is set if only the caller's context limits the duration.
	slow bool
	// store is set if the call belongs to the session with the key-value store.
	store bool
	// patience is how long the node may wait for other nodes, in addition to the time limit.
	patience time.Duration
	// waitEnd is until when the call may wait in the line of a node; see waitInLine.
	waitEnd time.Time
}

// response is a complete response.
type response struct {
	status int
	header http.Header
	body   []byte
}

// do performs the call, repeats it if that is safe, and returns the complete response. A status
// >= 300 that the call does not accept is an *Error.
func (t *transport) do(ctx context.Context, c call) (response, error) {
	return retry(ctx, t, c, t.exchange)
}

// exchange makes the call once, and reads the complete response.
func (t *transport) exchange(ctx context.Context, c call) (response, error) {
	if !c.slow {
		var cancel context.CancelFunc
		if c.waitEnd.IsZero() {
			ctx, cancel = withTimeout(ctx, t.timeoutOf(ctx)+c.patience)
		} else {
			ctx, cancel = t.waitInLine(ctx, &c)
		}
		defer cancel()
	}
	resp, err := t.attempt(ctx, c)
	if err != nil {
		return response{}, err
	}
	defer resp.Body.Close()
	body, err := readBody(resp)
	if err != nil {
		return response{}, c.wrap(asTimeout(ctx, err))
	}
	if len(body) > maxAnswerBytes {
		return response{}, fmt.Errorf("%s %s: the response exceeds %d bytes", c.method, c.path, maxAnswerBytes)
	}
	return response{status: resp.StatusCode, header: resp.Header, body: body}, nil
}

// readBody reads up to one byte more than maxAnswerBytes. A body of a known, usual length needs only one allocation.
func readBody(resp *http.Response) ([]byte, error) {
	const usualBytes = 256 << 10
	var body bytes.Buffer
	body.Grow(int(min(max(resp.ContentLength, 0), usualBytes)) + bytes.MinRead)
	_, err := body.ReadFrom(io.LimitReader(resp.Body, maxAnswerBytes+1))
	return body.Bytes(), err
}

// stream performs the call and returns the open body, which the caller closes. Only ctx limits
// its duration.
func (t *transport) stream(ctx context.Context, c call) (*http.Response, error) {
	return retry(ctx, t, c, t.attempt)
}

// json performs a call with the body in and decodes the response to out; both can be nil.
func (t *transport) json(ctx context.Context, c call, in, out any) (err error) {
	if in != nil {
		if c, err = c.withJSON(in); err != nil {
			return err
		}
	}
	a, err := t.do(ctx, c)
	if err != nil || out == nil {
		return err
	}
	return a.decode(c, out)
}

// decide sends a request that the node answers with a decision; a denial has status 429.
func (t *transport) decide(ctx context.Context, path string, in any) (call, response, error) {
	c, err := decisionCall(path, in)
	if err != nil {
		return c, response{}, err
	}
	r, err := t.do(ctx, c)
	return c, r, err
}

func decisionCall(path string, in any) (call, error) {
	c := call{method: http.MethodPost, path: path, accept: []int{http.StatusTooManyRequests}, idempotent: true}
	return c.withJSON(in)
}

// withJSON returns the call with a body.
func (c call) withJSON(in any) (_ call, err error) {
	if c.body, err = wirejson.Marshal(in); err != nil {
		return c, c.wrap(err)
	}
	c.header = withHeader(c.header, "Content-Type", wire.ContentTypeJSON)
	return c, nil
}

// decode accepts unknown fields, because a newer node may send more.
func (a response) decode(c call, out any) error {
	if err := wirejson.Unmarshal(a.body, out); err != nil {
		return fmt.Errorf("%s %s: the response does not come from a clawd node (is this the right address?): %w", c.method, c.path, err)
	}
	return nil
}

// attempt makes the call once.
func (t *transport) attempt(ctx context.Context, c call) (*http.Response, error) {
	if !c.store || t.opts.KVSession == SessionOff {
		return t.send(ctx, c, nil)
	}
	after := t.session.position()
	resp, err := t.send(ctx, c, after)
	switch {
	case !refusesPosition(err):
	case t.opts.KVSession == SessionFallback:
		t.session.advance(after, "") // or every later call would wait for it, too
		return t.send(ctx, c, nil)
	case !errors.Is(err, ErrUnavailable): // no node will ever reach the position, so the next call begins a new session
		t.session.advance(after, "")
	}
	return resp, err
}

// send sends one request.
func (t *transport) send(ctx context.Context, c call, after position) (*http.Response, error) {
	target := c.base + c.path
	if len(c.query) > 0 {
		target += "?" + c.query.Encode()
	}
	var body io.Reader
	if c.body != nil {
		body = bytes.NewReader(c.body)
	}
	req, err := http.NewRequestWithContext(ctx, c.method, target, body)
	if err != nil {
		return nil, c.wrap(err)
	}
	for name, values := range c.header {
		req.Header[name] = values
	}
	req.Header.Set("User-Agent", t.opts.UserAgent)
	if c.hasEffects {
		req.Header.Set("Prefer", wire.PreferNoEffects)
	}
	if t.opts.APIKey != "" {
		req.Header.Set("Authorization", "Bearer "+t.opts.APIKey)
	}
	if t.opts.Traceparent != nil {
		if trace := t.opts.Traceparent(ctx); trace != "" {
			req.Header.Set("Traceparent", trace)
		}
	}
	if key := c.idempotencyKey(ctx); key != "" {
		req.Header.Set("Idempotency-Key", `"`+key+`"`)
	}
	if age := fallback.UsageAge(ctx); age != "" {
		req.Header.Set(wire.HeaderUsageAge, age)
	}
	if fallback.IsReplayOnly(ctx) {
		req.Header.Set(wire.HeaderReplayOnly, "true")
	}
	headers.Add(ctx, req.Header)
	if ctx.Value(creditTaken{}) != nil {
		req.Header.Set(wire.HeaderConfirm, wire.ConfirmCredit)
	}
	if id, found := ctx.Value(requestID{}).(string); found {
		req.Header.Set(wire.HeaderRequestID, id)
	}
	if len(after) > 0 {
		req.Header.Set(wire.HeaderAfter, after.String())
	}
	resp, err := t.opts.HTTPClient.Do(req)
	if err != nil {
		if notConnected(err) {
			return nil, fmt.Errorf("%w: %w", ErrUnreachable, asTimeout(ctx, withoutURL(err)))
		}
		return nil, c.wrap(asTimeout(ctx, withoutURL(err)))
	}
	if reached := resp.Header.Get(wire.HeaderPosition); c.store && reached != "" && t.opts.KVSession != SessionOff {
		t.session.advance(after, reached)
	}
	if resp.StatusCode >= 300 && !slices.Contains(c.accept, resp.StatusCode) {
		defer resp.Body.Close()
		return nil, errorFrom(c, resp)
	}
	return resp, nil
}

func (c call) wrap(err error) error {
	return fmt.Errorf("%s %s: %w", c.method, c.path, err)
}

// withoutURL removes the method and URL that net/http adds to its errors: the caller knows
// them, and a URL may contain confidential data.
func withoutURL(err error) error {
	var ue *url.Error
	if errors.As(err, &ue) {
		return ue.Err
	}
	return err
}

// notConnected reports whether no connection was established, so that the node did not receive
// the call.
func notConnected(err error) bool {
	var op *net.OpError
	return errors.As(err, &op) && op.Op == "dial"
}

// errorFrom reads the problem document of a response, if there is one.
func errorFrom(c call, resp *http.Response) *Error {
	e := &Error{
		Method:     c.method,
		Path:       c.path,
		Status:     resp.StatusCode,
		RetryAfter: retryAfter(resp.Header),
	}
	if to, err := resp.Location(); err == nil && resp.StatusCode < 400 {
		e.Location = to.Scheme + "://" + to.Host
	}
	if strings.Contains(resp.Header.Get("Content-Type"), "json") {
		body, err := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
		if err == nil {
			_ = wirejson.Unmarshal(body, &e.Problem) // optional: the status alone is sufficient
		}
	}
	return e
}

// retryAfter reads a number of seconds; clawd does not send the date form.
func retryAfter(h http.Header) time.Duration {
	s, err := strconv.ParseInt(h.Get("Retry-After"), 10, 32)
	if err != nil || s < 0 {
		return 0
	}
	return time.Duration(s) * time.Second
}

func withHeader(h http.Header, name, value string) http.Header {
	if h == nil {
		h = http.Header{}
	}
	h.Set(name, value)
	return h
}
