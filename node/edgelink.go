package node

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"strconv"
	"sync"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/discovery"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/edge/tunnel"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/gcpacer"
	"github.com/openclaw/clawd/internal/network"
	"github.com/openclaw/clawd/internal/pki"
	"github.com/openclaw/clawd/internal/report"
	"github.com/openclaw/clawd/internal/service"
	"github.com/openclaw/clawd/internal/service/owner"
	"github.com/openclaw/clawd/internal/task"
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

// edgeRole connects the state machine of an edge node to the network.
type edgeRole struct {
	n       *Node
	limiter service.Edge
	// Reports have connections of their own, so that they never wait behind a forwarded body.
	reports, calls *http.Transport
	kick           chan struct{} // asks for a report before its time
	cutOff         atomic.Bool   // for longer than the grace
	searchErr      atomic.Pointer[error]
	forwarded      prometheus.Counter
	results        *prometheus.CounterVec

	mu    sync.Mutex
	ended chan struct{} // is closed when the next call ends
}

func (n *Node) newEdgeRole(limiter service.Edge) *edgeRole {
	e := &edgeRole{
		n: n, limiter: limiter, kick: make(chan struct{}, 1), ended: make(chan struct{}),
		forwarded: n.registry.Counter("clawd_edge_forwarded_total", "Requests that this edge node has forwarded to a full node."),
		results: n.registry.Counters("clawd_edge_reports_total", "Reports of this edge node to its home, by result.",
			"result", "ok", "failed"),
	}
	e.reports = &http.Transport{DialContext: e.dial, DisableCompression: true, IdleConnTimeout: time.Minute}
	e.calls = &http.Transport{
		DialContext: e.dial, DisableCompression: true, IdleConnTimeout: time.Minute, Protocols: new(http.Protocols),
		MaxConnsPerHost: 1, // of those that are being opened; a further one follows when all streams are in use
		HTTP2:           &http.HTTP2Config{SendPingTimeout: reportTimeout, PingTimeout: 2 * reportTimeout},
	}
	e.calls.Protocols.SetUnencryptedHTTP2(true)
	return e
}

func (e *edgeRole) api() api.Edge { return api.Edge{Name: e.n.id.name, Transport: e, Sync: e.sync} }

// addressKey is the key of the edge.Address in the context of a request. The URL has the ID of the node, so that a connection serves
// no other node that gets its address.
type addressKey struct{}

func addressed(r *http.Request, to edge.Address) *http.Request {
	r = r.WithContext(context.WithValue(r.Context(), addressKey{}, to))
	url := *r.URL
	url.Scheme, url.Host = "http", to.Node.String()
	r.URL, r.Host = &url, ""
	return r
}

// dialError reports that a request was not sent.
type dialError struct{ error }

func (e dialError) Unwrap() error { return e.error }

func (e *edgeRole) dial(ctx context.Context, _, _ string) (c net.Conn, err error) {
	to, o := ctx.Value(addressKey{}).(edge.Address), &e.n.options
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if e.n.peerCerts != nil {
		c, err = e.n.peerCerts.Dial(ctx, o.Network, to.Peer, pki.NodeName(to.Node.String()))
	} else {
		c, err = o.Network.Dial(ctx, to.Peer)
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
func (e *edgeRole) secretFor(to edge.Address) []byte {
	o := &e.n.options
	if host, _, _ := net.SplitHostPort(to.Peer); len(o.PeerSecret) > 0 || o.PeerTLS.Used() || !network.IsLoopback(host) {
		return o.PeerSecret
	}
	if secrets := owner.Secrets(absolute(o.DataDir)); len(secrets) > 0 {
		return []byte(secrets[0].Reveal())
	}
	return []byte("no owner secret") // another user of the machine must not pose as a full node without one
}

// RoundTrip implements http.RoundTripper: it sends a request to the home.
func (e *edgeRole) RoundTrip(r *http.Request) (*http.Response, error) {
	home := e.limiter.Node.Home()
	if home == nil || e.cutOff.Load() {
		if r.Body != nil {
			_ = r.Body.Close() // it was only read from
		}
		return nil, errNoHome
	}
	e.forwarded.Inc()
	resp, err := e.calls.RoundTrip(addressed(r, *home))
	if _, unsent := errors.AsType[dialError](err); unsent {
		return nil, errNoHome
	}
	return resp, err
}

// run sends the reports and greetings.
func (e *edgeRole) run(ctx context.Context) error {
	var calls sync.WaitGroup
	defer e.reports.CloseIdleConnections()
	defer e.calls.CloseIdleConnections()
	defer calls.Wait()
	reports, ticks := time.NewTicker(e.n.options.FlushInterval), time.NewTicker(edgeTick)
	defer reports.Stop()
	defer ticks.Stop()
	heap := gcpacer.Pacer{Headroom: e.n.options.HeapHeadroom}
	for round := 0; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticks.C:
			e.limiter.Node.Tick(e.n.now())
			e.assess()
			if round++; round%10 == 0 {
				heap.Adjust()
			}
			continue
		case <-reports.C:
		case <-e.kick:
		}
		for _, c := range e.limiter.Node.Due(e.n.now()) {
			calls.Go(func() { e.call(ctx, c) })
		}
	}
}

func (e *edgeRole) call(ctx context.Context, c *edge.Call) {
	state, result := e.limiter.Node, "ok"
	if a, err := e.send(ctx, c); err != nil {
		state.Failed(e.n.now(), c, err)
		result = "failed"
	} else if again, err := state.Done(e.n.now(), c, a); err != nil {
		e.n.group.Fail(err)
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

func (e *edgeRole) send(ctx context.Context, c *edge.Call) (*edge.Answer, error) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	c.Report.Counts = e.n.telemetry.Decisions()
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, reportPath, bytes.NewReader(c.Report.Append(nil)))
	if err != nil {
		return nil, err
	}
	r.Header.Set(revisionField, strconv.Itoa(membership.Revision))
	resp, err := e.reports.RoundTrip(addressed(r, c.To))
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
	return edge.DecodeAnswer(body)
}

