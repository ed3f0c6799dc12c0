package decide

import (
	"cmp"
	"errors"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// group is calls that share one reading of the clock, and one update of the metrics.
type group struct {
	now crdt.Instant

	allowed, denied, inlineApplied int
	allowedTokens, deniedTokens    float64 // µtok
	traffic                        pendingTraffic
}

// end adds the calls of a group to the metrics and the history.
func (g *group) end(t *telemetry.Recorder) {
	g.traffic.flush(g.now, t.Traffic)
	if g.allowed > 0 {
		t.Allowed.Add(float64(g.allowed))
		t.AllowedTokens.Add(g.allowedTokens / ratelimit.Token)
	}
	if g.denied > 0 {
		t.Denied.Add(float64(g.denied))
		t.DeniedTokens.Add(g.deniedTokens / ratelimit.Token)
	}
	if g.inlineApplied > 0 {
		t.InlineApplied.Add(float64(g.inlineApplied))
	}
}

// record counts a call once, with the answer that its caller gets. Attempts must not count: a call
// that waits for a second and passes would otherwise add several denials, and six agents with such
// calls would raise the alert about a lockout.
func (s *Decider) record(c *api.Call, err error, g *group) {
	switch {
	case c.IsTentative && (err != nil || !c.Answer.Allowed) && causeOfMaximum(err) == ratelimit.NoCause:
	case c.Purpose == api.UsesUp && (err != nil || !c.Answer.Allowed):
	case err != nil && c.Blocking != api.MayBlock: // The caller repeats the call.
	case err != nil:
		q := requestOf(c)
		if inBatch, ok := errors.AsType[*bucket.BatchError](err); ok && q == nil {
			q = &c.Batch[inBatch.Index]
		}
		s.recordRefusal(g, q, err)
	case c.Answer.Wait > 0: // The call comes back to wait, and counts then.
	case c.Answer.Allowed && (c.TurnCounts || c.Purpose == api.UsesUp): // The call counts with its turn, or has counted.
		s.recordLimits(requestOf(c), &c.Answer.Decision)
	case c.Answer.Allowed && c.Purpose == api.Asks:
		s.recordQuestion(g, *c.Request, &c.Answer.Decision)
	case c.Batch == nil:
		s.countTraffic(g, requestOf(c), &c.Answer.Decision, c.Hold != nil)
		s.recordDecision(g, requestOf(c), &c.Answer.Decision, c.Answer.Detail)
	default:
		for i := range c.Batch {
			s.countTraffic(g, &c.Batch[i], &c.Decisions[i], false)
			s.recordDecision(g, &c.Batch[i], &c.Decisions[i], "")
		}
	}
}

// recordQuestion counts an allowed call that has taken nothing. Charge counts its tokens.
func (s *Decider) recordQuestion(g *group, q ratelimit.Request, d *ratelimit.Decision) {
	q.Tokens = 0
	s.countTraffic(g, &q, d, false)
	s.recordDecision(g, &q, d, "")
}

// recordDecision counts the decision about one request. detail is the message of a denial, if any.
func (s *Decider) recordDecision(g *group, q *ratelimit.Request, d *ratelimit.Decision, detail string) {
	switch {
	case q.Inline.Capacity == 0, q.Inline.IsLeftToPool():
	case inlineApplied(q, d), s.replica.Buckets.AppliesBeside(q):
		g.inlineApplied++
	default:
		s.node.Telemetry.InlineIgnored.Inc()
		s.node.Telemetry.Denials.AddIgnoredLimit(telemetry.Agent{Tenant: q.Tenant, Name: q.Agent}, &q.Inline)
	}
	if len(d.Limits) > 0 {
		s.recordLimits(q, d)
	}
	if d.Allowed {
		s.node.Telemetry.Lockout.Count(q.Tenant, q.Agent, true)
		g.allowed++
		g.allowedTokens += float64(q.Tokens)
		return
	}
	g.denied++
	g.deniedTokens += float64(q.Tokens)
	if d.Cause != ratelimit.NoCause { // else another request of an atomic batch was denied
		s.recordDenial(g.now, q, d, detail)
	}
}

// recordRefusal counts the error of a request as a denial, if a maximum, a list of models, or a
// limit that is smaller than the call has caused it. q is nil for an error of a whole batch.
func (s *Decider) recordRefusal(g *group, q *ratelimit.Request, err error) {
	if q == nil {
		return
	}
	if cause := causeOfMaximum(err); cause != ratelimit.NoCause && !q.IsReport { // A report is only postponed.
		d := ratelimit.Decision{Cause: cause}
		if sessions, ok := errors.AsType[*bucket.TooManySessionsError](err); ok {
			d.Policy, d.Binding, d.RetryAfter = sessions.Rule.Label, sessions.Rule, sessions.Wait
		}
		s.recordEarlyDenial(g, q, &d, err.Error())
	}
	if ban, ok := errors.AsType[*ratelimit.FieldError](err); ok && errors.Is(ban, errkind.Forbidden) {
		s.recordEarlyDenial(g, q, &ratelimit.Decision{Cause: ratelimit.CauseModel}, ban.Field+" "+ban.Reason)
	}
	if limit, ok := errors.AsType[*bucket.LimitError](err); ok {
		rule := limit.Rule
		d := ratelimit.Decision{Cause: ratelimit.CauseTooLarge, Policy: rule.Label, Unit: rule.Unit, Capacity: rule.Size}
		if !rule.Own() {
			d.Binding = rule
		}
		s.countTraffic(g, q, &d, false)
		s.recordDecision(g, q, &d, "the call asked for "+limit.Error())
	}
}

// causeOfMaximum returns the cause for the error of a maximum, and NoCause for any other error. Such
// an error is final even for a tentative call, because no lower amount would pass.
func causeOfMaximum(err error) ratelimit.Cause {
	if err == nil {
		return ratelimit.NoCause
	}
	_, hasTooManySessions := errors.AsType[*bucket.TooManySessionsError](err)
	_, exceedsQuota := errors.AsType[*api.QuotaError](translate.Error(err))
	switch {
	case hasTooManySessions:
		return ratelimit.CauseMaxSessions
	case exceedsQuota:
		return ratelimit.CauseQuota
	case errors.Is(err, bucket.ErrTooManyInline):
		return ratelimit.CauseMaxInline
	case errors.Is(err, hold.ErrFull):
		return ratelimit.CauseMaxHolds
	}
	return ratelimit.NoCause
}

// recordEarlyDenial counts a call that was denied before any limit has decided about it.
func (s *Decider) recordEarlyDenial(g *group, q *ratelimit.Request, d *ratelimit.Decision, detail string) {
	s.countTraffic(g, q, d, false)
	s.recordDenial(g.now, q, d, detail)
}

// recordDenial counts a denial by its cause, and keeps it for ExplainAgent. Every denial passes here.
func (s *Decider) recordDenial(now crdt.Instant, q *ratelimit.Request, d *ratelimit.Decision, detail string) {
	var inline ratelimit.Limit
	if inlineApplied(q, d) || d.Binding != nil && d.Binding.IsInline {
		inline = q.Inline
	}
	deleted := s.LastDeletion(q.Tenant, q.Agent)
	s.node.Telemetry.Denials.Add(telemetry.Denial{
		Agent: telemetry.Agent{Tenant: q.Tenant, Name: q.Agent}, Wall: now.Wall, Mono: now.Mono, Deleted: deleted,
		Tokens: q.Tokens, Calls: q.Calls, ModelCalls: q.ModelCalls, Money: q.Money, Classes: q.Classes,
		Model: q.ModelName, Provider: q.Provider, Session: q.Session,
		Cause: d.Cause, Detail: cmp.Or(detail, d.Reason), Unit: d.Unit, Remaining: d.Remaining,
		RetryAfter: d.RetryAfter, Policy: d.Policy, Pool: d.Pool, Inline: inline,
	})
	s.recordEpisode(now, q, d, deleted)
	s.node.Telemetry.Lockout.Count(q.Tenant, q.Agent, false)
	if counter := s.node.Telemetry.DeniedByCause[d.Cause]; counter != nil {
		counter.Inc()
	}
}

// inlineApplied reports whether the limit that the caller sent has decided alone.
func inlineApplied(q *ratelimit.Request, d *ratelimit.Decision) bool {
	return q.Inline.Capacity > 0 && d.Policy == ratelimit.SourceInline && d.Capacity == q.Inline.Capacity
}

// recordLimits adds what the limits of an agent decided to the metrics, and reports warnings.
func (s *Decider) recordLimits(q *ratelimit.Request, d *ratelimit.Decision) {
	if s.node.Edge != nil {
		s.leaveWarnings(q, d)
	}
	if d.Binding != nil {
		s.node.Telemetry.LimitDenials.WithLabelValues(d.Binding.Unit.String()).Inc()
	}
	for i := range d.Limits {
		l := &d.Limits[i]
		if l.ShadowDenied && d.Allowed {
			s.node.Shadows.Add(q.Tenant, l.Rule.Label, q.Agent)
		}
		for _, e := range [...]struct {
			happened bool
			name     string
		}{{l.Flagged, telemetry.LimitFlagged}, {l.Throttled, telemetry.LimitThrottled}, {l.ShadowDenied, telemetry.LimitShadowDenied}} {
			if e.happened {
				s.node.Telemetry.LimitEvents.WithLabelValues(e.name).Inc()
			}
		}
	}
	s.Warn(q, d, !d.Allowed)
}
