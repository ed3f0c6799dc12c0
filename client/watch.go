package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"log/slog"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/wirejson"
)

// Types of an Event.
const (
	EventPut    = wire.EventPut
	EventDelete = wire.EventDelete
	EventReset  = wire.EventReset
	EventSynced = wire.EventSynced
)

// Event is a change of a key.
type Event struct {
	// Type is EventPut, EventDelete or EventReset. After EventReset, the current value of every
	// watched key follows: discard your copies. With WatchOptions.Initial, EventSynced marks the
	// end of the present content.
	Type string `json:"type"`
	// ID identifies the event. To resume after it, pass it as WatchOptions.After.
	ID string `json:"id"`
	wire.Event
}

// WatchOptions select the changes to watch.
type WatchOptions struct {
	Prefix string // watch only keys with this prefix
	// After is the ID of the last received event; the watch starts with the changes since then.
	// If it is empty, the watch starts with the next change.
	After string
	// Initial begins the watch with the present content: EventReset, an EventPut for every key,
	// and EventSynced. With After, EventSynced follows the changes since then.
	Initial bool
	// GiveUp is how long the client tries to restore a broken stream. Default: 1 min.
	GiveUp time.Duration
	// Opened, if set, is called for each connection when the node starts to send changes; id
	// resumes at this point.
	Opened func(id string)
}

// Watch yields changes until ctx ends, which ends the sequence without an error. A broken
// stream continues after the last received event, so that a change may arrive twice but none is
// lost. Several quick changes of one key may be merged into the last. The sequence ends after
// the first error.
//
// The watch leaves a node that hangs. It also leaves a node that is cut off from the majority, if
// the client knows a better one.
func (k *KV) Watch(ctx context.Context, o WatchOptions) iter.Seq2[Event, error] {
	if o.GiveUp <= 0 {
		o.GiveUp = time.Minute
	}
	return func(yield func(Event, error) bool) {
		w := watch{t: k.t, options: o, lastID: o.After}
		for ctx.Err() == nil {
			more, err := w.follow(ctx, yield)
			if !more || ctx.Err() != nil {
				return
			}
			if !w.resume(ctx, err) {
				if ctx.Err() == nil {
					yield(Event{}, err)
				}
				return
			}
		}
	}
}

// watch is the state of one sequence across its connections.
type watch struct {
	t              *transport
	options        WatchOptions
	lastID         string        // ID of the last received event
	retry          time.Duration // pause requested by the node
	synced         bool          // EventSynced was delivered
	connected      bool          // a connection was established before
	disconnectedAt time.Time     // zero while connected
	attempts       int           // since disconnectedAt
	timeouts       int           // attempts in a row without a response
	better         string        // the address of the next connection, if a search has found one
	nextSearch     time.Time
	hasWarned      bool // that no better node is known
}

const (
	// maxSilence is how long a node may be silent. It has as long to open a stream, unless all nodes
	// have failed to do so.
	maxSilence     = 4 * wire.HeartbeatInterval
	longestOpening = time.Minute
)

// request returns the call that opens the next connection.
func (w *watch) request() call {
	c := call{
		method: http.MethodGet,
		path:   "/v1/kv",
		query:  url.Values{"watch": {"1"}},
		header: http.Header{"Accept": {wire.ContentTypeEvents}, wire.HeaderHeartbeat: {"1"}},
		store:  true,
	}
	if w.options.Initial && !w.synced {
		c.query.Set("initial", "1")
	}
	if w.options.Prefix != "" {
		c.query.Set("prefix", w.options.Prefix)
	}
	if w.lastID != "" {
		c.header.Set("Last-Event-ID", w.lastID)
	}
	return c
}

// follow reads one connection to its end. more is false if the consumer has ended the sequence.
func (w *watch) follow(ctx context.Context, yield func(Event, error) bool) (more bool, err error) {
	c := w.request()
	conn, err := w.open(ctx, c)
	if err != nil {
		return true, err
	}
	defer conn.close()
	if kind := conn.response.Header.Get("Content-Type"); kind != "" && !strings.HasPrefix(kind, wire.ContentTypeEvents) {
		return true, &badEventError{errors.New("the response is not an event stream (is this the right address?)")}
	}
	w.connected = true
	began := time.Now()
	defer func() {
		if time.Since(began) >= steadyStream {
			w.disconnectedAt, w.attempts = time.Time{}, 0
		}
	}()
	events := newSSEReader(conn)
	for {
		raw, err := events.next()
		if errors.Is(err, errIdle) {
			w.t.noteOutcome(conn.base, context.DeadlineExceeded)
		}
		if err != nil {
			return true, c.wrap(err)
		}
		if raw.isStale {
			if w.better = w.search(ctx, conn.base); w.better != "" {
				return true, c.wrap(errStale)
			}
			continue
		}
		if raw.retry > 0 {
			w.retry = raw.retry
		}
		e, err := decodeEvent(raw)
		if err != nil {
			return true, &badEventError{err}
		}
		if raw.id != "" {
			w.lastID = raw.id
		}
		if e.Type == wire.EventOpen {
			if w.options.Opened != nil {
				w.options.Opened(raw.id)
			}
			continue
		}
		w.disconnectedAt, w.attempts = time.Time{}, 0
		w.synced = w.synced || e.Type == EventSynced
		if !yield(e, nil) {
			return false, nil
		}
	}
}

