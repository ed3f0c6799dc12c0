package api

import (
	"context"
	"net/http"
	"strings"

	"github.com/openclaw/clawd/api/wire"
)

// watch is the change stream: GET /v1/kv?watch=1, as server-sent events.
//
//	id: <token>         resumes after this event, by Last-Event-ID
//	event: put          open, put, delete, reset or synced
//	data: {"key":…}     one line of JSON
//
// A comment every Heartbeat keeps an idle stream open; wire.HeaderHeartbeat asks for quicker ones.
// A stream ends when the client disconnects or reads too slowly, or when the node stops. In each
// case the client resumes with the last ID that it received, and misses nothing.
type watch struct {
	watcher KeyValueStore
	streams
}

// staleReporter is a KeyValueStore that can fall behind its cluster.
type staleReporter interface {
	// IsStale reports whether change streams may lack changes that a majority has confirmed.
	IsStale() bool
}

// state returns what a heartbeat says about the node.
func (s *watch) state() string {
	if store, hasPeers := s.watcher.(staleReporter); hasPeers && store.IsStale() {
		return wire.HeartbeatStale
	}
	return wire.HeartbeatCurrent
}

// agreeOnHeartbeats returns the settings of the stream that a request asks for, and announces them.
func (s *watch) agreeOnHeartbeats(w http.ResponseWriter, r *http.Request) streams {
	settings := s.streams
	if r.Header.Get(wire.HeaderHeartbeat) == "" {
		return settings
	}
	state := s.state()
	w.Header().Set(wire.HeaderHeartbeat, state)
	if state == wire.HeartbeatStale && isHead(w) {
		// The client looks for a better node. Its next connection lets a balancer choose again.
		w.Header().Set("Connection", "close")
	}
	settings.every = wire.HeartbeatInterval
	settings.comment = func() string { return " " + s.state() }
	return settings
}

// maxTokenBytes bounds Last-Event-ID.
const maxTokenBytes = 1024

func newWatch(b KeyValueStore, o Options) *watch {
	return &watch{
		watcher: b,
		streams: newStreams("change streams", o.MaxWatchers, o),
	}
}

// orElse serves the stream if the request has ?watch, else the listing, which has the same path.
func (s *watch) orElse(list handler) handler {
	return func(w http.ResponseWriter, r *http.Request) error {
		if !strings.Contains(r.URL.RawQuery, "watch") { // fast check, since most requests are listings
			return list(w, r)
		}
		q, err := query(r, append([]string{"watch", "initial"}, listParams...)...)
		if err != nil {
			return err
		}
		on, err := queryFlag(q, "watch")
		if err != nil {
			return err
		}
		if !on {
			q.Del("watch")
			plain := *r
			u := *r.URL
			u.RawQuery = q.Encode()
			plain.URL = &u
			return list(w, &plain)
		}
		for name := range q {
			if name != "watch" && name != "prefix" && name != "initial" {
				return Invalid(name, "does not go with watch")
			}
		}
		prefix := q.Get("prefix")
		if err := checkPrefix("prefix", prefix, wire.MaxKeyBytes); err != nil {
			return err
		}
		if prefix, err = PermitPrefix(callerOf(w), prefix); err != nil {
			return err
		}
		initial, err := queryFlag(q, "initial")
		if err != nil {
			return err
		}
		return s.serve(w, r, prefix, initial)
	}
}

func (s *watch) serve(w http.ResponseWriter, r *http.Request, prefix string, initial bool) error {
	settings := s.agreeOnHeartbeats(w, r)
	if isHead(w) {
		w.Header().Set("Content-Type", wire.ContentTypeEvents)
		return nil
	}
	token := r.Header.Get("Last-Event-ID")
	if err := checkToken(token); err != nil {
		return err
	}
	leave, err := s.enter(w)
	if err != nil {
		return err
	}
	defer leave()
	ctx, cancel := context.WithCancel(r.Context())
	defer cancel() // releases the subscription
	var sub Subscription
	if initial && token == "" {
		sub, err = s.watcher.WatchContent(ctx, tenantOf(w), prefix)
		sub.Token = "" // a client that resumed from the opening event would miss the reset
	} else {
		sub, err = s.watcher.WatchKeys(ctx, tenantOf(w), prefix, token)
	}
	if err != nil {
		return err
	}
	defer countStream(w)()
	streamChanges(ctx, w, &settings, sub, initial, s.admits(callerOf(w)))
	return nil
}

// streamChanges writes changes until follow ends.
func streamChanges(ctx context.Context, w http.ResponseWriter, s *streams, sub Subscription, initial bool, admitted func() bool) {
	out := newEventWriter(w, s.patience)
	if sub.Sent != nil {
		out.sent = sub.Sent
	}
	out.event(sub.Token, wire.EventOpen, wire.Event{})
	follow(ctx, s, out, sub.Changes, admitted, func(c Change, ok bool) <-chan Change {
		if !ok {
			return nil
		}
		out.change(&c, initial)
		out.drain(sub.Changes, initial)
		return sub.Changes
	})
}

// drain adds further changes that are ready, up to the size of one write, so that a burst needs few writes.
func (e *eventWriter) drain(changes <-chan Change, initial bool) {
	for e.buf.Len() < 64<<10 {
		select {
		case c, ok := <-changes:
			if !ok {
				return // the next receive finds it closed
			}
			e.change(&c, initial)
		default:
			return
		}
	}
}

// change adds an event. Only a client that has asked for the initial content expects the event synced.
func (e *eventWriter) change(c *Change, initial bool) {
	switch {
	case c.Synced:
		if initial {
			e.event(c.Token, wire.EventSynced, wire.Event{})
		}
	case c.Reset:
		e.event(c.Token, wire.EventReset, wire.Event{})
	case c.Deleted:
		e.event(c.Token, wire.EventDelete, wire.Event{Key: c.Record.Key})
	default:
		presentSet(&c.Record)
		ev := wire.Event{
			Key: c.Record.Key, Kind: kindOf(&c.Record), ExpiresAt: instant(c.Record.ExpiresAt), Value: content(&c.Record),
		}
		if !c.Record.Counter {
			ev.ContentType, ev.ETag = typeOf(&c.Record), tagOf(&c.Record)
		}
		e.event(c.Token, wire.EventPut, ev)
	}
}

// checkToken rejects values that cannot be a token, before the backend parses them.
func checkToken(token string) error {
	if token != "" && (len(token) > maxTokenBytes || !printable(token)) {
		return Invalid("Last-Event-ID", "is not an id of this stream")
	}
	return nil
}

// isHead reports whether the request is a HEAD.
func isHead(w http.ResponseWriter) bool {
	for {
		if _, ok := w.(headWriter); ok {
			return true
		}
		inner, ok := w.(interface{ Unwrap() http.ResponseWriter })
		if !ok {
			return false
		}
		w = inner.Unwrap()
	}
}
