package api

import (
	"context"
	"net/http"
	"strconv"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
)

// pulse streams the activity samples of a node: GET /v1/stream/stats, as server-sent events. It starts with the stored samples
// (event history) and continues with one sample per second (event pulse). It ends like a change stream; a client that resumes
// with its last ID gets the samples that it missed, as far as the node still stores them.
type pulse struct {
	of Cluster
	streams
}

// maxPulseStreams bounds the open streams of a node. Consoles use them.
const maxPulseStreams = 64

func newPulse(b Cluster, o Options) *pulse {
	return &pulse{of: b, streams: newStreams("streams of figures", maxPulseStreams, o)}
}

func (p *pulse) routes() []route {
	return []route{{http.MethodGet, "/v1/stream/stats", needs(access.View), forwarded, p.serve}}
}

// serve answers GET /v1/stream/stats.
func (p *pulse) serve(w http.ResponseWriter, r *http.Request) error {
	q, err := query(r, "once")
	if err != nil {
		return err
	}
	once, err := queryFlag(q, "once")
	if err != nil {
		return err
	}
	if isHead(w) {
		w.Header().Set("Content-Type", wire.ContentTypeEvents)
		return nil
	}
	after, err := sampleNumber("Last-Event-ID", r.Header.Get("Last-Event-ID"))
	if err != nil {
		return err
	}
	leave, err := p.enter(w)
	if err != nil {
		return err
	}
	defer leave()
	defer countStream(w)()
	s := pulseStream{pulse: p, view: viewOf(callerOf(w)), seen: after}
	s.run(r.Context(), w, once, p.admits(callerOf(w)))
	return nil
}

// sampleNumber parses the number of the last sample that a client has; "" is 0.
func sampleNumber(field, s string) (uint64, error) {
	if s == "" {
		return 0, nil
	}
	n, err := strconv.ParseUint(s, 10, 64)
	if err != nil {
		return 0, Invalid(field, "is not a number of a sample")
	}
	return n, nil
}

// pulseView selects the part of a sample that a caller may see.
type pulseView struct {
	tenant string
	node   bool // the sums of all tenants
}

func viewOf(c *access.Caller) pulseView {
	return pulseView{tenant: tenantName(c), node: c == nil || c.Role.ClusterWide() || c.Tenant.Name() == DefaultTenant}
}

func (v pulseView) of(s wire.Pulse) wire.Pulse {
	if !v.node {
		s.Limiter, s.Cluster = nil, nil
	}
	var own []wire.PoolPulse
	for i := range s.Pools {
		if s.Pools[i].Tenant == v.tenant {
			own = append(own, s.Pools[i])
		}
	}
	s.Pools = own
	return s
}

// pulseStream is one open stream.
type pulseStream struct {
	*pulse
	view pulseView
	seen uint64 // number of the last sample sent
}

func (s *pulseStream) run(ctx context.Context, w http.ResponseWriter, once bool, admitted func() bool) {
	out := newEventWriter(w, s.streams.patience)
	node, list, next := s.of.Pulses(ctx, s.seen, s.view.node)
	if len(list) == 0 && s.seen > 0 { // an id of the process before this one
		s.seen = 0
		node, list, next = s.of.Pulses(ctx, 0, s.view.node)
	}
	history := wire.PulseHistory{Node: node, Pulses: make([]wire.Pulse, 0, len(list))}
	for i := range list {
		history.Pulses = append(history.Pulses, s.view.of(list[i]))
		s.seen = list[i].Seq
	}
	out.event(strconv.FormatUint(s.seen, 10), wire.EventHistory, history)
	if once {
		out.flush()
		return
	}
	follow(ctx, &s.streams, out, next, admitted, func(struct{}, bool) <-chan struct{} {
		_, list, next := s.of.Pulses(ctx, s.seen, s.view.node)
		for i := range list {
			s.seen = list[i].Seq
			out.event(strconv.FormatUint(s.seen, 10), wire.EventPulse, s.view.of(list[i]))
		}
		return next
	})
}
