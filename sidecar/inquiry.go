package sidecar

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"net/http/httputil"
	"net/url"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/rating"
)

// This file has the requests that the sidecar sends by itself. They use the credential of the call, and cost nothing.

const (
	// inquiryTime is the time limit for each of them.
	inquiryTime = 10 * time.Second
	// maxFollowed bounds the responses that the sidecar follows in the background. Further ones cost their estimate.
	maxFollowed = 4096
	// The pause between two looks at such a response doubles from firstPause to usualPause. Later, it grows with the age of the
	// response, up to longestPause.
	firstPause, usualPause, longestPause = 250 * time.Millisecond, 5 * time.Second, time.Minute
	// lostAfter is how long the sidecar asks for a response that the provider does not return, as after a deletion.
	lostAfter = time.Hour
)

// inquire sends a request to the upstream of a call, and returns the body of an answer with status 200, or nil.
func (c *call) inquire(ctx context.Context, method, escapedPath string, body []byte) io.ReadCloser {
	r, err := http.NewRequestWithContext(ctx, method, "http://upstream"+escapedPath, bytes.NewReader(body))
	if err != nil {
		return nil
	}
	parameters := slices.DeleteFunc(strings.Split(c.query, "&"), func(p string) bool { return p == "alt=sse" })
	r.URL.RawQuery, r.Header = strings.Join(parameters, "&"), c.header.Clone()
	for _, name := range [...]string{
		"Accept", "Accept-Encoding", "Connection", "Content-Length", "Expect", "Forwarded", "Idempotency-Key", "Keep-Alive",
		"Proxy-Authorization", "Te", "X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto",
	} {
		delete(r.Header, name)
	}
	(&httputil.ProxyRequest{In: r, Out: r}).SetURL(c.to.url)
	if c.lentIn != "" && c.to.credential.authorise(r, c.lentIn, body) != nil {
		return nil
	}
	resp, err := c.server.transport.RoundTrip(r)
	if err != nil {
		return nil
	}
	if resp.StatusCode != http.StatusOK {
		_ = resp.Body.Close() // nothing was read
		return nil
	}
	return resp.Body
}

// countInput asks the provider's token counter.
func (c *call) countInput(ctx context.Context, escapedPath string, body []byte) (int64, bool) {
	if body == nil {
		return 0, false
	}
	ctx, cancel := context.WithTimeout(ctx, inquiryTime)
	defer cancel()
	answer := c.inquire(ctx, http.MethodPost, escapedPath, body)
	if answer == nil {
		return 0, false
	}
	text, err := io.ReadAll(io.LimitReader(answer, maxMember))
	_ = answer.Close() // the text is all that counts
	var n uint64
	s := jsonlex.Scanner{Data: text}
	s.Object(func(name []byte) {
		if string(name) == "input_tokens" || string(name) == "inputTokens" || string(name) == "totalTokens" {
			n, _ = s.Count(rating.MaxQuantity)
		}
	})
	return int64(n), err == nil && n > 0
}

// follow takes over the hold of a batch, or of a response in the background, and settles it when the provider reports
// the usage. The program may never fetch the result, or fetch it without the sidecar. follow returns false if it cannot do so.
func (c *call) follow() bool {
	s := c.server
	if s.following.Add(1) > maxFollowed || !s.calls.TryRLock() {
		s.following.Add(-1)
		return false
	}
	f := &call{
		server: s, route: c.route, to: c.to, lentIn: c.lentIn, hold: c.hold, description: c.description, renamed: c.renamed,
		header: c.header.Clone(), query: c.query, admitted: c.admitted, facts: c.facts,
	}
	f.prompt.buffer = buffer{memory: s.memory, tenant: c.caller.Tenant}
	f.meter = meter{
		expects: c.meter.expects, input: c.meter.input, output: c.meter.output, most: c.meter.most, bounded: c.meter.bounded,
		model: c.meter.model, id: c.meter.id, status: c.meter.status, complete: true,
	}
	c.hold.Tokens = 0
	finish := func() {
		f.poll(f.readResponse)
		f.end(f.used())
	}
	if f.meter.expects.requests > 0 {
		finish = s.batches.open(f)
	}
	go func() {
		defer s.calls.RUnlock()
		defer s.following.Add(-1)
		finish()
	}()
	return true
}

// storedPath is where the provider keeps what the call has created.
func (c *call) storedPath() string {
	return strings.TrimRight(c.route.escaped, "/") + "/" + url.PathEscape(c.meter.id)
}

// poll looks at the work of a call until it is finished or lost, the sidecar stops, or the hold is about to expire.
func (c *call) poll(look func(context.Context) (found, finished bool)) {
	ctx, cancel := context.WithDeadline(c.server.closing, c.admitted.Add(c.hold.TTL()-2*longestPause))
	defer cancel()
	seen := time.Now()
	for pause := firstPause; ; pause = nextPause(pause, time.Since(c.admitted)) {
		found, finished := look(ctx)
		if found {
			seen = time.Now()
		}
		if finished || time.Since(seen) > lostAfter {
			return
		}
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return
		}
	}
}

func nextPause(pause, age time.Duration) time.Duration {
	const share = 60
	return min(2*pause, max(usualPause, age/share), longestPause)
}

func (c *call) readResponse(ctx context.Context) (found, finished bool) {
	ctx, cancel := context.WithTimeout(ctx, inquiryTime)
	defer cancel()
	body := c.inquire(ctx, http.MethodGet, c.storedPath(), nil)
	if body == nil {
		return false, false
	}
	d := c.document(body)
	if _, err := io.Copy(io.Discard, d); err != nil {
		c.meter.status = "in_progress" // the usage follows the status, so read it again
	}
	_ = d.Close() // it has been read
	return true, !c.meter.pending()
}
