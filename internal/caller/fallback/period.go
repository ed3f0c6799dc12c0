package fallback

import (
	"context"
	"fmt"
	"time"
)

// Period is the time from the first to the last of some calls that no node knows of.
type Period struct{ First, Last time.Time }

// Instant returns the period of a single call.
func Instant(at time.Time) Period { return Period{at, at} }

// Add extends the period to a further call.
func (p *Period) Add(at time.Time) {
	if p.First.IsZero() {
		p.First = at
	}
	if at.After(p.Last) {
		p.Last = at
	}
}

type periodKey struct{}

// WithPeriod makes a request with ctx the report of calls of the past.
func WithPeriod(ctx context.Context, p Period) context.Context {
	return context.WithValue(ctx, periodKey{}, p)
}

// UsageAge returns the value of wire.HeaderUsageAge for an attempt that begins now, or "" if ctx
// belongs to no report.
func UsageAge(ctx context.Context) string {
	p, isReport := ctx.Value(periodKey{}).(Period)
	if !isReport {
		return ""
	}
	now := time.Now()
	return fmt.Sprintf("%d-%d", now.Sub(p.First).Milliseconds(), now.Sub(p.Last).Milliseconds())
}
