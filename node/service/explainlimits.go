package service

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// leftText describes the remainder of one limit, its scope, and its decision.
func leftText(s *wire.LimitState) string {
	whose := "of this agent"
	switch s.Scope {
	case ratelimit.ScopeGroup:
		whose = fmt.Sprintf("of all agents under %q together", s.Policy)
	case ratelimit.ScopeSession:
		whose = "of the session"
	}
	text := fmt.Sprintf("Limit %q, %s %s: %s of %s left", s.Policy+"/"+s.Name, s.Unit, whose, s.Remaining, s.Limit)
	if s.ResetMS > 0 && s.Unit != ratelimit.Concurrency {
		text += ", all of it again " + inText(s.ResetMS)
	}
	switch {
	case s.Shadow && !s.WouldAllow:
		text += "; a shadow: it would deny, and does not"
	case s.Shadow:
		text += "; a shadow: it never denies"
	case s.WouldAllow:
	case s.Limit == 0:
		text += "; it denies until it is raised"
	case s.RetryAfterMS >= millisUp(ratelimit.Never):
		text += "; it never lets so much pass"
	default:
		text += "; it denies, and passes " + inText(s.RetryAfterMS)
	}
	if s.Warned > 0 {
		text += fmt.Sprintf("; the warning at %.4g %% of it is reached", 100*s.Warned.Float())
	}
	return text + forecastText(s) + "."
}

// rightsText says which nodes have the rights to a strict limit; "" if that is not known.
func rightsText(l *wire.LimitState) (text string) {
	switch {
	case len(l.Rights) > 0:
		text = " It is strict, and these nodes have the rights: " + holdersText(l.Rights) + "."
	case len(l.Elsewhere) > 0:
		text = " It is strict, and these nodes may have the rest: " + holdersText(l.Elsewhere) + "."
	}
	if l.Reason == wire.ReasonNoRights {
		text += " This node may not use it: its data directory was copied or restored, or the members are changing."
	}
	return text
}

func holdersText(list []wire.RightsHolder) string {
	texts := make([]string, len(list))
	for i, h := range list {
		left := "no answer"
		if h.Remaining != nil {
			left = h.Remaining.String() + " left"
		}
		texts[i] = fmt.Sprintf("%s (%s)", cmp.Or(h.Name, h.Node), left)
	}
	return strings.Join(texts, ", ")
}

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
