package main

import (
	"context"
	"io"
	"net"
	"net/http"
	"path"
	"sync"
	"time"

	"github.com/openclaw/clawd/client"
)

// gateway is the client of clawd: it forwards the requests that clawd admits to the downstream, and reports the
// downstream's state.
type gateway struct {
	cl   *client.Client
	http *http.Client
	down string
	srv  *http.Server
	url  string

	began   time.Time
	mu      sync.Mutex
	seconds []second
	fed     client.FeedbackReport // since the last report
	tally
}

// tally is what a run counts.
type tally struct {
	latency []time.Duration // of admitted requests that the downstream served
	offered int64
	denied  int64
	failed  int64 // the downstream refused, or a connection broke
}

// second is what happened in one second of a run.
type second struct {
	Offered  float64
	Admitted float64
	Forecast float64 // clawd's forecast, 0 without a pool
	Refill   float64
	Latency  float64 // sum
	Done     float64
}

func newGateway(cl *client.Client, hc *http.Client, down string, began time.Time, length int) (*gateway, error) {
	l, err := (&net.ListenConfig{}).Listen(context.Background(), "tcp", "127.0.0.1:0")
	if err != nil {
		return nil, err
	}
	g := &gateway{cl: cl, http: hc, down: down, url: "http://" + l.Addr().String(), began: began, seconds: make([]second, length)}
	g.srv = &http.Server{Handler: http.HandlerFunc(g.serve), ReadHeaderTimeout: time.Minute}
	go func() { _ = g.srv.Serve(l) }() // ends with close
	return g, nil
}

func (g *gateway) close() { _ = g.srv.Close() }

// serve is one request of the agent that the path names.
func (g *gateway) serve(w http.ResponseWriter, r *http.Request) {
	arrived := time.Now()
	at := min(max(int(arrived.Sub(g.began)/time.Second), 0), len(g.seconds)-1)
	g.note(func() { g.offered++; g.seconds[at].Offered++ })
	d, err := g.cl.Agents.Consume(r.Context(), path.Base(r.URL.Path), 1)
	if err != nil {
		g.note(func() { g.failed++ })
		w.WriteHeader(http.StatusBadGateway)
		return
	}
	if !d.Allowed {
		g.note(func() { g.denied++ })
		w.WriteHeader(http.StatusTooManyRequests)
		return
	}
	asked := time.Now()
	served := g.call(r.Context())
	took, inside := time.Since(arrived), time.Since(asked)
	g.note(func() { g.admitted(at, served, took, inside) })
	if !served {
		w.WriteHeader(http.StatusServiceUnavailable)
	}
}

func (g *gateway) note(f func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	f()
}

func (g *gateway) admitted(at int, served bool, took, inside time.Duration) {
	s := &g.seconds[at]
	s.Admitted++
	g.fed.Requests++
	g.fed.LatencyMSSum += inside.Seconds() * 1000
	if !served {
		g.failed++
		g.fed.Errors++
		return
	}
	s.Latency += took.Seconds()
	s.Done++
	g.latency = append(g.latency, took)
}

func (g *gateway) call(ctx context.Context) bool {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, g.down, nil)
	if err != nil {
		return false
	}
	res, err := g.http.Do(req)
	if err != nil {
		return false
	}
	_, _ = io.Copy(io.Discard, res.Body)
	_ = res.Body.Close()
	return res.StatusCode == http.StatusOK
}

// report sends clawd the state of the downstream since the last report, as a sidecar would, and records the state of the
// pool for the plots.
func (g *gateway) report(ctx context.Context, sec int) {
	var report client.FeedbackReport
	g.note(func() { report, g.fed = g.fed, client.FeedbackReport{} })
	report.Pool, report.WindowSeconds = poolName, 1
	if _, err := g.cl.Pools.Feedback(ctx, report); err != nil {
		return // the next one has the next second
	}
	if p, err := g.cl.Pools.Get(ctx, poolName, 0); err == nil {
		g.note(func() { g.seconds[sec].Forecast, g.seconds[sec].Refill = p.Status.Forecast.Mean, p.Status.Part })
	}
}
