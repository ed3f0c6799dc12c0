package decide

import (
	"fmt"
	"unicode/utf8"

	"golang.org/x/text/unicode/norm"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// An edge node admits calls in the same steps as a full node, but only those that it can decide from
// memory. For all others, it returns api.ErrUnavailable, and its listeners forward the call.

var errForFullNode = fmt.Errorf("%w: only a full node can decide this call", api.ErrUnavailable)

// staysAtEdge reports whether an edge node may decide a call. The waiting calls of an agent meet at a
// full node, in one line.
func (s *Decider) staysAtEdge(now crdt.Instant, c *api.Call) bool {
	if c.Hold != nil || c.Once != nil || c.Patience > 0 {
		return false
	}
	return c.StaysAtEdge || !anyRequest(c, func(q *ratelimit.Request) bool { return !s.edgeDecides(now, q) })
}

// DecidesAtEdge reports whether this edge node may decide a request.
func (s *Decider) DecidesAtEdge(q *ratelimit.Request) bool { return s.edgeDecides(s.node.Now(), q) }

func (s *Decider) edgeDecides(now crdt.Instant, q *ratelimit.Request) bool {
	if guard := s.node.Guard; guard.AnyBounded() {
		if t := guard.Bounded(q.Tenant); t != nil && (t.Quota().Agents > 0 || t.Quota().MergeShare > 0) {
			return false // only full nodes count these
		}
	}
	return hasOneSpelling(q.Agent) && s.node.Edge.Decides(now, q)
}

// hasOneSpelling reports whether a name is stored as it is sent. Otherwise that depends on the agents that exist, see Spelling.
func hasOneSpelling(name string) bool {
	for i := range len(name) {
		if name[i] >= utf8.RuneSelf {
			return norm.NFC.IsNormalString(name) && norm.NFD.IsNormalString(name)
		}
	}
	return true
}

// leaveWarnings keeps an edge node from announcing events. Its home finds warnings when it books the consumption, and is told of denials.
func (s *Decider) leaveWarnings(q *ratelimit.Request, d *ratelimit.Decision) {
	firstDenial := false
	for i := range d.Limits {
		l := &d.Limits[i]
		firstDenial = firstDenial || l.FirstDenial
		l.Crossed = false
		l.FirstDenial = false
	}
	if firstDenial && !d.Allowed && s.node.Edge.NoteDenial(q) {
		ask := *q
		ask.Limits = nil
		_, _ = s.replica.Buckets.TakeWarnings(s.node.Now(), &ask) // after an error, the next denial is noted again
	}
}
