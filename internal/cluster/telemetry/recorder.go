package telemetry

import (
	"strings"
	"sync"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/openclaw/clawd/internal/cluster/denial"
	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/cluster/traffic"
	"github.com/openclaw/clawd/ratelimit"
)

// Recorder is what the parts of a node that serve clients write to.
type Recorder struct {
	Allowed, Denied             prometheus.Counter // decisions
	AllowedTokens, DeniedTokens prometheus.Counter
	RefundedTokens              prometheus.Counter
	DeniedByCause               [len(denial.Rows)]prometheus.Counter // nil for ratelimit.NoCause
	LimitDenials                *prometheus.CounterVec               // by the unit of the limit that denied
	LimitEvents                 *prometheus.CounterVec               // by LimitWarning, …
	InlineApplied               prometheus.Counter                   // calls whose inline limit was applied
	InlineIgnored               prometheus.Counter                   // calls whose inline limit a stored policy overrode

	HoldEstimates, HoldEstimatesCovered prometheus.Counter
	FeedbackReports                     prometheus.Counter
	AuditLogLost                        prometheus.Counter
	ExpiredHolds                        prometheus.Counter

	TopAgents    *TopAgents
	Denials      *Denials
	Episodes     *episode.Table
	Traffic      *traffic.History // nil on a node without a disk
	Lockout      *Lockout
	Activity     *Activity
	TenantTokens *Sums // admitted µtok, by tenant
	Charges      *Sums // rating.Nano, by currency
}

// Values of the label of Recorder.LimitEvents.
const (
	LimitWarning      = "warning"
	LimitFlagged      = "flagged"
	LimitThrottled    = "throttled"
	LimitShadowDenied = "shadow_denied"
)

// NewRecorder registers the metrics of a Recorder. topAgents is how many agents
// openclaw_tokens_used_total names, and the metric is off if it is less than 1.
func NewRecorder(r *Registry, topAgents int) *Recorder {
	decisions := r.Counters("clawd_limiter_decisions_total", "Decisions by result.", "result", "allowed", "denied")
	tokens := r.Counters("clawd_limiter_tokens_total", "Requested tokens by result.", "result", "allowed", "denied")
	inline := r.Counters("clawd_limiter_inline_limits_total", "Calls with an inline limit, by whether it was applied.", "result", "applied",
		"ignored")
	return &Recorder{
		Allowed: decisions.WithLabelValues("allowed"), Denied: decisions.WithLabelValues("denied"),
		AllowedTokens: tokens.WithLabelValues("allowed"), DeniedTokens: tokens.WithLabelValues("denied"),
		DeniedByCause:  denialCounters(r),
		RefundedTokens: r.Counter("clawd_limiter_refunded_tokens_total", "Tokens refunded on this node."),
		LimitDenials: r.Counters("clawd_limiter_limit_denials_total", "Calls denied by one of multiple limits, by unit.", "unit",
			ratelimit.Tokens.String(), ratelimit.Requests.String(), ratelimit.Money.String(), ratelimit.Concurrency.String(),
			ratelimit.InputTokens.String(), ratelimit.CachedTokens.String(), ratelimit.OutputTokens.String()),
		LimitEvents: r.Counters("clawd_limiter_limit_events_total", "Warnings, shadow denials, throttled and flagged calls of multiple limits.",
			"event",
			LimitWarning, LimitFlagged, LimitThrottled, LimitShadowDenied),
		InlineApplied: inline.WithLabelValues("applied"), InlineIgnored: inline.WithLabelValues("ignored"),

		HoldEstimates:        r.Counter("clawd_hold_estimates_total", "Settled holds with an estimated amount."),
		HoldEstimatesCovered: r.Counter("clawd_hold_estimates_covered_total", "Estimated holds that were large enough."),
		FeedbackReports:      r.Counter("clawd_refill_feedback_reports_total", "Accepted reports about downstream services."),
		AuditLogLost:         r.Counter("clawd_audit_log_lost_total", "Entries of the audit log that could not be written."),
		ExpiredHolds:         r.Counter("clawd_holds_expired_total", "Holds opened on this node that expired without a settlement."),

		TopAgents:    NewTopAgents(topAgents),
		Denials:      newDenials(),
		Episodes:     episode.NewTable(episode.Capacity),
		Lockout:      new(Lockout),
		Activity:     newActivity(),
		TenantTokens: newSums(maxTenantSeries),
		Charges:      newSums(maxTenantSeries),
	}
}

// Sums adds up amounts by name in bounded memory: when it has limit names, the
// amounts of further ones are added to "other".
type Sums struct {
	mu    sync.Mutex
	limit int
	by    map[string]uint64
}

func newSums(limit int) *Sums { return &Sums{limit: limit, by: make(map[string]uint64)} }

// Add copies a name that is new, which may be part of a reused buffer.
func (s *Sums) Add(name string, amount uint64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, known := s.by[name]; !known {
		if len(s.by) >= s.limit {
			name = otherAgents
		} else {
			name = strings.Clone(name)
		}
	}
	s.by[name] += amount
}

func (s *Sums) each(f func(name string, amount uint64)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for name, amount := range s.by {
		f(name, amount)
	}
}

func denialCounters(r *Registry) (byCause [len(denial.Rows)]prometheus.Counter) {
	denials := r.Counters("clawd_limiter_denials_total", "Denied calls by cause.", "cause")
	for cause, row := range denial.Rows {
		if row.Name != "" {
			byCause[cause] = denials.WithLabelValues(row.Name)
		}
	}
	return byCause
}
