package telemetry

import (
	"cmp"
	"context"
	"encoding/base64"
	"fmt"
	"log/slog"
	"net/http"
	"net/url"
	"os"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/exporters/otlp/otlptrace/otlptracehttp"
	"go.opentelemetry.io/otel/sdk/resource"
	sdktrace "go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/trace"

	"github.com/openclaw/clawd/api"
)

// Limits of the exporter. A collector that does not respond costs spans, but neither
// memory nor time of a request.
const (
	spanQueue    = 4096
	spanInterval = 2 * time.Second
	closeTimeout = time.Second // to export the remaining spans when the node stops
)

// SpanExporter counts spans and exports them with the OpenTelemetry SDK, which
// retries and reads the OTEL_… variables.
type SpanExporter struct {
	provider  *sdktrace.TracerProvider
	tracer    trace.Tracer
	to        sdktrace.SpanExporter
	onFailure func(error) // called with the first of consecutive failures
	failing   bool
	queued    atomic.Int64

	stopped context.Context // cancels the export in progress
	stop    context.CancelFunc

	sent, dropped prometheus.Counter

	closeTimeout time.Duration
}

var (
	_ api.Spans             = (*SpanExporter)(nil)
	_ sdktrace.SpanExporter = (*SpanExporter)(nil)
)

// NewSpanExporter returns nil if no collector of traces is configured, neither by
// endpoint nor by the OTEL_… variables. The caller must close the exporter.
func NewSpanExporter(endpoint, node, version string, r *Registry, log *slog.Logger) *SpanExporter {
	if !exportsSpans(endpoint) {
		return nil
	}
	to, err := otlptracehttp.New(context.Background(), exporterOptions(endpoint)...)
	if err != nil {
		log.Error("traces are not exported", "error", err)
		return nil
	}
	e := newSpanExporter(to, node, version,
		r.Counter("clawd_trace_spans_total", "Exported spans."),
		r.Counter("clawd_trace_spans_dropped_total", "Spans dropped because the queue was full or the collector rejected them."))
	e.onFailure = func(err error) { log.Warn("the trace collector rejects spans", "error", err) }
	return e
}

// exportsSpans reports whether traces are exported: to the endpoint of the flag, or to that of the OTEL_… variables.
func exportsSpans(endpoint string) bool {
	if strings.EqualFold(os.Getenv("OTEL_SDK_DISABLED"), "true") || os.Getenv("OTEL_TRACES_EXPORTER") == "none" {
		return false
	}
	return cmp.Or(endpoint, os.Getenv("OTEL_EXPORTER_OTLP_TRACES_ENDPOINT"), os.Getenv("OTEL_EXPORTER_OTLP_ENDPOINT")) != ""
}

// exporterOptions are what the flag says, and the JSON form unless a variable names another. The exporter reads the other
// variables itself.
func exporterOptions(endpoint string) (list []otlptracehttp.Option) {
	if os.Getenv("OTEL_EXPORTER_OTLP_TRACES_PROTOCOL")+os.Getenv("OTEL_EXPORTER_OTLP_PROTOCOL") == "" {
		list = append(list, otlptracehttp.WithEncoding(otlptracehttp.EncodingJSON))
	}
	u, err := url.Parse(strings.TrimSuffix(endpoint, "/") + "/v1/traces")
	if endpoint == "" || err != nil { // Options.validate has checked it
		return list
	}
	if u.User != nil {
		// The exporter leaves them out of the URL, and so out of its errors.
		password, _ := u.User.Password()
		headers := variableHeaders()
		headers["Authorization"] = "Basic " + base64.StdEncoding.EncodeToString([]byte(u.User.Username()+":"+password))
		list = append(list, otlptracehttp.WithHeaders(headers))
	}
	return append(list, otlptracehttp.WithEndpointURL(u.String()))
}

// variableHeaders are those of OTEL_EXPORTER_OTLP_HEADERS, which an option with headers replaces.
func variableHeaders() map[string]string {
	headers := make(map[string]string)
	for pair := range strings.SplitSeq(cmp.Or(os.Getenv("OTEL_EXPORTER_OTLP_TRACES_HEADERS"), os.Getenv("OTEL_EXPORTER_OTLP_HEADERS")), ",") {
		name, value, found := strings.Cut(pair, "=")
		if value, err := url.PathUnescape(strings.TrimSpace(value)); found && err == nil {
			headers[http.CanonicalHeaderKey(strings.TrimSpace(name))] = value
		}
	}
	return headers
}

