package api

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net/http"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// streams counts and configures the open event streams of one kind.
type streams struct {
	of       string // name in errors
	places   *access.Shares
	every    time.Duration // interval of the comments that keep an idle stream open
	comment  func() string // returns the text of such a comment
	patience time.Duration // maximum time for which a write may block
	stopping <-chan struct{}
	now      func() time.Time
}

func newStreams(of string, most int, o Options) streams {
	return streams{
		of: of, places: access.NewShares(int64(most)), every: o.Heartbeat, patience: o.PieceTimeout, stopping: o.Stopping, now: o.date,
		comment: func() string { return "" },
	}
}

// admits returns a function that reports whether the key that opened a stream is still valid.
func (s *streams) admits(c *access.Caller) func() bool {
	return func() bool { return Recheck(c, s.now()) == nil }
}

// enter counts a new stream for the node and for the caller's tenant, or returns an error if a maximum is reached. leave
// counts its end.
func (s *streams) enter(w http.ResponseWriter) (leave func(), err error) {
	c := callerOf(w)
	if !s.places.TakeAs(c, 1) {
		return nil, fmt.Errorf("%w: too many %s are open already, on this node or of this tenant", ErrUnavailable, s.of)
	}
	if c != nil && !c.Tenant.Watch() {
		s.places.Give(c.TenantName(), 1)
		return nil, &QuotaError{Tenant: c.Tenant.Name(), Quota: "watchers"}
	}
	return func() {
		s.places.Give(c.TenantName(), 1)
		if c != nil {
			c.Tenant.Unwatch()
		}
	}, nil
}

// countStream marks the response as a stream in the metrics, until the returned function is called.
func countStream(w http.ResponseWriter) func() {
	rec, ok := w.(*recorder)
	if !ok {
		return func() {}
	}
	rec.watchers.Inc()
	rec.stream = true
	return rec.watchers.Dec
}

// follow sends the collected events, and then those that take adds for each received value. It ends when the client
// disconnects or reads too slowly, its key becomes invalid, the node stops, or take returns nil. In each case the client can
// resume with the last ID that it received. take receives the value and whether the channel was open, and returns the next
// channel.
func follow[T any](ctx context.Context, s *streams, out *eventWriter, news <-chan T, admitted func() bool, take func(T, bool) <-chan T) {
	heartbeat := time.NewTicker(s.every)
	defer heartbeat.Stop()
	recheck := time.NewTicker(recheckInterval)
	defer recheck.Stop()
	for out.flush() {
		select {
		case item, ok := <-news:
			if news = take(item, ok); news == nil {
				return
			}
		case <-heartbeat.C:
			out.buf.WriteString(":" + s.comment() + "\n\n")
		case <-recheck.C:
			if !admitted() {
				return
			}
		case <-ctx.Done():
			return
		case <-s.stopping:
			return
		}
	}
}

// eventWriter collects events and sends them.
type eventWriter struct {
	w        http.ResponseWriter
	ctl      *http.ResponseController
	patience time.Duration
	buf      bytes.Buffer
	sent     func() // called after the client has received everything
}

// newEventWriter starts a stream. patience is the maximum time for which a write may block.
func newEventWriter(w http.ResponseWriter, patience time.Duration) *eventWriter {
	h := w.Header()
	h.Set("Content-Type", wire.ContentTypeEvents)
	h.Set("Cache-Control", "no-store")
	h.Set("X-Accel-Buffering", "no") // otherwise nginx buffers the events
	e := &eventWriter{w: w, ctl: http.NewResponseController(w), patience: patience, sent: func() {}}
	e.buf.WriteString("retry: 1000\n")
	return e
}

func (e *eventWriter) event(token, name string, data any) {
	if token != "" {
		e.buf.WriteString("id: " + token + "\n")
	}
	e.buf.WriteString("event: " + name + "\ndata: ")
	e.buf.Write(appendJSON(e.buf.AvailableBuffer(), data))
	e.buf.WriteString("\n\n")
}

// flush sends the collected events. It returns false if the client does not receive them.
func (e *eventWriter) flush() bool {
	// The recorder of a test has no deadlines.
	if err := e.ctl.SetWriteDeadline(time.Now().Add(e.patience)); err != nil && !errors.Is(err, http.ErrNotSupported) {
		return false
	}
	if _, err := e.w.Write(e.buf.Bytes()); err != nil {
		return false
	}
	if err := e.ctl.Flush(); err != nil {
		return false
	}
	e.buf.Reset()
	if e.buf.Cap() > maxIdleBuffer {
		e.buf = bytes.Buffer{}
	}
	e.sent()
	return true
}

// maxIdleBuffer is the largest buffer that a stream keeps between two events.
const maxIdleBuffer = 128 << 10
