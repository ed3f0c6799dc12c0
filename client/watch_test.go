package client

import (
	"context"
	"errors"
	"io"
	"net/http"
	"reflect"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

const twoEvents = "retry: 1000\n\n: hello\n\nid: 1\nevent: put\ndata: {\"key\":\"a\",\"value\":\"x\"}\n\nid: 2\nevent: delete\ndata: {\"key\":\"a\"}\n\n"

// When a stream breaks inside an event, the next connection continues after the last complete
// event.
func TestWatchResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := (&fakeNode{t: t}).
			then(cut(twoEvents + "id: 3\nevent: put\ndata: {\"key\":")).
			then(fails(errRefused)).
			then(reply(503, "")).
			then(reply(200, "id: 3\nevent: put\ndata: {\"key\":\"b\",\"counter\":4}\n\n"))
		start := time.Now()
		var got []Event
		for e, err := range node.client(Options{}).KV.Watch(context.Background(), WatchOptions{Prefix: "p"}) {
			if err != nil {
				t.Fatal(err)
			}
			if got = append(got, e); len(got) == 3 {
				break
			}
		}
		x, four := "x", int64(4)
		want := []Event{
			{Type: EventPut, ID: "1", Event: wire.Event{Key: "a", Value: wire.Value{Text: &x}}},
			{Type: EventDelete, ID: "2", Event: wire.Event{Key: "a"}},
			{Type: EventPut, ID: "3", Event: wire.Event{Key: "b", Value: wire.Value{Counter: &four}}},
		}
		if !reflect.DeepEqual(got, want) {
			t.Errorf("got  %+v\nwant %+v", got, want)
		}
		for i, id := range []string{"", "2", "2", "2"} {
			if r := node.asked[i]; r.header.Get("Last-Event-ID") != id || r.line != "GET /v1/kv?prefix=p&watch=1" {
				t.Errorf("connection %d: %q after %q, want %q", i, r.line, r.header.Get("Last-Event-ID"), id)
			}
		}
		if took := time.Since(start); took < 3*time.Second {
			t.Errorf("three pauses took %v, want 1s each", took)
		}
	})
}

// The watch ends with an error when the node stays unreachable.
func TestWatchGivesUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		away := false
		node := &fakeNode{t: t}
		alive := reply(200, twoEvents)
		client := node.client(Options{})
		client.t.opts.HTTPClient.Transport = roundTrip(func(r *http.Request) (*http.Response, error) {
			if away {
				return nil, errRefused
			}
			away = true
			return alive(r)
		})
		start := time.Now()
		var events, failures int
		for _, err := range client.KV.Watch(context.Background(), WatchOptions{GiveUp: 10 * time.Second}) {
			if err == nil {
				events++
				continue
			}
			failures++
			if !errors.Is(err, ErrUnreachable) {
				t.Errorf("got %v", err)
			}
		}
		if events != 2 || failures != 1 {
			t.Errorf("%d events and %d errors, want 2 and 1", events, failures)
		}
		if took := time.Since(start); took < 10*time.Second || took > 15*time.Second {
			t.Errorf("gave up after %v, want about 10s", took)
		}
	})
}

// The watch also ends when the node accepts connections but does not respond, like a stopped
// process.
func TestWatchGivesUpOnASilentNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hang := func(r *http.Request) (*http.Response, error) {
			<-r.Context().Done()
			return nil, r.Context().Err()
		}
		for name, replies := range map[string][]func(*http.Request) (*http.Response, error){
			"from the beginning": {hang, hang}, "later": {reply(200, twoEvents), hang, hang, hang},
		} {
			node := &fakeNode{t: t, replies: replies}
			start := time.Now()
			var last error
			for _, err := range node.client(Options{}).KV.Watch(context.Background(), WatchOptions{GiveUp: 30 * time.Second}) {
				last = err
			}
			if took := time.Since(start); !errors.Is(last, errIdle) || took > 30*time.Second+longestOpening {
				t.Errorf("%s: %v after %v", name, last, took)
			}
		}
	})
}

type roundTrip func(*http.Request) (*http.Response, error)

func (f roundTrip) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// When a stream breaks before its first change, the watch resumes from its opening event, so
// that no change is lost.
func TestWatchBeginsAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		node := (&fakeNode{t: t}).
			then(cut("id: 0\nevent: open\ndata: {}\n\n")).
			then(reply(200, "id: 0\nevent: open\ndata: {}\n\nid: 1\nevent: reset\ndata: {}\n\n"))
		var opened []string
		o := WatchOptions{Opened: func(id string) { opened = append(opened, id) }}
		for e, err := range node.client(Options{}).KV.Watch(context.Background(), o) {
			if err != nil || e.Type != EventReset || e.ID != "1" {
				t.Errorf("got %+v, %v", e, err)
			}
			break
		}
		if got := node.asked[1].header.Get("Last-Event-ID"); got != "0" || len(opened) != 2 {
			t.Errorf("resumed after %q, opened %v", got, opened)
		}
	})
}

