package decide

import (
	"cmp"
	"context"
	"errors"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// count adds one decision to the metrics.
func (s *Decider) count(q *ratelimit.Request, d *ratelimit.Decision) { s.countTold(q, d, "") }

// countTold is count for a decision whose caller gets a message.
func (s *Decider) countTold(q *ratelimit.Request, d *ratelimit.Decision, detail string) {
	s.countInline(q, d)
	if len(d.Limits) > 0 {
		s.countLimits(q, d)
	}
	if !d.Allowed {
		s.node.Telemetry.Denied.Inc()
		s.node.Telemetry.DeniedTokens.Add(float64(q.Tokens) / ratelimit.Token)
		s.RecordDenial(s.node.Now(), q, d, detail)
		return
	}
	s.node.Telemetry.Lockout.Count(q.Tenant, q.Agent, true)
	s.node.Telemetry.Allowed.Inc()
	s.node.Telemetry.AllowedTokens.Add(float64(q.Tokens) / ratelimit.Token)
}

// RecordDenial counts a denial by its cause, and keeps it for ExplainAgent. Every denial passes here.
func (s *Decider) RecordDenial(now crdt.Instant, q *ratelimit.Request, d *ratelimit.Decision, detail string) {
	var inline ratelimit.Limit
	if inlineApplied(q, d) {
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

// countError counts the error of a request as a denial, if a policy has caused it: by its list of
// models, or by a limit that is smaller than the call.
func (s *Decider) countError(ctx context.Context, q *ratelimit.Request, err error) {
	if api.IsTentative(ctx) {
		return
	}
	if ban, ok := errors.AsType[*ratelimit.FieldError](err); ok && errors.Is(ban, errkind.Forbidden) {
		s.RecordDenial(s.node.Now(), q, &ratelimit.Decision{Cause: ratelimit.CauseModel}, ban.Field+" "+ban.Reason)
	}
	if limit, ok := errors.AsType[*bucket.LimitError](err); ok {
		rule := limit.Rule
		d := ratelimit.Decision{Cause: ratelimit.CauseTooLarge, Policy: rule.Label, Unit: rule.Unit, Capacity: rule.Size}
		if !rule.Own() {
			d.Binding = rule
		}
		s.countTold(q, &d, "the call asked for "+limit.Error())
	}
}

// countBatchError is countError for the request of a batch that has caused an error.
func (s *Decider) countBatchError(ctx context.Context, qs []ratelimit.Request, err error) {
	if bad, ok := errors.AsType[*bucket.BatchError](err); ok {
		s.countError(ctx, &qs[bad.Index], err)
	}
}

// countBatch is count for all of a batch.
func (s *Decider) countBatch(qs []ratelimit.Request, out []ratelimit.Decision) {
	var allowed int
	var tokens, denied int64 // whole ones
	now := s.node.Now()
	for i := range qs {
		s.countInline(&qs[i], &out[i])
		if len(out[i].Limits) > 0 {
			s.countLimits(&qs[i], &out[i])
		}
		if out[i].Allowed {
			s.node.Telemetry.Lockout.Count(qs[i].Tenant, qs[i].Agent, true)
			allowed++
			tokens += qs[i].Tokens / ratelimit.Token
			continue
		}
		denied += qs[i].Tokens / ratelimit.Token
		if out[i].Cause != ratelimit.NoCause { // else another request of an atomic batch was denied
			s.RecordDenial(now, &qs[i], &out[i], "")
		}
	}
	s.node.Telemetry.Allowed.Add(float64(allowed))
	s.node.Telemetry.AllowedTokens.Add(float64(tokens))
	s.node.Telemetry.Denied.Add(float64(len(qs) - allowed))
	s.node.Telemetry.DeniedTokens.Add(float64(denied))
}

// countInline counts a call that sent a limit of its own, and whether the limit was applied.
func (s *Decider) countInline(q *ratelimit.Request, d *ratelimit.Decision) {
	switch {
	case q.Inline.Capacity == 0:
	case inlineApplied(q, d):
		s.node.Telemetry.InlineApplied.Inc()
	default:
		s.node.Telemetry.InlineIgnored.Inc()
		s.node.Telemetry.Denials.AddIgnoredLimit(telemetry.Agent{Tenant: q.Tenant, Name: q.Agent}, &q.Inline)
	}
}

// inlineApplied reports whether the limit that the caller sent has decided.
func inlineApplied(q *ratelimit.Request, d *ratelimit.Decision) bool {
	return q.Inline.Capacity > 0 && d.Policy == ratelimit.SourceInline && d.Capacity == q.Inline.Capacity
}

// countLimits adds what the limits of an agent decided to the metrics, and reports warnings.
func (s *Decider) countLimits(q *ratelimit.Request, d *ratelimit.Decision) {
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
