package edgenode

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/edge/tunnel"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/net/pki"
	"github.com/openclaw/clawd/internal/platform/gcpacer"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service/owner"
)

const (
	reportTimeout = 2 * time.Second
	// syncTimeout bounds the time for which a forwarded request waits for a report.
	syncTimeout = 2 * time.Second
	// lookupsAtOnce limits the addresses that one search asks in parallel.
	lookupsAtOnce = 8
)

var (
	errNoHome          = fmt.Errorf("%w: this edge node reaches no full node", api.ErrUnavailable)
	errClusterReplaced = errors.New("--join leads only to full nodes that this edge node has never seen, which may be another cluster " +
		"with other keys: start it again")
)

// Role connects the state machine of an edge node to the network.
type Role struct {
	Options
	// Calls carries the forwarded calls.
	Calls *http.Transport
	// Reports have connections of their own, so that they never wait behind a forwarded body.
	reports   *http.Transport
	kick      chan struct{} // asks for a report before its time
	cutOff    atomic.Bool   // for longer than the grace
	searchErr atomic.Pointer[error]
	forwarded prometheus.Counter
	results   *prometheus.CounterVec

	mu    sync.Mutex
	ended chan struct{} // is closed when the next call ends
}

// New returns the role, and registers its metrics.
func New(o Options) *Role {
	e := &Role{
		Options: o, kick: make(chan struct{}, 1), ended: make(chan struct{}),
		forwarded: o.Registry.Counter("clawd_edge_forwarded_total", "Requests that this edge node has forwarded to a full node."),
		results: o.Registry.Counters("clawd_edge_reports_total", "Reports of this edge node to its home, by result.",
			"result", "ok", "failed"),
	}
	e.reports = &http.Transport{DialContext: e.dial, DisableCompression: true, IdleConnTimeout: time.Minute}
	e.Calls = &http.Transport{
		DialContext: e.dial, DisableCompression: true, IdleConnTimeout: time.Minute, Protocols: new(http.Protocols),
		MaxConnsPerHost: 1, // of those that are being opened; a further one follows when all streams are in use
		HTTP2:           &http.HTTP2Config{SendPingTimeout: reportTimeout, PingTimeout: 2 * reportTimeout},
	}
	e.Calls.Protocols.SetUnencryptedHTTP2(true)
	e.export()
	return e
}

// API forwards the calls that this node does not decide.
func (e *Role) API() api.Edge { return api.Edge{Name: e.Name, Transport: e, Sync: e.sync} }

// addressKey is the key of the edge.Address in the context of a request. The URL has the ID of the node, so that a connection serves
// no other node that gets its address.
type addressKey struct{}

// Addressed returns a copy of a request that goes to a full node.
func Addressed(r *http.Request, to edge.Address) *http.Request {
	r = r.WithContext(context.WithValue(r.Context(), addressKey{}, to))
	url := *r.URL
	url.Scheme, url.Host = "http", to.Node.String()
	r.URL, r.Host = &url, ""
	return r
}

// dialError reports that a request was not sent.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

func (e *Role) dial(ctx context.Context, _, _ string) (c net.Conn, err error) {
	to := ctx.Value(addressKey{}).(edge.Address)
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if e.PeerCerts != nil {
		c, err = e.PeerCerts.Dial(ctx, e.Network, to.Peer, pki.NodeName(to.Node.String()))
	} else {
		c, err = e.Network.Dial(ctx, to.Peer)
	}
	if err == nil {
		c, err = tunnel.Open(ctx, c, to.Peer, to.Node.String(), e.secretFor(to))
	}
	if err != nil {
		return nil, dialError{err}
	}
	return c, nil
}

// secretFor returns the peer secret. Without one, nodes on loopback use the owner secret, which the first full node creates.
func (e *Role) secretFor(to edge.Address) []byte {
	if host, _, _ := net.SplitHostPort(to.Peer); len(e.PeerSecret) > 0 || e.PeerCerts != nil || !network.IsLoopback(host) {
		return e.PeerSecret
	}
	if secrets := owner.Secrets(e.DataDir); len(secrets) > 0 {
		return []byte(secrets[0].Reveal())
	}
	return []byte("no owner secret") // another user of the machine must not pose as a full node without one
}