// A stream without heartbeats counts as broken.
func TestWatchSilence(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dead := func(r *http.Request) (*http.Response, error) {
			resp, err := reply(200, "")(r)
			beats, w := io.Pipe()
			context.AfterFunc(r.Context(), func() { w.CloseWithError(r.Context().Err()) })
			go func() {
				for range 3 {
					<-time.After(3 * time.Second) // in virtual time, before the next heartbeat is overdue
					_, _ = io.WriteString(w, ":\n\n")
				}
			}()
			resp.Body = beats
			return resp, err
		}
		node := (&fakeNode{t: t}).then(dead).then(reply(200, twoEvents))
		start := time.Now()
		for _, err := range node.client(Options{}).KV.Watch(context.Background(), WatchOptions{}) {
			if err != nil {
				t.Error(err)
			}
			break
		}
		if took := time.Since(start); took < 13*time.Second || took > 14*time.Second {
			t.Errorf("took %v, want 13s: nine seconds of heartbeats and four of silence", took)
		}
	})
}

// A refused watch is an error and is not repeated.
func TestWatchRefused(t *testing.T) {
	node := (&fakeNode{t: t}).then(reply(400, golden(t, "problem_invalid")))
	var errs []error
	for _, err := range node.client(Options{}).KV.Watch(context.Background(), WatchOptions{After: "nonsense"}) {
		errs = append(errs, err)
	}
	if len(errs) != 1 || !errors.Is(errs[0], ErrInvalid) {
		t.Errorf("got %v", errs)
	}
	if got := node.asked[0].header.Get("Last-Event-ID"); got != "nonsense" {
		t.Errorf("asked after %q", got)
	}
}

// Invalid events end the watch with an error instead of a reconnection.
func TestWatchGarbage(t *testing.T) {
	for name, body := range map[string]string{
		"no JSON":  "id: 1\ndata: {\n\n",
		"too long": "data: " + strings.Repeat("x", maxEventBytes+1) + "\n\n",
	} {
		node := (&fakeNode{t: t}).then(reply(200, body))
		var errs []error
		for _, err := range node.client(Options{}).KV.Watch(context.Background(), WatchOptions{}) {
			errs = append(errs, err)
		}
		if len(errs) != 1 || errs[0] == nil {
			t.Errorf("%s: got %v", name, errs)
		}
	}
}

// The end of the context is no error, even during a pause.
func TestWatchEndsWithContext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(context.Background(), 100*time.Millisecond)
		defer cancel()
		node := (&fakeNode{t: t}).then(reply(200, twoEvents))
		for _, err := range node.client(Options{}).KV.Watch(ctx, WatchOptions{}) {
			if err != nil {
				t.Errorf("got %v", err)
			}
		}
		if len(node.asked) != 1 {
			t.Errorf("%d connections, want 1: the node asked for a pause of 1s", len(node.asked))
		}
	})
}

// Checks all forms that the standard allows.
func TestSSE(t *testing.T) {
	for _, tc := range []struct {
		name, in string
		want     []sseEvent
	}{
		{"nothing", "", nil},
		{"comment", ": ping\n\n", nil},
		{"two lines of data", "data: a\ndata: b\n\n", []sseEvent{{data: []byte("a\nb")}}},
		{"empty data", "data\n\n", []sseEvent{{}}},
		{"no space", "data:a\n\n", []sseEvent{{data: []byte("a")}}},
		{"CRLF", "id: 1\r\ndata: a\r\n\r\n", []sseEvent{{id: "1", data: []byte("a")}}},
		{"unknown field", "foo: 1\ndata: a\n\n", []sseEvent{{data: []byte("a")}}},
		{"unfinished", "data: a\n", nil},
		{"event without data", "event: x\n\ndata: a\n\n", []sseEvent{{data: []byte("a")}}},
		{"retry", "retry: 250\ndata: a\n\n", []sseEvent{{data: []byte("a"), retry: 250 * time.Millisecond}}},
		{"bad retry", "retry: soon\ndata: a\n\n", []sseEvent{{data: []byte("a")}}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			if got := readAllEvents(t, tc.in); !reflect.DeepEqual(got, tc.want) {
				t.Errorf("got %+v, want %+v", got, tc.want)
			}
		})
	}
}

