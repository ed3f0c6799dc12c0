package service

import (
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// exhaustedAt forecasts when a budget is exhausted. It is 0 for other limits, and if the budget lasts until its period ends.
func (s *Service) exhaustedAt(q *ratelimit.Request, l *ratelimit.LimitState) wire.Time {
	if l.Rule.Budget == nil {
		return 0
	}
	period := l.Rule.Budget.Period(l.Reading.At)
	since := l.Earlier
	if since.At == 0 {
		since.At = max(period.Start, s.replica.Buckets.LastReset(q.Tenant, q.Agent, l.Rule))
	}
	at, _ := ratelimit.Forecast(since, l.Reading, l.Capacity, period.End)
	return wire.Time(at)
}

// forecastText is the clause about the forecast of a limit, empty without one.
func forecastText(l *wire.LimitState) string {
	if l.ExhaustedAt == 0 {
		return ""
	}
	return "; at the current rate it lasts until " + time.UnixMilli(int64(l.ExhaustedAt)).UTC().Format("2 January 15:04 MST")
}
