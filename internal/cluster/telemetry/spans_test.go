package telemetry

import (
	"bytes"
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/testutil"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"

	"github.com/openclaw/clawd/api"
)

// spanCollector answers exports with what it is given, the last of which it repeats.
type spanCollector struct {
	*httptest.Server
	mu       sync.Mutex
	answers  []func(http.ResponseWriter)
	received []string // bodies
	headers  []http.Header
}

func newSpanCollector(t *testing.T, answers ...func(http.ResponseWriter)) *spanCollector {
	c := &spanCollector{answers: answers}
	c.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		c.mu.Lock()
		defer c.mu.Unlock()
		c.received, c.headers = append(c.received, string(body)), append(c.headers, r.Header)
		answer := c.answers[0]
		if len(c.answers) > 1 {
			c.answers = c.answers[1:]
		}
		answer(w)
	}))
	t.Cleanup(c.Close)
	return c
}

func answerWith(status int, body string) func(http.ResponseWriter) {
	return func(w http.ResponseWriter) {
		w.Header().Set("Content-Type", "application/json")
		w.WriteHeader(status)
		_, _ = io.WriteString(w, body)
	}
}

// patience limits how long a test waits for the exporter.
const patience = 2 * time.Minute

type testedExporter struct {
	*SpanExporter
	complaints []error
}

func newTestExporter(t *testing.T, endpoint string) *testedExporter {
	t.Helper()
	soon := otlptracehttp.WithRetry(otlptracehttp.RetryConfig{
		Enabled: true, InitialInterval: time.Millisecond, MaxInterval: 10 * time.Millisecond, MaxElapsedTime: patience,
	})
	to, err := otlptracehttp.New(t.Context(), append(exporterOptions(endpoint), soon)...)
	if err != nil {
		t.Fatal(err)
	}
	r := NewRegistry(prometheus.NewRegistry())
	e := &testedExporter{SpanExporter: newSpanExporter(to, "n1", "v1", r.Counter("sent", "s"), r.Counter("dropped", "d"))}
	e.closeTimeout = patience // on a busy machine, a collector that works may need more than the second that a node waits
	e.onFailure = func(err error) { e.complaints = append(e.complaints, err) }
	return e
}

// expect closes the exporter and compares what it counted.
func (e *testedExporter) expect(t *testing.T, sent, dropped float64, complaints int) {
	t.Helper()
	if err := e.Close(); err != nil {
		t.Error(err)
	}
	if s, d := testutil.ToFloat64(e.sent), testutil.ToFloat64(e.dropped); s != sent || d != dropped || len(e.complaints) != complaints {
		t.Errorf("%v spans sent, %v dropped, complaints %v; want %v, %v and %d", s, d, e.complaints, sent, dropped, complaints)
	}
}

var aSpan = api.Span{
	Trace: [16]byte{0x4b, 1}, ID: [8]byte{0xab}, Parent: [8]byte{0xcd}, Method: http.MethodPost, Route: "/v1/usage", Status: 503, RequestID: "r1",
	Began: time.Unix(1000, 5), Took: time.Second,
}

func TestASpanHasTheIDsThatTheClientKnows(t *testing.T) {
	t.Parallel()
	c := newSpanCollector(t, answerWith(200, "{}"))
	e := newTestExporter(t, c.URL+"/")
	e.Finished(aSpan)
	e.expect(t, 1, 0, 0)
	var got bytes.Buffer
	if err := json.Indent(&got, []byte(c.received[0]), "", ""); err != nil {
		t.Fatal(err)
	}
	for _, want := range []string{
		`"traceId": "4b010000000000000000000000000000"`, `"spanId": "ab00000000000000"`, `"parentSpanId": "cd00000000000000"`, `"name": "POST /v1/usage"`,
		`"kind": 2`, `"startTimeUnixNano": "1000000000005"`, `"endTimeUnixNano": "1001000000005"`, `"stringValue": "r1"`, `"code": 2`, `"stringValue": "n1"`,
	} {
		if !strings.Contains(strings.ToLower(got.String()), strings.ToLower(want)) { // ids are hex in either case
			t.Errorf("no %s in %s", want, got.String())
		}
	}
}

