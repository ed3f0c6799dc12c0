package decide

import (
	"fmt"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/denial"
	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// InlineParts are the parts of the table of episodes for limits that callers send. Callers can name
// any number of limits, so a hash of the name selects the part.
var InlineParts = func() (parts [16]string) {
	for i := range parts {
		parts[i] = fmt.Sprint(ratelimit.SourceInline, "/", i)
	}
	return parts
}()

// expiredPart is the part of the table of episodes for expired reservations.
const expiredPart = "/expired"

// recordEpisode adds a denial to the episodes of its agent, and to the access log. deleted is the
// last deletion of the agent, or 0.
func (s *Decider) recordEpisode(now crdt.Instant, q *ratelimit.Request, d *ratelimit.Decision, deleted crdt.HLC) {
	var counted pendingTraffic
	s.beginSeries(&counted, q, d)
	key := episode.Key{
		Tenant: q.Tenant, Agent: q.Agent, Policy: d.Policy, Limit: d.Policy, Cause: denial.Rows[d.Cause].Name,
		Deleted: deleted, Series: episode.Series{Kind: byte(counted.series.Kind), Name: counted.series.Name, Pool: counted.series.Pool},
	}
	switch {
	case d.Cause == ratelimit.CauseStopped:
		key.Limit = ""
	case d.Pool != "":
		key.Limit = d.Pool
	case d.Binding != nil && d.Binding.IsInline: // The traffic of the call counts under the policy, too.
		key.Policy = s.policyOf(q).Policy.Name
	case d.Binding != nil:
		key.Policy = d.Binding.Policy
	case inlineApplied(q, d) && q.Inline.Name != "":
		key.Policy, key.Limit = InlineParts[xxh3.HashString(q.Inline.Name)%uint64(len(InlineParts))], q.Inline.Name
	}
	s.node.Telemetry.Episodes.Add(&episode.Episode{Key: key, First: now.Wall, Last: now.Wall, Count: 1})
	if s.node.LogsDenials {
		s.node.Logger.Info("denied", "tenant", q.Tenant, "agent", access.Mask(q.Agent), "limit", key.Limit, "cause", key.Cause)
	}
}

// recordExpiry counts a reservation of this node that nobody has settled. It runs under the state lock.
func (s *Decider) recordExpiry(tenant string, v *hold.View) {
	s.node.Telemetry.ExpiredHolds.Inc()
	if v.Cancels {
		return
	}
	s.countEndedHold(tenant, v)
	s.node.Telemetry.Episodes.Add(&episode.Episode{
		Key: episode.Key{
			Tenant: tenant, Agent: v.Agent, Policy: expiredPart, Cause: episode.CauseExpired, Deleted: s.LastDeletion(tenant, v.Agent),
		},
		First: v.Expires, Last: v.Expires, Count: 1, Tokens: v.Charged, Money: int64(v.Money.Charged),
	})
}

// LastDeletion returns the version of the last deletion of an agent, or 0 if it was never deleted.
func (s *Decider) LastDeletion(tenant, agent string) crdt.HLC {
	if epochs := s.replica.Buckets.Epochs; epochs.Any() {
		return epochs.Of(tenant, agent).Deleted
	}
	return 0
}
