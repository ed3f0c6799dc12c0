package api

import (
	"log/slog"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// Options configures the handlers. Fields without a default are required.
type Options struct {
	// Public is the backend of the public listener. Required by NewPublic and NewOperations (which uses only its Health).
	Public PublicBackend
	// Peer is the backend of the peer listener. Required by NewPeer.
	Peer PeerBackend

	// Loaded is closed when the backend has its state. Until then, requests that need the state get 503, and the backend is not
	// called for them. Default: the backend has its state from the start.
	Loaded <-chan struct{}

	// Gate authenticates callers. Default: every caller has all rights, as tenant "default".
	Gate Gate
	// OpenMetrics serves /metrics without a key, too. Default false.
	OpenMetrics bool

	// Audit receives an entry for each call by an authenticated caller that changes configuration, access or membership, after
	// the response. Default: none.
	Audit func(wire.AuditEntry)

	// Metrics answers /metrics. Default: no such route.
	Metrics http.Handler
	// TenantMetrics answers /metrics to a scraper of a tenant other than the default one. Default: 403.
	TenantMetrics func(*access.Tenant) http.Handler
	// SeparateMetrics leaves /metrics out of the public handler, for a node that serves NewOperations on a listener of its
	// own. Default false.
	SeparateMetrics bool
	// LegacyHeaders adds X-RateLimit-Limit, -Remaining, -Reset and retry-after-ms to decisions, for clients that know
	// only those. Default false.
	LegacyHeaders bool

	// Heartbeat is how often an idle change stream sends a comment, so that proxies keep it open and a dead client is
	// noticed. Default 15 s.
	Heartbeat time.Duration
	// PieceTimeout is the longest time for which a write of a streamed response may block: an event, a page of rows.
	// Default 30 s.
	PieceTimeout time.Duration
	// MaxWatchers bounds the open change streams of this handler; more get 503. Default 1000.
	MaxWatchers int
	// MaxHeldBytes bounds the memory of large bodies and responses while their clients send or read them. Further requests get
	// 503. A tenant can use half of it. Default 256 MiB.
	MaxHeldBytes int64
	// Stopping, when closed, ends the open change streams, which a server's Shutdown would wait for. Default never.
	Stopping <-chan struct{}

	// Upgraded counts the handlers that have taken over their connections, which a server's Shutdown does not wait for.
	// Stopping ends them. Default: a private one.
	Upgraded *sync.WaitGroup
	// Access receives a line for requests that were refused or failed and for a share of the others. Default: none.
	Access *AccessLog
	// Spans receives the requests whose traceparent has the sampled flag. Default: none.
	Spans Spans
	// SpanID names a request in a trace. Default: at random.
	SpanID func() [8]byte

	// RequestID names a request for the log when its client did not. Default: a random prefix and a count.
	RequestID func() string
	// Logger receives panics and internal errors (error), and one line a request (debug). Default: silent.
	Logger *slog.Logger
	// Registerer receives the request metrics; the route is labelled by its template. One registerer may serve all
	// handlers of a node. Default: a private registry.
	Registerer prometheus.Registerer
	// Now is the clock request durations are taken from. Default time.Now.
	Now func() time.Time
	// ClockCorrection returns what dates, such as expiries, add to the wall clock. Default: nothing.
	ClockCorrection func() time.Duration
	// Sidecar is told to those who create the key of a member. Default: the usual port, with OpenAI and Anthropic.
	Sidecar wire.Sidecar
}

const (
	defaultHeartbeat   = 15 * time.Second
	defaultPiece       = 30 * time.Second
	defaultMaxWatchers = 1000
	defaultMaxHeld     = 256 << 20
)

func (o Options) withDefaults() Options {
	if o.Heartbeat <= 0 {
		o.Heartbeat = defaultHeartbeat
	}
	if o.PieceTimeout <= 0 {
		o.PieceTimeout = defaultPiece
	}
	if o.MaxWatchers <= 0 {
		o.MaxWatchers = defaultMaxWatchers
	}
	if o.MaxHeldBytes <= 0 {
		o.MaxHeldBytes = defaultMaxHeld
	}
	if o.Upgraded == nil {
		o.Upgraded = new(sync.WaitGroup)
	}
	if o.RequestID == nil {
		o.RequestID = countedIDs()
	}
	if o.SpanID == nil {
		o.SpanID = randomSpanID
	}
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	if o.Registerer == nil {
		o.Registerer = prometheus.NewRegistry()
	}
	if o.Now == nil {
		o.Now = time.Now
	}
	return o
}

// date returns the time for expiries and records. It does not suit intervals.
func (o *Options) date() time.Time { return corrected(o.Now(), o.ClockCorrection) }

func corrected(now time.Time, correction func() time.Duration) time.Time {
	if correction == nil {
		return now
	}
	return now.Add(correction())
}