// A collector that is busy for a moment gets the same batch again.
func TestARefusedBatchIsSentAgain(t *testing.T) {
	t.Parallel()
	c := newSpanCollector(t, answerWith(503, ""), answerWith(429, ""), answerWith(200, "{}"))
	e := newTestExporter(t, c.URL)
	e.Finished(aSpan)
	e.expect(t, 1, 0, 0)
	if len(c.received) != 3 || c.received[0] != c.received[2] {
		t.Errorf("received %q", c.received)
	}
}

func TestLostSpansAreCountedAndReportedOnce(t *testing.T) {
	t.Parallel()
	c := newSpanCollector(t, answerWith(200, `{"partialSuccess":{"rejectedSpans":"1","errorMessage":"too old"}}`))
	e := newTestExporter(t, c.URL)
	e.Finished(aSpan)
	e.Finished(aSpan)
	e.expect(t, 1, 1, 1)

	c = newSpanCollector(t, answerWith(400, "no"))
	e = newTestExporter(t, strings.Replace(c.URL, "http://", "http://user:secret@", 1))
	for range 600 { // more than a batch
		e.Finished(aSpan)
	}
	e.expect(t, 0, 600, 1)
	if got := c.headers[0].Get("Authorization"); got != "Basic dXNlcjpzZWNyZXQ=" {
		t.Errorf("authorization %q", got)
	}
	if text := errors.Join(e.complaints...).Error(); strings.Contains(text, "secret") {
		t.Errorf("the log shows the password: %s", text)
	}
}

// A collector that never answers costs spans, and neither memory nor the time of the node's end.
func TestAHangingCollectorCostsSpansOnly(t *testing.T) {
	t.Parallel()
	release := make(chan struct{})
	c := newSpanCollector(t, func(http.ResponseWriter) { <-release })
	e := newTestExporter(t, c.URL)
	e.closeTimeout = closeTimeout
	for range spanQueue + 10 {
		e.Finished(aSpan)
	}
	if n := testutil.ToFloat64(e.dropped); n != 10 {
		t.Errorf("%v dropped, want the 10 that do not fit", n)
	}
	began := time.Now()
	e.expect(t, 0, spanQueue+10, 1)
	if took := time.Since(began); took > patience/4 {
		t.Errorf("took %v to close", took)
	}
	close(release)
}

func TestOpenTelemetryVariables(t *testing.T) {
	c := newSpanCollector(t, answerWith(200, "{}"))
	if exportsSpans("") || !exportsSpans(c.URL) {
		t.Error("spans are exported without an endpoint, or not with one")
	}
	t.Setenv("OTEL_EXPORTER_OTLP_ENDPOINT", c.URL)
	t.Setenv("OTEL_EXPORTER_OTLP_HEADERS", "x-scope=a%20b")
	t.Setenv("OTEL_SERVICE_NAME", "limits")
	t.Setenv("OTEL_RESOURCE_ATTRIBUTES", "deployment.environment=test")
	if !exportsSpans("") {
		t.Error("the endpoint of the environment is ignored")
	}
	for _, endpoint := range []string{"", strings.Replace(c.URL, "http://", "http://user:secret@", 1)} {
		e := newTestExporter(t, endpoint)
		e.Finished(aSpan)
		e.expect(t, 1, 0, 0)
		last := len(c.received) - 1
		if c.headers[last].Get("X-Scope") != "a b" {
			t.Errorf("headers %v", c.headers[last])
		}
		for _, want := range []string{`"limits"`, `"deployment.environment"`, `"n1"`} {
			if !strings.Contains(c.received[last], want) {
				t.Errorf("no %s in %s", want, c.received[last])
			}
		}
	}
	t.Setenv("OTEL_SDK_DISABLED", "true")
	if exportsSpans(c.URL) {
		t.Error("the SDK is disabled, and spans are exported")
	}
}
