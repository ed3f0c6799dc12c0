package sidecar_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/internal/net/holdstream"
)

// link is a proxy between a standalone sidecar and its node.
type link struct {
	node       atomic.Pointer[http.Handler]
	onlyStream atomic.Bool
	cut        atomic.Pointer[context.CancelFunc] // ends the last stream
}

func (l *link) leadTo(w *world) {
	var h http.Handler = w.proxyToNode()
	l.node.Store(&h)
}

func (l *link) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	if r.URL.Path == holdstream.Path {
		ctx, cancel := context.WithCancel(r.Context())
		defer cancel()
		l.cut.Store(&cancel)
		r = r.WithContext(ctx)
	} else if l.onlyStream.Load() {
		panic(http.ErrAbortHandler)
	}
	(*l.node.Load()).ServeHTTP(w, r)
}

func streaming(t *testing.T, s setup) (*world, *link) {
	t.Parallel()
	l := new(link)
	s.standalone = func(w *world, o *standalone.Options) {
		l.leadTo(w)
		server := httptest.NewServer(l)
		t.Cleanup(server.Close)
		o.Client = w.client(server.URL, "")
	}
	w := newWorld(t, s)
	w.counted(streamOpen)
	return w, l
}

// billed checks the requests in the statement of an agent.
func (w *world) billed(agent string, requests uint64) {
	w.t.Helper()
	var got uint64
	for _, item := range must(w.cl.Usage.Statement(w.t.Context(), agent, client.StatementOptions{})).Items {
		got += item.Requests
	}
	if got != requests {
		w.t.Errorf("%s was billed %d requests, want %d", agent, got, requests)
	}
}

func TestTheStreamCarriesHoldsDenialsAndSettlementsInOrder(t *testing.T) {
	w, link := streaming(t, setup{})
	w.call(http.StatusOK, "first", chat) // asks in a request whether the model is in a pool
	link.onlyStream.Store(true)
	const agent = "team a/bot%"
	for range 5 { // each estimate fits only after the settlement of the call before it
		w.call(http.StatusOK, agent, chatWithPrompt(6000))
	}
	if text := w.call(http.StatusPaymentRequired, agent, chatWithPrompt(9900)); !strings.Contains(text, "reached its rate limit") {
		t.Errorf("got %s", text)
	}
	w.status.Store(http.StatusInternalServerError)
	w.call(http.StatusInternalServerError, agent, chat)
	w.counted("clawd_sidecar_settlements_waiting 0", "clawd_sidecar_offline_decisions_total 0")
	w.charged(agent, 5*used)
	w.billed(agent, 5)
}

func TestSettlementsOfABrokenStreamCountOnce(t *testing.T) {
	w, link := streaming(t, setup{flushInterval: 10 * time.Second})
	w.call(http.StatusOK, "a", chat)
	w.charged("a", used) // and the answer waits for the flush
	(*link.cut.Load())()
	w.counted("clawd_sidecar_settlements_waiting 0", "clawd_sidecar_settlements_lost_total 0", streamOpen)
	w.charged("a", used)
	w.billed("a", 1)
}

func TestDecisionsOfTheStreamFillTheLocalBuckets(t *testing.T) {
	w, link := streaming(t, setup{})
	w.call(http.StatusOK, "a", chat)
	link.node.Store(new(http.Handler(http.HandlerFunc(func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) }))))
	(*link.cut.Load())()
	w.counted("clawd_sidecar_stream_open 0")
	w.call(http.StatusOK, "a", chatWith(`"max_tokens":4000`))
	w.call(http.StatusTooManyRequests, "a", chatWith(`"max_tokens":5000`))
	link.leadTo(w)
	w.charged("a", 2*used)
}

func TestAHoldThatTheNodeHasLostIsChargedAsAUsageEvent(t *testing.T) {
	w, link := streaming(t, setup{})
	finish := make(chan struct{})
	answer := w.openStream("", finish)
	w.check(w.node.Close(t.Context()))
	// The clock of the new node is too late for the hold to arrive.
	w.options.DataDir, w.options.Now = t.TempDir(), func() time.Time { return time.Now().Add(time.Minute) }
	w.startNode("http://", "")
	link.leadTo(w)
	close(finish)
	must(io.ReadAll(answer))
	w.charged("a", chatPrompt+4)
	w.counted("clawd_sidecar_settlements_waiting 0", "clawd_sidecar_settlements_lost_total 0")
}

// dial opens a stream of its own to the node.
func (w *world) dial(key string) (*holdstream.Client, error) {
	header := http.Header{}
	if key != "" {
		header.Set("Authorization", "Bearer "+key)
	}
	c, err := holdstream.Dial(w.t.Context(), w.cl.BaseURL(), w.http, header, time.Minute)
	if err == nil {
		w.t.Cleanup(c.Close)
	}
	return c, err
}

// ask makes a call, and returns its status and body.
func (w *world) ask(c *holdstream.Client, operation, name, body string) string {
	w.t.Helper()
	a, err := c.Do(holdstream.Call{Operation: operation, Name: name, Body: []byte(body)}, time.Minute)
	w.check(err)
	return fmt.Sprintf("%d %s", a.Status, a.Body)
}

func (w *world) openHold(c *holdstream.Client) (id string) {
	w.t.Helper()
	answer := w.ask(c, holdstream.Open, "a", `{"tokens":50}`)
	rest, granted := strings.CutPrefix(answer, `201 {"id":"`)
	if !granted {
		w.t.Fatalf("got %s", answer)
	}
	id, _, _ = strings.Cut(rest, `"`)
	return id
}