// steadyStream is how long a connection without a change must last to count as restored. A
// stream that breaks each time it has opened would otherwise never end with an error.
const steadyStream = 5 * time.Second

// The causes for which the client ends a connection.
var (
	errIdle  = errors.New("the node does not respond")
	errStale = errors.New("the node is cut off from its cluster, or cannot store changes")
)

// connection is the open stream of one node.
type connection struct {
	base     string
	response *http.Response
	silent   *time.Timer // cancels the request
	cancel   context.CancelFunc
}

// Read bounds only the wait for the node, so a slow consumer does not make the node seem silent.
func (c *connection) Read(p []byte) (int, error) {
	c.silent.Reset(maxSilence)
	n, err := c.response.Body.Read(p)
	if !c.silent.Stop() {
		return n, errIdle
	}
	return n, err
}

func (c *connection) close() {
	_ = c.response.Body.Close()
	c.cancel()
}

// open establishes the first connection with the usual retries. For later ones, resume controls
// the retries.
func (w *watch) open(ctx context.Context, c call) (*connection, error) {
	opening, cancel := withTimeout(ctx, longestOpening)
	defer cancel()
	deadline := time.Now().Add(longestOpening)
	attempt := func(_ context.Context, c call) (*connection, error) {
		patience := time.Until(deadline)
		if w.timeouts < len(w.t.addresses.urls) {
			patience = min(patience, maxSilence)
		}
		return w.connect(ctx, c, patience) // the connection outlasts opening
	}
	if !w.connected {
		return retry(opening, w.t, c, attempt)
	}
	c.base = w.better
	w.better = ""
	return tryEachNode(opening, w.t, c, false, attempt)
}

// connect makes one attempt, whose response must begin within patience.
func (w *watch) connect(ctx context.Context, c call, patience time.Duration) (*connection, error) {
	ctx, cancel := context.WithCancel(ctx)
	silent := time.AfterFunc(patience, cancel)
	resp, err := w.t.attempt(ctx, c) //nolint:bodyclose // the connection closes it
	if isInTime := silent.Stop(); err != nil {
		cancel()
		if !isInTime {
			w.timeouts++
			err = c.wrap(errIdle)
		}
		return nil, err
	}
	w.timeouts = 0
	return &connection{base: c.base, response: resp, silent: silent, cancel: cancel}, nil
}

// searchTimeout bounds the question about the state of one node.
const searchTimeout = 2 * time.Second

// search returns an address whose node is not stale, or "". Without such a node, the watch stays:
// the last node of a cluster still reports the writes of its own clients. The stream is not read
// during a search, so searches take at most a third of the time.
func (w *watch) search(ctx context.Context, stale string) string {
	began := time.Now()
	if began.Before(w.nextSearch) {
		return ""
	}
	urls := w.t.addresses.urls
	for _, base := range urls {
		mayBeBalancer := len(urls) == 1
		if (base != stale || mayBeBalancer) && w.isCurrent(ctx, base) {
			w.hasWarned = false
			return base
		}
	}
	w.nextSearch = time.Now().Add(2 * time.Since(began))
	if !w.hasWarned && ctx.Err() == nil {
		slog.WarnContext(ctx, "a watch of clawd may be late, and knows no better node", "error", errStale)
		w.hasWarned = true
	}
	return ""
}

// isCurrent asks a node for its state.
func (w *watch) isCurrent(ctx context.Context, base string) bool {
	ctx, cancel := withTimeout(ctx, searchTimeout)
	defer cancel()
	c := w.request()
	c.base = base
	c.method = http.MethodHead
	c.store = false
	answer, err := w.t.exchange(ctx, c)
	return err == nil && answer.header.Get(wire.HeaderHeartbeat) != wire.HeartbeatStale
}

// resume waits before the next connection. It reports false if the client should not reconnect
// after err.
func (w *watch) resume(ctx context.Context, err error) bool {
	var bad *badEventError
	if !w.connected || errors.As(err, &bad) || errors.Is(err, errEventTooLong) {
		return false
	}
	ended := errors.Is(err, io.EOF) // the node closed the stream normally
	if !ended && !retryable(http.MethodGet, false, err) {
		return false
	}
	now := time.Now()
	if w.disconnectedAt.IsZero() {
		w.disconnectedAt = now
	}
	if now.Sub(w.disconnectedAt) > w.options.GiveUp {
		return false
	}
	pause := max(jitter(w.t.opts.Backoff(w.attempts)), w.retry)
	w.attempts++
	return sleep(ctx, pause)
}

// badEventError is an event that no clawd node sends.
type badEventError struct{ err error }

func (e *badEventError) Error() string { return fmt.Sprintf("cannot decode an event: %v", e.err) }
func (e *badEventError) Unwrap() error { return e.err }

func decodeEvent(raw sseEvent) (Event, error) {
	e := Event{ID: raw.id, Type: cmp.Or(raw.name, EventPut)}
	if len(raw.data) == 0 {
		return e, nil
	}
	return e, wirejson.Unmarshal(raw.data, &e.Event)
}