func newSpanExporter(to sdktrace.SpanExporter, node, version string, sent, dropped prometheus.Counter) *SpanExporter {
	e := &SpanExporter{to: to, onFailure: func(error) {}, sent: sent, dropped: dropped, closeTimeout: closeTimeout}
	e.stopped, e.stop = context.WithCancel(context.Background())
	about, _ := resource.New(context.Background(), // an error is about a malformed variable; the rest counts
		resource.WithTelemetrySDK(),
		resource.WithAttributes(attribute.String("service.name", "clawd"), attribute.String("service.instance.id", node),
			attribute.String("service.version", version)),
		resource.WithFromEnv())
	batches := []sdktrace.BatchSpanProcessorOption{sdktrace.WithMaxQueueSize(spanQueue)}
	if os.Getenv("OTEL_BSP_SCHEDULE_DELAY") == "" {
		batches = append(batches, sdktrace.WithBatchTimeout(spanInterval))
	}
	e.provider = sdktrace.NewTracerProvider(sdktrace.WithResource(about), sdktrace.WithIDGenerator(givenIDs{}),
		sdktrace.WithBatcher(e, batches...))
	e.tracer = e.provider.Tracer("clawd", trace.WithInstrumentationVersion(version))
	return e
}

// Finished implements api.Spans. The SDK does not count the spans that exceed its queue.
func (e *SpanExporter) Finished(s api.Span) {
	if e.queued.Add(1) > spanQueue {
		e.queued.Add(-1)
		e.dropped.Inc()
		return
	}
	parent := trace.NewSpanContext(trace.SpanContextConfig{TraceID: s.Trace, SpanID: s.Parent, TraceFlags: trace.FlagsSampled, Remote: true})
	ctx := trace.ContextWithSpanContext(context.WithValue(context.Background(), givenIDs{}, trace.SpanID(s.ID)), parent)
	attributes := []attribute.KeyValue{
		attribute.String("http.request.method", s.Method), attribute.String("http.route", s.Route),
		attribute.Int("http.response.status_code", s.Status),
	}
	if s.RequestID != "" {
		attributes = append(attributes, attribute.String("clawd.request_id", s.RequestID))
	}
	_, span := e.tracer.Start(ctx, s.Method+" "+s.Route,
		trace.WithTimestamp(s.Began), trace.WithSpanKind(trace.SpanKindServer), trace.WithAttributes(attributes...))
	if !span.SpanContext().IsSampled() { // OTEL_TRACES_SAMPLER
		e.queued.Add(-1)
		return
	}
	if s.Status >= http.StatusInternalServerError {
		span.SetStatus(codes.Error, "")
	}
	span.End(trace.WithTimestamp(s.Began.Add(s.Took)))
}

// givenIDs gives a span the id that the client received in Traceresponse.
type givenIDs struct{}

// NewSpanID implements sdktrace.IDGenerator.
func (givenIDs) NewSpanID(ctx context.Context, _ trace.TraceID) trace.SpanID {
	id, _ := ctx.Value(givenIDs{}).(trace.SpanID)
	return id
}

// NewIDs implements sdktrace.IDGenerator, for spans without a parent, of which there are none.
func (g givenIDs) NewIDs(ctx context.Context) (trace.TraceID, trace.SpanID) {
	id := g.NewSpanID(ctx, trace.TraceID{})
	return trace.TraceID{15: 1}, id
}

// ExportSpans implements sdktrace.SpanExporter for the SDK's queue, which calls it for one batch after the other.
func (e *SpanExporter) ExportSpans(ctx context.Context, batch []sdktrace.ReadOnlySpan) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(e.stopped, cancel)()
	err := e.to.ExportSpans(ctx, batch)
	e.queued.Add(-int64(len(batch)))
	lost := lostSpans(err, len(batch))
	e.sent.Add(float64(len(batch) - lost))
	e.dropped.Add(float64(lost))
	if err != nil && !e.failing {
		e.onFailure(err)
	}
	e.failing = err != nil
	return nil // the SDK would write it to stderr
}

// partialSuccess is how the SDK words that a collector has refused some spans of a batch. It does not export the type.
var partialSuccess = regexp.MustCompile(`OTLP partial success: .*\((\d+) spans rejected\)$`)

// lostSpans is how many spans of a batch an error is about.
func lostSpans(err error, batch int) int {
	if err == nil {
		return 0
	}
	if found := partialSuccess.FindStringSubmatch(err.Error()); found != nil {
		if n, err := strconv.Atoi(found[1]); err == nil {
			return min(n, batch)
		}
	}
	return batch
}

// Shutdown implements sdktrace.SpanExporter.
func (e *SpanExporter) Shutdown(ctx context.Context) error { return e.to.Shutdown(ctx) }

// Close exports the remaining spans, within closeTimeout.
func (e *SpanExporter) Close() error {
	timer := time.AfterFunc(e.closeTimeout, e.stop)
	defer e.stop()
	defer timer.Stop()
	if err := e.provider.Shutdown(context.Background()); err != nil {
		return fmt.Errorf("stop the export of traces: %w", err)
	}
	return nil
}
