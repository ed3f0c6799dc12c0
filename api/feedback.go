package api

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"mime"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// feedback receives reports about the downstream services of pools. A batch is one JSON document. A stream has one report
// per line; each line takes effect when it arrives, and the connection may stay open.
type feedback struct {
	Pools
	stopping <-chan struct{}
	now      func() time.Time
	places   *access.Shares // of streams
}

const feedbackTemplate = "/v1/feedback"

func (f feedback) routes() []route {
	return []route{{http.MethodPost, feedbackTemplate, needs(access.Adjust), forwarded, f.post}}
}

// Bounds of streamed feedback.
const (
	maxFeedbackLine    = 64 << 10
	maxFeedbackStreams = 2048
	feedbackIdle       = 5 * time.Minute // maximum time between two lines of a stream
	maxBounds          = 256             // of a latency histogram
	maxMissing         = 100             // unknown pools that a response names
)

// post answers POST /v1/feedback.
func (f feedback) post(w http.ResponseWriter, r *http.Request) error {
	if _, err := query(r); err != nil {
		return err
	}
	if base, _, err := mime.ParseMediaType(r.Header.Get("Content-Type")); err == nil && base == wire.ContentTypeLines {
		return f.stream(w, r)
	}
	var req wire.FeedbackRequest
	if err := readJSON(w, r, maxBatchBody, &req, false); err != nil {
		return err
	}
	t, err := f.batch(r.Context(), tenantOf(w), &req)
	if err != nil {
		return err
	}
	return t.answer(w)
}

// batch takes the reports of one document, or none if one of them is invalid.
func (f feedback) batch(ctx context.Context, tenant string, req *wire.FeedbackRequest) (t taken, err error) {
	switch n := len(req.Reports); {
	case n == 0:
		return t, Invalid("reports", "is empty")
	case n > wire.MaxFeedbackReports:
		return t, Invalid("reports", "has %d elements, at most %d", n, wire.MaxFeedbackReports)
	}
	outcomes := make([]Reported, len(req.Reports))
	for i := range req.Reports {
		if outcomes[i], err = reported(fmt.Sprintf("reports[%d].", i), &req.Reports[i]); err != nil {
			return t, err
		}
	}
	for i := range outcomes {
		if err := t.add(outcomes[i].Pool, f.Pools.Feedback(ctx, tenant, outcomes[i])); err != nil {
			return t, inReport(fmt.Sprintf("reports[%d].", i), err)
		}
	}
	return t, nil
}

// taken is the result of the reports of one call. A report for an unknown pool, which may have been deleted a moment ago,
// does not reject the others.
type taken struct {
	wire.FeedbackResponse
	missing error
}

func (t *taken) add(pool string, err error) error {
	switch {
	case err == nil:
		t.Accepted++
	case !errors.Is(err, ErrNotFound):
		return err
	default:
		t.missing = err
		if len(t.NotFound) < maxMissing && !slices.Contains(t.NotFound, pool) {
			t.NotFound = append(t.NotFound, pool)
		}
	}
	return nil
}

func (t *taken) answer(w http.ResponseWriter) error {
	if t.Accepted == 0 && t.missing != nil {
		return t.missing
	}
	writeJSON(w, http.StatusOK, t.FeedbackResponse)
	return nil
}

// stream reads one report per line until the body ends or a line is invalid.
func (f feedback) stream(w http.ResponseWriter, r *http.Request) error {
	caller, ctl := callerOf(w), http.NewResponseController(w)
	interrupt := func() { _ = ctl.SetReadDeadline(time.Unix(1, 0)) } // also keeps net/http from waiting for the rest of the body
	if !f.places.TakeAs(caller, 1) {
		interrupt()
		return fmt.Errorf("%w: too many feedback streams are open already: send the reports in batches", ErrUnavailable)
	}
	defer f.places.Give(caller.TenantName(), 1)
	lines := bufio.NewScanner(r.Body)
	lines.Buffer(make([]byte, 0, 4096), maxFeedbackLine)
	ctx, cancel := context.WithCancel(r.Context())
	var watching sync.WaitGroup
	watching.Go(func() {
		select {
		case <-f.stopping:
			interrupt() // the node shuts down; the lines so far count
		case <-ctx.Done():
		}
	})
	defer func() {
		cancel()
		watching.Wait() // net/http reuses w afterwards
	}()
	defer Watch(f.now, caller, nil, func(error) { interrupt() })()
	var t taken
	number := 0
	for {
		if err := ctl.SetReadDeadline(time.Now().Add(feedbackIdle)); err != nil && !errors.Is(err, http.ErrNotSupported) {
			return err
		}
		select {
		case <-f.stopping:
			return t.answer(w)
		default:
		}
		more := Recheck(caller, f.now()) == nil && lines.Scan() // the new deadline may have replaced that of Watch
		if err := Recheck(caller, f.now()); err != nil {
			interrupt()
			return err
		}
		if !more {
			break
		}
		number++
		line := bytes.TrimSpace(lines.Bytes())
		if len(line) == 0 {
			continue
		}
		if err := f.line(ctx, tenantOf(w), fmt.Sprintf("line[%d].", number), line, &t); err != nil {
			return err
		}
	}
	if errors.Is(lines.Err(), bufio.ErrTooLong) {
		return &FieldError{
			Field: fmt.Sprintf("line[%d]", number+1), Reason: fmt.Sprintf("is larger than %d bytes", maxFeedbackLine), Kind: ErrTooLarge,
		}
	}
	// The connection was closed or idle for too long: the lines so far count.
	return t.answer(w)
}

