package decide

import (
	"context"
	"fmt"
	"slices"
	"time"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

var errForFullNode = fmt.Errorf("%w: only a full node can decide this call", api.ErrUnavailable)

// Edge is the limiter of an edge node. It returns api.ErrUnavailable for a call that it leaves to a full node.
type Edge struct {
	Node  *edge.Node
	Local func() *Decider // works before the API admits a call

	asked bool // the caller has asked Decides, and could not forward a part of its call
}

var _ api.Limiter = Edge{}

// Decides reports whether the edge node may decide a request.
func (e Edge) Decides(q *ratelimit.Request) bool { return e.decides(e.Local().node.Now(), q) }

// DecidesFromMemory implements api.Sharing. Consume refuses what only a full node can decide.
func (Edge) DecidesFromMemory(*ratelimit.Request) bool { return true }

func (e Edge) decides(now crdt.Instant, q *ratelimit.Request) bool {
	if guard := e.Local().node.Guard; guard.AnyBounded() {
		if t := guard.Bounded(q.Tenant); t != nil && (t.Quota().Agents > 0 || t.Quota().MergeShare > 0) {
			return false // only full nodes count these
		}
	}
	return hasOneSpelling(q.Agent) && e.Node.Decides(now, q)
}

// hasOneSpelling reports whether a name is stored as it is sent. Otherwise that depends on the agents that exist, see Public.
func hasOneSpelling(name string) bool {
	for i := range len(name) {
		if name[i] >= utf8.RuneSelf {
			return norm.NFC.IsNormalString(name) && norm.NFD.IsNormalString(name)
		}
	}
	return true
}

// Consume implements api.Limiter.
func (e Edge) Consume(ctx context.Context, q *ratelimit.Request, once *api.Once) (ratelimit.Decision, error) {
	now := e.Local().node.Now()
	if once != nil || !e.asked && !e.decides(now, q) {
		return ratelimit.Decision{}, errForFullNode
	}
	var out bucket.Outcome
	if err := e.Local().replica.Buckets.Consume(now, q, &out); err != nil {
		e.Local().countError(ctx, q, err)
		return ratelimit.Decision{}, translate.Error(err)
	}
	if out.Again { // the policy has changed this very moment
		return ratelimit.Decision{}, errForFullNode
	}
	e.leaveWarnings(now, q, &out.Decision)
	e.Local().count(q, &out.Decision)
	return out.Decision, nil
}

// ConsumeBatch implements api.Limiter. It decides all requests or none.
func (e Edge) ConsumeBatch(ctx context.Context, qs []ratelimit.Request, atomic bool, once *api.Once, out []ratelimit.Decision) (int, error) {
	now := e.Local().node.Now()
	for i := range qs {
		if once != nil || !e.asked && !e.decides(now, &qs[i]) {
			return -1, errForFullNode
		}
	}
	outs := outcomes.Get().(*[]bucket.Outcome)
	defer func() {
		if cap(*outs) <= keepOutcomes {
			outcomes.Put(outs)
		}
	}()
	*outs = slices.Grow((*outs)[:0], len(qs))[:len(qs)]
	b, err := e.Local().replica.Buckets.ConsumeBatch(now, qs, atomic, nil, *outs)
	if err != nil {
		e.Local().countBatchError(ctx, qs, err)
		return -1, batchError(err)
	}
	if b.Again {
		return -1, errForFullNode
	}
	decisionsOf(*outs, out)
	for i := range out {
		e.leaveWarnings(now, &qs[i], &out[i])
	}
	e.Local().countBatch(qs, out)
	if !atomic {
		return lastGrantable(out), nil
	}
	return b.Binding, nil
}

// NewPipeline returns a pipeline whose calls share nothing.
func (e Edge) NewPipeline() api.Pipeline { return &edgePipeline{edge: e} }

type edgePipeline struct {
	edge Edge
	last ratelimit.Decision
}

func (p *edgePipeline) Consume(ctx context.Context, q *ratelimit.Request) (_ *ratelimit.Decision, err error) {
	p.last, err = p.edge.Consume(ctx, q, nil)
	return &p.last, err
}

func (*edgePipeline) End() {}

// ForDescriptors returns the limiter for descriptors of Envoy, whose server asks Decides before it consumes.
func (e Edge) ForDescriptors() Edge {
	e.asked = true
	return e
}

// AwaitTokens implements api.Waiting. The calls of an agent wait at a full node, in one line.
func (Edge) AwaitTokens(
	context.Context, *ratelimit.Request, time.Duration, func() (ratelimit.Decision, error),
) (ratelimit.Decision, error) {
	return ratelimit.Decision{}, errForFullNode
}

// Peek implements api.Peeker.
func (Edge) Peek(context.Context, *ratelimit.Request) (ratelimit.Decision, error) {
	return ratelimit.Decision{}, errForFullNode
}

// Refund implements api.Agents.
func (Edge) Refund(context.Context, *ratelimit.Request, *api.Once) (wire.RefundResponse, error) {
	return wire.RefundResponse{}, errForFullNode
}

// leaveWarnings keeps an edge node from announcing events. Its home finds warnings when it books the consumption, and is told of denials.
func (e Edge) leaveWarnings(now crdt.Instant, q *ratelimit.Request, d *ratelimit.Decision) {
	firstDenial := false
	for i := range d.Limits {
		l := &d.Limits[i]
		firstDenial = firstDenial || l.FirstDenial
		l.Crossed = false
		l.FirstDenial = false
	}
	if firstDenial && !d.Allowed && e.Node.NoteDenial(q) {
		ask := *q
		ask.Limits = nil
		_, _ = e.Local().replica.Buckets.TakeWarnings(now, &ask) // after an error, the next denial is noted again
	}
}