func TestTheStreamRejectsInvalidCalls(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true})
	c := must(w.dial(""))
	id := w.openHold(c)
	for _, bad := range [][4]string{
		{"open", "a", `{"tokens":0}`, "400 tokens must be"},
		{"open", "a", `{"tokens":1`, "400 body"},
		{"open", "a", "", "400 body is empty"},
		{"open", "..", `{"tokens":1}`, "400 agent"},
		{"open", "a\n", `{"tokens":1}`, "400 agent has a control character"},
		{"close", "a", "{}", "400 operation must be open, open:KEY or end"},
		{"end", id, `{"tokens":1,"final":false}`, "400 final must be true"},
		{"end", id, `{"usage":{}}`, "400 usage.model is empty"},
		{"end", "unknown", `{"tokens":1}`, "404 not found"},
	} {
		status, detail, _ := strings.Cut(bad[3], " ")
		if got := w.ask(c, bad[0], bad[1], bad[2]); !strings.HasPrefix(got, status) || !strings.Contains(got, `"detail":"`+detail) {
			t.Errorf("%q: got %s", bad, got)
		}
	}
	for range 3 { // a repetition changes nothing, and is confirmed although the node has nothing to flush
		if got := w.ask(c, holdstream.End, id, `{"usage":{"model":"m","input_tokens":7}}`); got != "204 " {
			t.Errorf("got %s", got)
		}
	}
	w.charged("a", 7)
	for body, cause := range map[string]string{strings.Repeat(" ", holdstream.MaxCall): "too long", "{}\ngarbage": "invalid line"} {
		c := must(w.dial(""))
		c.Send(holdstream.Call{Body: []byte(body)}, func(holdstream.Answer, error) {})
		<-c.Done()
		if !strings.Contains(c.Err().Error(), cause) {
			t.Errorf("the stream ended with %v, want %q", c.Err(), cause)
		}
	}
}

func TestKeysAndTenantsApplyToEachCallOfTheStream(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true, keys: true, tls: true})
	for key, status := range map[string]string{"": "401", w.tenantKey("read-only", client.Quota{}).Key: "403"} {
		if _, err := w.dial(key); err == nil || !strings.Contains(err.Error(), status) {
			t.Errorf("got %v, want %s", err, status)
		}
	}
	foreign := w.openHold(must(w.dial(w.cl.Options().APIKey)))
	key := w.tenantKey("consumer", client.Quota{})
	c := must(w.dial(key.Key))
	if got := w.ask(c, holdstream.End, foreign, `{"tokens":0}`); !strings.HasPrefix(got, "404") {
		t.Errorf("the hold of another tenant: got %s", got)
	}
	must(w.cl.Tenants.Put(t.Context(), "acme", client.Quota{RequestsPerSecond: 1}))
	if !eventually(func() bool {
		return strings.Contains(w.ask(c, holdstream.End, "x", `{"tokens":0}`), "requests_per_second")
	}) {
		t.Error("the quota does not apply")
	}
	w.check(w.cl.Keys.Revoke(t.Context(), key.ID))
	// The node also closes an idle stream, and may do so before the call.
	a, err := c.Do(holdstream.Call{Operation: holdstream.Open, Name: "a", Body: []byte(`{"tokens":1}`)}, time.Minute)
	if a.Status != http.StatusUnauthorized && !errors.Is(err, holdstream.ErrNoAnswer) {
		t.Errorf("after the revocation: got %d %s, %v", a.Status, a.Body, err)
	}
	<-c.Done()
}

func TestAWebPageCannotOpenTheStream(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true})
	for _, origin := range []string{"https://page.example", "http://127.0.0.1:1"} {
		_, err := holdstream.Dial(t.Context(), w.cl.BaseURL(), w.http, http.Header{"Origin": {origin}}, time.Minute)
		if err == nil || !strings.Contains(err.Error(), "403") {
			t.Errorf("%s: got %v", origin, err)
		}
	}
}

// After a shutdown, a call without an answer has had no effect, so that the sidecar can repeat it on another node.
func TestAStoppingNodeAnswersEachCallThatItStarted(t *testing.T) {
	t.Parallel()
	w := newWorld(t, setup{inNode: true, flushInterval: 10 * time.Second})
	c := must(w.dial(""))
	stored := make(chan int, 1)
	c.Send(holdstream.Call{Operation: holdstream.End, Name: w.openHold(c), Body: []byte(`{"usage":{"model":"m","input_tokens":7}}`)},
		func(a holdstream.Answer, _ error) { stored <- a.Status })
	stopped, granted := make(chan error, 1), 0
	for ; granted < capacity; granted++ {
		if granted == 20 {
			go func() { stopped <- w.node.Close(context.Background()) }()
		}
		_, err := c.Do(holdstream.Call{Operation: holdstream.Open, Name: "b", Body: []byte(`{"tokens":1}`)}, time.Minute)
		if errors.Is(err, holdstream.ErrNoAnswer) {
			break
		}
	}
	w.check(<-stopped)
	if status := <-stored; status != http.StatusNoContent {
		t.Errorf("the settlement got %d", status)
	}
	w.startNode("http://", "")
	if held := must(w.cl.Agents.Get(t.Context(), "b")).Consumed; int(held) != granted {
		t.Errorf("%v holds were opened, and %d answered", held, granted)
	}
}