// settle returns nil when the home has everything that this node has admitted so far, and this node the answer. Unless it is patient,
// it gives up as soon as the home fails.
func (e *edgeRole) settle(ctx context.Context, patient bool) error {
	for began := e.n.now().Mono; ; {
		e.mu.Lock()
		ended := e.ended
		e.mu.Unlock()
		switch s := e.limiter.Node.Status(); {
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
			return cmp.Or(e.limiter.Node.Status().Problem, ctx.Err())
		}
	}
}

func (e *edgeRole) sync(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, syncTimeout)
	defer cancel()
	_ = e.settle(ctx, false) // the next report catches up
}

// lastReport sends what the node has admitted, after the listeners have stopped.
func (e *edgeRole) lastReport(ctx context.Context) error {
	if !e.limiter.Node.Unreported() || e.n.group.Err() != nil {
		return nil
	}
	// The listeners may have used up the time of the drain.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), e.n.options.DrainTimeout/2)
	defer cancel()
	if err := e.settle(ctx, true); err != nil {
		return fmt.Errorf("no full node has confirmed the last consumption of this edge node: %w", err)
	}
	return nil
}

// assess updates the health of the node and informs the guard.
func (e *edgeRole) assess() {
	n, s := e.n, e.limiter.Node.Status()
	now, grace := n.now().Mono, n.options.Edge.Grace
	problem := s.Problem
	if err := e.searchErr.Load(); problem != nil && err != nil {
		problem = errors.Join(problem, *err)
	}
	n.guard.Doubt(n.options.StrictAuth && (now-s.Answered > maxEdgeSilence.Nanoseconds() || s.Condition&edge.Minority != 0))
	for _, t := range n.guard.Tenants() {
		t.Share(s.Edges)
	}
	text := func(applies bool, text string) string {
		if applies {
			return text
		}
		return ""
	}
	n.health.Degrade(health.ReasonDefaults,
		text(s.OtherDefaults, "the full nodes have another default policy, so this edge node forwards all calls: set the same one"))
	n.health.Degrade(health.ReasonMembers, cmp.Or(
		text(s.Full, "this edge node has no room for its buckets and forwards all calls: raise hot-agents"),
		text(s.Condition&edge.Crowded != 0, "the home has no room for its notices, so this edge node forwards all calls: raise its hot-agents"),
		text(s.Condition&edge.Minority != 0, "the home of this edge node does not reach a majority of the full nodes")))
	alone := ""
	if problem != nil && now-s.Answered > time.Second.Nanoseconds() {
		alone = "no full node answers: " + report.OneLine(problem)
	}
	if s.Answered == 0 {
		n.health.WaitFor(alone)
	}
	n.health.Degrade(health.ReasonAlone, alone)
	e.cutOff.Store(alone != "" && now-s.Answered > grace.Nanoseconds())
	if s.Heard != 0 {
		n.health.Advance(health.Ready)
	}
}

// search looks for full nodes while no home works. A working home names the others itself.
func (e *edgeRole) search(ctx context.Context) error {
	o := &e.n.options
	sources, err := discovery.Parse(o.Join, discovery.Environment{Now: o.Now})
	if err != nil {
		return err // Validate said it before
	}
	var lines report.LogLimiter
	for wait := o.tuning.joinInterval; ctx.Err() == nil; task.Sleep(ctx, wait-rand.N(wait/4+1)) {
		if e.limiter.Node.Status().Problem == nil {
			wait = o.tuning.joinInterval
			continue
		}
		found, err := e.lookUp(ctx, sources)
		wait = min(2*wait, 5*o.tuning.joinInterval)
		e.searchErr.Store(&err)
		if err != nil {
			lines.Log(e.n.log, slog.LevelInfo, o.Now(), "no full node found yet; still trying", "reason", report.OneLine(err))
		} else if !e.limiter.Node.Learn(e.n.now(), found) && e.cutOff.Load() {
			return errClusterReplaced
		}
		task.Signal(e.kick)
	}
	return nil
}

// lookUp returns the members that the first answering address lists.
func (e *edgeRole) lookUp(ctx context.Context, sources []discovery.Source) (found []edge.Address, err error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	var addrs []string
	for _, source := range sources {
		more, failed := source.Addresses(ctx)
		addrs, err = append(addrs, more...), errors.Join(err, failed)
	}
	rand.Shuffle(len(addrs), func(i, j int) { addrs[i], addrs[j] = addrs[j], addrs[i] })
	o := &e.n.options
	addrs = addrs[:min(len(addrs), lookupsAtOnce)]
	lists, failures := make([][]membership.Member, len(addrs)), make([]error, len(addrs))
	var lookups sync.WaitGroup
	for i, addr := range addrs {
		lookups.Go(func() {
			lists[i], failures[i] = membership.Lookup(ctx, o.Network, o.Cluster, o.GossipKey, addr)
			if len(lists[i]) > 0 {
				cancel()
			}
		})
	}
	lookups.Wait()
	for i, members := range lists {
		for _, m := range members {
			found = append(found, edge.Address{Node: m.Node, Name: m.Name, Peer: m.Peer})
		}
		if len(found) > 0 {
			return found, nil
		}
		err = cmp.Or(err, failures[i])
	}
	return nil, cmp.Or(err, errors.New("--join names no address"))
}