func readAllEvents(t *testing.T, in string) []sseEvent {
	t.Helper()
	r := newSSEReader(strings.NewReader(in))
	var got []sseEvent
	for {
		e, err := r.next()
		if errors.Is(err, io.EOF) || errors.Is(err, errEventTooLong) {
			return got
		}
		if err != nil {
			t.Fatal(err)
		}
		got = append(got, e)
	}
}

// For any stream, reading ends, and the events contain only data of the stream.
func FuzzSSE(f *testing.F) {
	f.Add(twoEvents)
	f.Add("data: a\n\ndata")
	f.Fuzz(func(t *testing.T, in string) {
		total := 0
		for _, e := range readAllEvents(t, in) {
			total += len(e.id) + len(e.name) + len(e.data)
		}
		if total > len(in)*2 { // events without an id repeat the previous one
			t.Errorf("%d bytes out of %d", total, len(in))
		}
	})
}

// A stream that breaks each time it has opened ends the watch with an error.
func TestWatchGivesUpOnAStreamThatAlwaysBreaks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client := (&fakeNode{t: t}).client(Options{})
		client.t.opts.HTTPClient.Transport = roundTrip(cut("id: 0\nevent: open\ndata: {}\n\nid: 1\nevent: put\ndata: {"))
		ctx, cancel := context.WithTimeout(t.Context(), time.Hour)
		defer cancel()
		var last error
		for _, err := range client.KV.Watch(ctx, WatchOptions{}) {
			last = err
		}
		if !errors.Is(last, io.ErrUnexpectedEOF) {
			t.Errorf("the watch ended with %v", last)
		}
	})
}

// Responses to parallel calls arrive in any order, and none takes back what another has added.
func TestASessionJoinsPositions(t *testing.T) {
	var s session
	s.advance(nil, "a.9,old.1")
	sent := s.position()
	s.advance(sent, "a.10,b.z")
	s.advance(sent, "a.9,b.5,c.1")
	if got := s.position().String(); got != "a.10,b.z,c.1" {
		t.Errorf("the position is %s", got)
	}
}

// beating answers with a stream that tells a state every second, or with silence for "".
func beating(state string) func(*http.Request) (*http.Response, error) {
	return func(r *http.Request) (*http.Response, error) {
		resp, err := reply(200, "")(r)
		resp.Header.Set(wire.HeaderHeartbeat, wire.HeartbeatCurrent)
		beats, w := io.Pipe()
		context.AfterFunc(r.Context(), func() { w.CloseWithError(r.Context().Err()) })
		go func() {
			for n := 1; state != "" && sleep(r.Context(), time.Second); n++ {
				_, _ = io.WriteString(w, ": "+state+"\n\n")
				if n%30 == 0 {
					_, _ = io.WriteString(w, twoEvents)
				}
			}
		}()
		resp.Body = beats
		return resp, err
	}
}

func TestAWatchMovesOnlyToABetterNode(t *testing.T) {
	for _, test := range []struct {
		name, first, others string
		consumerTakes       time.Duration
		want                []string // the nodes of its streams
	}{
		{"a silent node", "", "current", 0, []string{"a", "b"}},
		{"a stale node", "stale", "current", 0, []string{"a", "c"}},
		{"no better node", "stale", "stale", 0, []string{"a"}},
		{"a slow consumer", "current", "current", time.Minute, []string{"a"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			var streams []string
			began := time.Now()
			nodes := roundTrip(func(r *http.Request) (*http.Response, error) {
				state := test.others
				if r.URL.Host == "a" {
					state = test.first
				}
				if r.Method == http.MethodHead && r.URL.Host == "c" {
					resp, err := reply(200, "")(r)
					resp.Header.Set(wire.HeaderHeartbeat, state)
					return resp, err
				}
				if r.Method == http.MethodHead || r.URL.Path == "/readyz" {
					<-r.Context().Done()
					return nil, r.Context().Err()
				}
				if took := time.Since(began); took > 10*time.Second {
					t.Errorf("%s: the watch has moved after %v", test.name, took)
				}
				streams = append(streams, r.URL.Host)
				return beating(state)(r)
			})
			c, err := New("a,b,c", Options{HTTPClient: &http.Client{Transport: nodes}})
			if err != nil {
				t.Fatal(err)
			}
			events := 0
			for _, err := range c.KV.Watch(t.Context(), WatchOptions{}) {
				events++
				if err != nil || events == 3 {
					break
				}
				sleep(t.Context(), test.consumerTakes)
			}
			if err := c.Close(t.Context()); err != nil || events != 3 || !reflect.DeepEqual(streams, test.want) {
				t.Errorf("%s: %d events from %v, want 3 from %v; %v", test.name, events, streams, test.want, err)
			}
		})
	}
}