func (f feedback) line(ctx context.Context, tenant, at string, line []byte, t *taken) error {
	var report wire.FeedbackReport
	if err := decodeJSON(line, &report); err != nil {
		return inReport(at, err)
	}
	outcome, err := reported(at, &report)
	if err != nil {
		return err
	}
	return inReport(at, t.add(outcome.Pool, f.Pools.Feedback(ctx, tenant, outcome)))
}

// inReport adds the path of the report to an error that names a field.
func inReport(at string, err error) error {
	var field *FieldError
	if errors.As(err, &field) {
		return &FieldError{Field: at + field.Field, Reason: field.Reason, Kind: field.Kind}
	}
	return err
}

// reported validates a report and converts its latency to a sum.
func reported(at string, r *wire.FeedbackReport) (Reported, error) {
	out := Reported{
		Pool: r.Pool, Agent: r.Agent, Requests: float64(r.Requests), Errors: float64(r.Errors),
		RateLimited: float64(rateLimited(r)), LatencySum: r.LatencyMSSum / 1000, Seconds: r.WindowSeconds,
	}
	switch {
	case (r.Pool == "") == (r.Agent == ""):
		return out, Invalid(at+"pool", "or agent must name the downstream, and not both")
	case r.Requests < 0 || r.Requests > maxIncrement:
		return out, Invalid(at+"requests", "must be between 0 and %d", int64(maxIncrement))
	case r.Errors < 0 || r.Errors > r.Requests:
		return out, Invalid(at+"errors", "must be between 0 and requests")
	case out.RateLimited < 0 || out.RateLimited > out.Errors:
		return out, Invalid(at+"rate_limited", "must be between 0 and errors")
	case !(r.LatencyMSSum >= 0 && r.LatencyMSSum <= maxLatencySum):
		return out, Invalid(at+"latency_ms_sum", "must be between 0 and %g", float64(maxLatencySum))
	case r.LatencyMSSum > 0 && r.Latency != nil:
		return out, Invalid(at+"latency_histogram", "and latency_ms_sum are both given")
	case !(r.WindowSeconds >= 0 && r.WindowSeconds <= maxWindow):
		return out, Invalid(at+"window_seconds", "must be between 0 and %d", maxWindow)
	}
	if err := checkPrefix(at+"pool", r.Pool, MaxNameBytes); err != nil {
		return out, err
	}
	if err := checkPrefix(at+"agent", r.Agent, MaxNameBytes); err != nil {
		return out, err
	}
	if r.Latency == nil {
		return out, nil
	}
	mean, err := meanLatency(at+"latency_histogram", r.Latency)
	out.LatencySum = mean * out.Requests
	return out, err
}

// rateLimited returns the errors with status 429. Reports about model calls have no latency, and their
// errors mostly come from a quota. Programs written for 0.7.0 cannot say so, and rely on its estimate.
func rateLimited(r *wire.FeedbackReport) int64 {
	switch {
	case r.RateLimited != nil:
		return *r.RateLimited
	case r.LatencyMSSum == 0 && r.Latency == nil:
		return r.Errors
	}
	return 0
}

const (
	maxLatencySum = 1e15
	maxWindow     = 3600
)

// meanLatency is the mean of a histogram in seconds. Each request counts with the middle of its bucket.
func meanLatency(field string, h *wire.LatencyHistogram) (float64, error) {
	switch {
	case len(h.BoundsMS) == 0 || len(h.BoundsMS) > maxBounds:
		return 0, Invalid(field+".bounds_ms", "must have 1 to %d elements", maxBounds)
	case len(h.Counts) != len(h.BoundsMS)+1:
		return 0, Invalid(field+".counts", "must have one element more than bounds_ms")
	}
	before := 0.0
	sum := 0.0
	n := 0.0
	for i, c := range h.Counts {
		if c < 0 || c > maxIncrement {
			return 0, Invalid(field+".counts", "must be between 0 and %d each", int64(maxIncrement))
		}
		bound := before * 2 // the last bucket has no upper bound
		if i < len(h.BoundsMS) {
			if bound = h.BoundsMS[i]; !(bound > before && bound <= maxLatencySum) {
				return 0, Invalid(field+".bounds_ms", "must be positive and ascending")
			}
		}
		sum += float64(c) * (before + bound) / 2
		n += float64(c)
		before = bound
	}
	if n == 0 {
		return 0, nil
	}
	return sum / n / 1000, nil
}
