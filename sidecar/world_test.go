package sidecar_test

import (
	"bufio"
	"context"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"io"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cli/standalone"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/sidecar"
	"github.com/openclaw/clawd/test/process"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreAnyFunction("os/signal.NotifyContext.func1"))
} // of the fuzzer

const (
	completions = "/openai/v1/chat/completions"
	chat        = `{"model":"gpt-4o","messages":[{"role":"user","content":"Hello"}]}`
	// chatPrompt is the estimate of its prompt.
	chatPrompt = 3
	// event has two tokens.
	event      = `data: {"choices":[{"delta":{"content":"12345678"}}]}` + "\n\n"
	anyPort    = "127.0.0.1:0"
	streamOpen = "clawd_sidecar_stream_open 1"
)

func chatWith(members string) string { return "{" + members + "," + chat[1:] }

// chatWithPrompt has a prompt of about so many tokens, which no estimate can shrink.
func chatWithPrompt(tokens int) string {
	return strings.Replace(chatWith(`"max_tokens":20`), "Hello", strings.Repeat("word", tokens), 1)
}

const capacity = 10_000

// used is what the provider reports for every call.
const used = 120

// provider answers like OpenAI and Anthropic.
type provider struct {
	*httptest.Server
	calls  atomic.Int64
	status atomic.Int64
	last   atomic.Pointer[http.Request]
	other  atomic.Pointer[http.HandlerFunc] // answers in its place
}

func newProvider(t *testing.T) *provider {
	t.Helper()
	p := new(provider)
	p.status.Store(http.StatusOK)
	p.Server = httptest.NewServer(http.HandlerFunc(p.answer))
	t.Cleanup(p.Close)
	return p
}

func (p *provider) answer(w http.ResponseWriter, r *http.Request) {
	p.calls.Add(1)
	p.last.Store(r.Clone(context.Background()))
	body, _ := io.ReadAll(r.Body)
	if status := int(p.status.Load()); status != http.StatusOK {
		http.Error(w, `{"error":{"message":"no"}}`, status)
		return
	}
	if other := p.other.Load(); other != nil {
		r.Body = io.NopCloser(strings.NewReader(string(body)))
		(*other)(w, r)
		return
	}
	stream := strings.Contains(string(body), `"stream":true`)
	switch {
	case strings.HasSuffix(r.URL.Path, "/messages") && stream:
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "event: message_start\n"+
			"data: {\"type\":\"message_start\",\"message\":{\"usage\":{\"input_tokens\":100,\"output_tokens\":1}}}\n\n"+
			"event: message_delta\ndata: {\"type\":\"message_delta\",\"usage\":{\"output_tokens\":20}}\n\n"+
			"event: message_stop\ndata: {\"type\":\"message_stop\"}\n\n")
	case stream:
		w.Header().Set("Content-Type", "text/event-stream")
		_, _ = io.WriteString(w, "data: {\"choices\":[{\"delta\":{\"content\":\"Hello\"}}]}\n\n")
		if strings.Contains(string(body), `"include_usage":true`) {
			_, _ = io.WriteString(w, "data: {\"choices\":[],\"usage\":{\"prompt_tokens\":100,\"completion_tokens\":20}}\n\n")
		}
		_, _ = io.WriteString(w, "data: [DONE]\n\n")
	default:
		w.Header().Set("Content-Type", "application/json")
		_, _ = io.WriteString(w, `{"choices":[{"message":{"content":"Hello"}}],"usage":{"prompt_tokens":100,"completion_tokens":20}}`)
	}
}

func (p *provider) answerWith(h http.HandlerFunc) { p.other.Store(&h) }

func sendEvent(w http.ResponseWriter) {
	w.Header().Set("Content-Type", "text/event-stream")
	_, _ = io.WriteString(w, event)
	w.(http.Flusher).Flush()
}

// setup is how a world differs from the usual one.
type setup struct {
	inNode, keys, tls, fixedAgent bool
	builtInDefault                bool // the node has no default policy of its own
	patience                      node.Patience
	maxHeld                       int64
	flushInterval                 time.Duration
	settings                      func(*world, *sidecar.Settings)
	standalone                    func(*world, *standalone.Options)
}

