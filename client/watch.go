package client

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"iter"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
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
	// Idle is how long a stream can be silent before the client regards it as broken. It must
	// exceed the node's heartbeat interval of 15 s. Default: 1 min.
	Idle time.Duration
	// Opened, if set, is called for each connection when the node starts to send changes; id
	// resumes at this point.
	Opened func(id string)
}

// Watch yields changes until ctx ends, which ends the sequence without an error. A broken
// stream continues after the last received event, so that a change may arrive twice but none is
// lost. Several quick changes of one key may be merged into the last. The sequence ends after
// the first error.
func (k *KV) Watch(ctx context.Context, o WatchOptions) iter.Seq2[Event, error] {
	if o.GiveUp <= 0 {
		o.GiveUp = time.Minute
	}
	if o.Idle <= 0 {
		o.Idle = time.Minute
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
}

// follow reads one connection to its end. more is false if the consumer has ended the sequence.
func (w *watch) follow(ctx context.Context, yield func(Event, error) bool) (more bool, err error) {
	c := call{
		method: http.MethodGet,
		path:   "/v1/kv",
		query:  url.Values{"watch": {"1"}},
		header: withHeader(nil, "Accept", wire.ContentTypeEvents),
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
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	silent := time.AfterFunc(w.options.Idle, func() { cancel(errIdle) }) // also limits the time until the response
	defer silent.Stop()
	resp, err := w.open(ctx, c)
	if err != nil {
		if errors.Is(context.Cause(ctx), errIdle) {
			err = c.wrap(errIdle)
		}
		return true, err
	}
	defer resp.Body.Close()
	if kind := resp.Header.Get("Content-Type"); kind != "" && !strings.HasPrefix(kind, wire.ContentTypeEvents) {
		return true, &badEventError{errors.New("the response is not an event stream (is this the right address?)")}
	}
	w.connected = true
	began := time.Now()
	defer func() {
		if time.Since(began) >= steadyStream {
			w.disconnectedAt, w.attempts = time.Time{}, 0
		}
	}()
	silent.Reset(w.options.Idle)
	events := newSSEReader(activityReader{resp.Body, silent, w.options.Idle})
	for {
		raw, err := events.next()
		if err != nil {
			return true, c.wrap(err)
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

// errIdle ends an attempt without any response from the node.
var errIdle = errors.New("the node does not respond")

// activityReader resets the idle timer with every received byte, including heartbeats.
type activityReader struct {
	from   io.Reader
	silent *time.Timer
	idle   time.Duration
}

func (h activityReader) Read(p []byte) (int, error) {
	n, err := h.from.Read(p)
	if n > 0 {
		h.silent.Reset(h.idle)
	}
	return n, err
}

// open establishes the first connection with the usual retries. For later ones, resume controls
// the retries.
func (w *watch) open(ctx context.Context, c call) (*http.Response, error) {
	if w.connected {
		return tryEachNode(ctx, w.t, c, false, w.t.attempt)
	}
	return w.t.stream(ctx, c)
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
	return e, json.Unmarshal(raw.data, &e.Event)
}
