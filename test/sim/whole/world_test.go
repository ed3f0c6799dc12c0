package whole

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/node"
	"github.com/openclaw/clawd/test/faults"
)

// weakRate is what one TCP connection achieves at 250 ms and 1 % loss, in bytes per second.
const weakRate = 75_000

// world has the regions us, eu and ap.
type world struct {
	*faults.WAN
	t         *testing.T
	configure func(*site) // adapts each new machine; may be nil
}

// newWorld connects the regions with 1 % loss, and with a rate unless that is 0.
func newWorld(t *testing.T, rate int) *world {
	w := &world{WAN: faults.NewWAN(1), t: t}
	w.Connect("us", "eu", faults.Link{RoundTrip: 80 * time.Millisecond, Loss: 0.01, Rate: rate})
	w.Connect("us", "ap", faults.Link{RoundTrip: 160 * time.Millisecond, Loss: 0.01, Rate: rate})
	w.Connect("eu", "ap", faults.Link{RoundTrip: 250 * time.Millisecond, Loss: 0.01, Rate: rate})
	return w
}

// site is a machine with a node and its callers.
type site struct {
	node.Options
	t      *testing.T
	host   *faults.WANHost
	key    string // the API key of its callers, or ""
	http   *http.Client
	cancel context.CancelFunc
	exited chan struct{}
	err    error // of the process, once it has exited
}

// site adds a machine. Its name is a region and a number, such as eu2.
func (w *world) site(name string, join ...*site) *site {
	host := w.Host(name[:2])
	ip := host.IP.String()
	s := &site{t: w.t, host: host, Options: node.Options{
		Name: name, DataDir: w.t.TempDir(), Network: host, SmallStore: true, NoConsole: true,
		HTTPAddr: ip + ":8080", PeerAddr: ip + ":8081", GossipAddr: ip + ":7946",
		Insecure: true, PeerSecret: bytes.Repeat([]byte("test"), 8),
	}}
	for _, other := range join {
		s.Join = append(s.Join, other.GossipAddr)
	}
	if *showLogs {
		s.Logger = slog.New(slog.NewTextHandler(os.Stdout, &slog.HandlerOptions{Level: slog.LevelDebug})).With("at", name)
	}
	s.http = &http.Client{Transport: &http.Transport{
		DialContext:         func(ctx context.Context, _, addr string) (net.Conn, error) { return host.Dial(ctx, addr) },
		MaxIdleConnsPerHost: 64,
	}}
	if w.configure != nil {
		w.configure(s)
	}
	w.t.Cleanup(s.stop)
	return s
}

// cluster starts nodes, and waits until each sees all as ready.
func (w *world) cluster(names ...string) (sites []*site) {
	for _, name := range names {
		sites = append(sites, w.site(name, sites...).start())
	}
	w.meet(sites...)
	return sites
}

func (w *world) meet(sites ...*site) {
	w.t.Helper()
	for _, s := range sites {
		for _, other := range sites {
			within(w.t, 2*time.Minute, s.Name+" sees "+other.Name, func() bool { return s.member(other.Name).State == wire.StateReady })
		}
	}
}

// start returns when the node is ready.
func (s *site) start() *site {
	s.t.Helper()
	s.launch()
	return s.awaitReady()
}

func (s *site) launch() {
	ctx, cancel := context.WithCancel(s.t.Context())
	s.cancel = cancel
	s.exited = make(chan struct{})
	go func() {
		defer close(s.exited)
		s.err = node.Run(ctx, s.Options)
	}()
}

func (s *site) awaitReady() *site {
	s.t.Helper()
	within(s.t, 2*time.Minute, s.Name+" is ready", func() bool {
		if !s.runs() {
			s.t.Fatalf("%s has not started: %v", s.Name, s.err)
		}
		return s.succeeds("GET /readyz", "")
	})
	return s
}

func (s *site) runs() bool {
	select {
	case <-s.exited:
		return false
	default:
		return true
	}
}

// stop is SIGTERM.
func (s *site) stop() {
	s.cancel()
	<-s.exited
	s.http.CloseIdleConnections()
}

// destroy ends a machine without a word to its peers.
func (s *site) destroy() {
	s.host.Unplug()
	s.stop()
}

// call sends a request such as "GET /readyz", with pairs of header names and values. The status is
// 0 if the node does not answer.
func (s *site) call(request, body string, header ...string) (status int, answer string) {
	method, path, _ := strings.Cut(request, " ")
	r, err := http.NewRequestWithContext(s.t.Context(), method, "http://"+s.HTTPAddr+path, strings.NewReader(body))
	if err != nil {
		return 0, err.Error()
	}
	r.Header.Set("Content-Type", "application/json")
	if s.key != "" {
		r.Header.Set("Authorization", "Bearer "+s.key)
	}
	for pair := range slices.Chunk(header, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	resp, err := s.http.Do(r)
	if err != nil {
		return 0, err.Error()
	}
	defer func() { _ = resp.Body.Close() }()
	text, err := io.ReadAll(resp.Body)
	if err != nil {
		return 0, err.Error()
	}
	return resp.StatusCode, string(text)
}

func (s *site) succeeds(request, body string, header ...string) bool {
	status, _ := s.call(request, body, header...)
	return status/100 == 2
}

func (s *site) must(request, body string, header ...string) string {
	s.t.Helper()
	status, answer := s.call(request, body, header...)
	if status/100 != 2 {
		s.t.Fatalf("%s: %s: %d %s", s.Name, request, status, answer)
	}
	return answer
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func decode[T any](s *site, answer string) (value T) {
	s.t.Helper()
	check(s.t, json.Unmarshal([]byte(answer), &value))
	return value
}

func get[T any](s *site, path string) T {
	s.t.Helper()
	return decode[T](s, s.must("GET "+path, ""))
}

func (s *site) member(name string) wire.Member {
	for _, m := range get[wire.Cluster](s, "/v1/cluster").Members {
		if m.Name == name {
			return m
		}
	}
	return wire.Member{}
}

// problem returns what the status says about a reason.
func (s *site) problem(reason string) string {
	for _, check := range get[wire.Health](s, "/readyz?verbose").Checks {
		if check.Name == reason {
			return check.Detail
		}
	}
	return ""
}

// awaitProblem waits until the status gives a reason with all these words.
func (s *site) awaitProblem(reason string, words ...string) {
	s.t.Helper()
	for _, word := range words {
		within(s.t, time.Minute, s.Name+" reports "+word, func() bool { return strings.Contains(s.problem(reason), word) })
	}
}

func (s *site) consume(agent string, tokens int) (allowed bool) {
	return s.succeeds("POST /v1/agents/"+agent+"/consume", fmt.Sprintf(`{"tokens":%d}`, tokens))
}

func (s *site) consumed(agent string) int {
	return int(get[wire.Agent](s, "/v1/agents/"+agent).Consumed)
}