// world is a node, a provider and a sidecar between programs and the provider.
type world struct {
	*provider
	t            *testing.T
	http         *http.Client
	cl           *client.Client
	options      node.Options
	node         *node.Node
	alone        *standalone.Sidecar // nil if the sidecar is in the node
	ca           *pki.Authority
	url, metrics string
}

// inBoth runs a test with each kind of sidecar.
func inBoth(t *testing.T, s setup, test func(*testing.T, *world)) {
	t.Parallel()
	for name, inNode := range map[string]bool{"in a node": true, "standalone": false} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			s := s
			s.inNode = inNode
			w := newWorld(t, s)
			if !inNode {
				w.counted(streamOpen)
			}
			test(t, w)
		})
	}
}

// must is for steps that no test is about.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (w *world) check(err error) {
	w.t.Helper()
	if err != nil {
		w.t.Fatal(err)
	}
}

func newWorld(t *testing.T, s setup) *world {
	t.Helper()
	transport := &http.Transport{ForceAttemptHTTP2: true}
	w := &world{provider: newProvider(t), t: t, http: &http.Client{
		Transport: transport, CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}}
	settings := sidecar.Settings{
		Models: []string{"openai=" + w.URL + "/base"}, Services: []string{"search=" + w.URL}, FixedAgent: s.fixedAgent,
	}
	if s.settings != nil {
		s.settings(w, &settings)
	}
	w.options = node.Options{
		Name: "n1", DataDir: t.TempDir(), PeerAddr: anyPort, GossipAddr: anyPort, DrainTimeout: time.Minute,
		DefaultPolicy: client.Policy{
			Name: "default", Capacity: capacity, RefillRate: ratelimit.Whole(1), IntervalSeconds: ratelimit.Whole(86400),
		},
		OpenMetrics: true, MaxHeldBytes: s.maxHeld, FlushInterval: s.flushInterval,
	}
	if s.builtInDefault {
		w.options.DefaultPolicy = client.Policy{}
	}
	scheme, key := "http://", ""
	if s.tls {
		w.ca = must(pki.NewAuthority("test", time.Now(), time.Hour))
		files := pki.FilesOf(t.TempDir(), "server")
		w.check(files.Create(w.serverCertificate("first")))
		scheme, w.options.TLS = "https://", node.TLSFiles{Cert: files.Cert, Key: files.Key}
		transport.TLSClientConfig = &tls.Config{RootCAs: x509.NewCertPool()}
		transport.TLSClientConfig.RootCAs.AddCert(w.ca.Cert)
	}
	if s.keys {
		key, w.options.AdminKeyFile = must(access.NewSecret(rand.Reader)).Reveal(), filepath.Join(t.TempDir(), "admin.key")
		w.check(os.WriteFile(w.options.AdminKeyFile, []byte(key), 0o600))
	}
	if s.inNode {
		w.options.Gateways.Sidecar, w.options.Patience = node.SidecarGateway{Addr: anyPort, Settings: settings}, s.patience
	}
	w.startNode(scheme, key)
	w.url, w.metrics = scheme+w.node.Gateways().Sidecar.Addr, w.cl.BaseURL()+"/metrics"
	if !s.inNode {
		o := standalone.Options{
			Settings: settings, Client: w.cl, HoldTimeout: time.Minute, Addr: anyPort, AdminAddr: anyPort,
			TLS: w.options.TLS, Patience: s.patience,
		}
		if s.standalone != nil {
			s.standalone(w, &o)
		}
		w.alone = must(standalone.Open(t.Context(), o))
		w.url, w.metrics = scheme+w.alone.Addr(), "http://"+w.alone.AdminAddr()+"/metrics"
	}
	t.Cleanup(func() {
		transport.CloseIdleConnections()
		_ = w.stopSidecar(10 * time.Second) // it takes that long without a node; the tests of shutdown look at the error
		w.check(w.node.Close(context.Background()))
	})
	return w
}

func (w *world) serverCertificate(name string) *pki.Pair {
	return must(w.ca.Issue(pki.Request{Name: name, Purpose: pki.ForServer, Hosts: []string{"127.0.0.1"}, Life: time.Hour}, time.Now()))
}