// RoundTrip implements http.RoundTripper: it sends a request to the home.
func (e *Role) RoundTrip(r *http.Request) (*http.Response, error) {
	home := e.State.Home()
	if home == nil || e.cutOff.Load() {
		if r.Body != nil {
			_ = r.Body.Close() // it was only read from
		}
		return nil, errNoHome
	}
	e.forwarded.Inc()
	resp, err := e.Calls.RoundTrip(Addressed(r, *home))
	if _, unsent := errors.AsType[dialError](err); unsent {
		return nil, errNoHome
	}
	return resp, err
}

// Run sends the reports and greetings.
func (e *Role) Run(ctx context.Context) error {
	var calls sync.WaitGroup
	defer e.reports.CloseIdleConnections()
	defer e.Calls.CloseIdleConnections()
	defer calls.Wait()
	reports, ticks := time.NewTicker(e.FlushInterval), time.NewTicker(edge.TickInterval)
	defer reports.Stop()
	defer ticks.Stop()
	heap := gcpacer.Pacer{Headroom: e.HeapHeadroom}
	for round := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
			e.State.Tick(e.Now())
			e.assess()
			round++
			if round%10 == 0 {
				heap.Adjust()
			}
			continue
		case <-reports.C:
		case <-e.kick:
		}
		for _, c := range e.State.Due(e.Now()) {
			calls.Go(func() { e.call(ctx, c) })
		}
	}
}

func (e *Role) call(ctx context.Context, c *edge.Call) {
	state, result := e.State, "ok"
	if a, err := e.send(ctx, c); err != nil {
		state.Failed(e.Now(), c, err)
		result = "failed"
	} else if again, err := state.Done(e.Now(), c, a); err != nil {
		e.Group.Fail(err)
	} else if again {
		task.Signal(e.kick)
	}
	if !c.Report.Follows {
		return
	}
	e.results.WithLabelValues(result).Inc()
	e.mu.Lock()
	defer e.mu.Unlock()
	close(e.ended)
	e.ended = make(chan struct{})
}

func (e *Role) send(ctx context.Context, c *edge.Call) (*edge.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	c.Report.Counts = e.Telemetry.Decisions()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, edge.ReportPath, bytes.NewReader(c.Report.Append(nil)))
	if err != nil {
		return nil, err
	}
	r.Header.Set(edge.RevisionField, strconv.Itoa(e.Revision))
	resp, err := e.reports.RoundTrip(Addressed(r, c.To))
	if err != nil {
		return nil, err
	}
	defer func() { _ = resp.Body.Close() }()
	body, err := io.ReadAll(io.LimitReader(resp.Body, edge.MaxMessage))
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK {
		return nil, fmt.Errorf("it answered %d %q", resp.StatusCode, bytes.TrimSpace(body[:min(len(body), 200)]))
	}
	a, err := edge.DecodeAnswer(body)
	if err != nil {
		return nil, err
	}
	a.HasOlderMember = resp.Header.Get(edge.UpgradedField) == ""
	return a, nil
}

// Settle returns nil when the home has everything that this node has admitted so far, and this node the answer. Unless it is patient,
// it gives up as soon as the home fails.
func (e *Role) Settle(ctx context.Context, patient bool) error {
	for began := e.Now().Mono; ; {
		e.mu.Lock()
		ended := e.ended
		e.mu.Unlock()
		switch s := e.State.Status(); {
		case s.Settled >= began:
			return nil
		case s.Problem == nil:
			task.Signal(e.kick)
		case !patient:
			return s.Problem
		}
		select {
		case <-ended:
		case <-ctx.Done():
			return cmp.Or(e.State.Status().Problem, ctx.Err())
		}
	}
}

func (e *Role) sync(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	_ = e.Settle(ctx, false) // the next report catches up
}

// LastReport sends what the node has admitted, after the listeners have stopped.
func (e *Role) LastReport(ctx context.Context) error {
	if !e.State.Unreported() || e.Group.Err() != nil {
		return nil
	}
	// The listeners may have used up the time of the drain.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), e.DrainTimeout/2)
	defer cancel()
	if err := e.Settle(ctx, true); err != nil {
		return fmt.Errorf("no full node has confirmed the last consumption of this edge node: %w", err)
	}
	return nil
}