func (w *world) startNode(scheme, key string) {
	w.options.HTTPAddr = must(process.FreeAddr()) // No other server answers there after a test has stopped the node.
	w.node = must(node.Open(w.t.Context(), w.options))
	<-w.node.Ready()
	w.cl = w.client(scheme+w.node.HTTPAddr(), key)
}

func (w *world) client(url, key string) *client.Client {
	return must(client.New(url, client.Options{APIKey: key, HTTPClient: w.http, Timeout: time.Minute, MaxRetries: -1}))
}

func (w *world) stopSidecar(within time.Duration) error {
	ctx, cancel := context.WithTimeout(context.Background(), within)
	defer cancel()
	return w.stop(ctx)
}

func (w *world) stop(ctx context.Context) error {
	if w.alone != nil {
		return w.alone.Close(ctx)
	}
	return w.node.Close(ctx)
}

// request has the headers that fields lists as names and values.
func (w *world) request(method, path, agent, body string, fields ...string) *http.Request {
	r := must(http.NewRequestWithContext(w.t.Context(), method, w.url+path, strings.NewReader(body)))
	r.Header.Set("X-Clawd-Agent", agent)
	r.Header.Set("Authorization", "Bearer provider-key")
	for i := 0; i < len(fields); i += 2 {
		r.Header.Set(fields[i], fields[i+1])
	}
	r.Host = r.Header.Get("Host")
	return r
}

func (w *world) do(method, path, agent, body string, fields ...string) (*http.Response, string) {
	w.t.Helper()
	resp, err := w.http.Do(w.request(method, path, agent, body, fields...))
	w.check(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	w.check(err)
	return resp, string(text)
}

// call asks for a chat completion, and expects a status.
func (w *world) call(status int, agent, body string, fields ...string) string {
	w.t.Helper()
	resp, text := w.do(http.MethodPost, completions, agent, body, fields...)
	if resp.StatusCode != status {
		w.t.Fatalf("got %d %s, want %d", resp.StatusCode, text, status)
	}
	return text
}

// openStream returns a stream whose first event has arrived. The model ends it with a second one when
// finish is closed.
func (w *world) openStream(members string, finish <-chan struct{}) io.ReadCloser {
	w.t.Helper()
	w.answerWith(func(w http.ResponseWriter, r *http.Request) {
		sendEvent(w)
		select {
		case <-finish:
			sendEvent(w)
		case <-r.Context().Done():
		}
	})
	resp, err := w.http.Do(w.request(http.MethodPost, completions, "a", chatWith(members+`"stream":true`)))
	w.check(err)
	w.t.Cleanup(func() { resp.Body.Close() })
	if line, err := bufio.NewReader(resp.Body).ReadString('\n'); line+"\n" != event {
		w.t.Fatalf("got %d %q, %v", resp.StatusCode, line, err)
	}
	return resp.Body
}

func eventually(ok func() bool) bool {
	poll := time.NewTicker(5 * time.Millisecond)
	defer poll.Stop()
	for deadline := time.Now().Add(time.Minute); !ok(); <-poll.C {
		if time.Now().After(deadline) {
			return false
		}
	}
	return true
}

// charged waits until exactly tokens are charged, and no hold is open.
func (w *world) charged(agent string, tokens int64) {
	w.t.Helper()
	var got int64
	if !eventually(func() bool {
		holds, listErr := w.cl.Holds.List(w.t.Context(), agent, client.ListOptions{})
		a, err := w.cl.Agents.Get(w.t.Context(), agent)
		got = int64(a.Consumed - a.Refunded)
		return err == nil && listErr == nil && got == tokens && len(holds.Holds) == 0
	}) {
		w.t.Fatalf("%s was charged %d tokens, want %d and no open hold", agent, got, tokens)
	}
}

// counted waits until the metrics have these lines.
func (w *world) counted(lines ...string) {
	w.t.Helper()
	for _, line := range lines {
		if !eventually(func() bool {
			resp, err := w.http.Get(w.metrics)
			if err != nil {
				return false
			}
			defer resp.Body.Close()
			page, _ := io.ReadAll(resp.Body)
			return strings.Contains(string(page), "\n"+line+"\n")
		}) {
			w.t.Fatalf("the metrics lack %s", line)
		}
	}
}
