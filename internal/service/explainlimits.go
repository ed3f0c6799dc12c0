package service

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// leftText describes one limit in sentences: its remainder, whom it counts, and its decision.
func leftText(s *wire.LimitState) string {
	whose := "this agent"
	switch s.Scope {
	case ratelimit.ScopeGroup:
		whose = fmt.Sprintf("the team %q", s.Policy)
	case ratelimit.ScopeSession:
		whose = "the session"
	}
	text := fmt.Sprintf("Limit %q has %s left for %s.", labelOf(s), s.LeftText(), whose) + modelsText(s.Models) + renewalText(s)
	switch {
	case s.Shadow && !s.WouldAllow:
		text += " It would deny the call, but it is a shadow limit."
	case s.Shadow:
		text += " It is a shadow limit, and never denies."
	case s.WouldAllow:
	case s.Limit == 0 && s.Period != wire.PeriodNone:
		text += " It denies every call until it is raised."
	default:
		text += " It denies the call."
	}
	if s.Warned > 0 {
		text += fmt.Sprintf(" The warning at %s has been reached.", percentText(s.Warned))
	}
	return text + forecastText(s.ExhaustedAt, s.Period)
}

// forgottenHolder returns a forgotten node whose rights a denied call needs, or nil. Such a call does
// not pass by waiting.
func forgottenHolder(l *wire.LimitState) *wire.RightsHolder {
	at := slices.IndexFunc(l.Elsewhere, func(h wire.RightsHolder) bool { return h.Remedy != "" })
	if at < 0 {
		return nil
	}
	return &l.Elsewhere[at]
}

// hasPeriod reports whether the limit with a label has a period.
func hasPeriod(limits []wire.LimitState, label, period string) bool {
	return slices.ContainsFunc(limits, func(l wire.LimitState) bool { return labelOf(&l) == label && l.Period == period })
}

// labelOf is the name of a limit, as in Binding.
func labelOf(l *wire.LimitState) string {
	if l.Name == ratelimit.CapacityName {
		return l.Policy
	}
	return l.Policy + "/" + l.Name
}

func modelsText(models []string) string {
	if len(models) == 0 {
		return ""
	}
	return " It counts only calls of " + strings.Join(models, ", ") + "."
}

// renewalText is the sentence about how a limit gets full again, with a space before it; "" if there is nothing to say.
func renewalText(l *wire.LimitState) string {
	switch {
	case l.Period == wire.PeriodNone:
		return " It is prepaid, so only a top-up adds to it."
	case l.Period == wire.PeriodRun:
		return " A run gets this amount only once."
	case l.ResetMS == 0 || l.Unit == ratelimit.Concurrency:
		return ""
	case l.Period != "":
		return fmt.Sprintf(" The next %s begins %s.", l.Period, inText(l.ResetMS))
	}
	return fmt.Sprintf(" It is full again %s.", inText(l.ResetMS))
}

func percentText(fraction ratelimit.Decimal) string {
	return fmt.Sprintf("%.4g %%", 100*fraction.Float())
}

// teamText describes the budgets of a team that has the name of an agent. It has as many sentences as api.TeamSentences says.
func teamText(a *wire.Agent) (out []string) {
	for i := range a.Team {
		b := &a.Team[i]
		out = append(out, fmt.Sprintf("The team %q has used %s of its budget %q of %s, and has %s left.%s%s", b.Owner, b.Text(b.Used), b.Name,
			b.Text(b.Limit), b.Text(b.Left), modelsText(b.Models), forecastText(b.ExhaustedAt, b.Period)))
	}
	if len(out) > 0 {
		out = append(out, fmt.Sprintf("The rest describes a single agent with the name %q, not the team.", a.Agent))
	}
	return out
}

// rightsText says which nodes have the rights to a strict limit; "" if that is not known.
func rightsText(l *wire.LimitState) (text string) {
	switch {
	case len(l.Rights) > 0:
		text = " It is strict, and these nodes have the rights: " + holdersText(l, l.Rights) + "."
	case len(l.Elsewhere) > 0:
		text = " It is strict, and these nodes may have the rest: " + holdersText(l, l.Elsewhere) + "."
	}
	if l.Reason == wire.ReasonNoRights {
		text += " This node may not use it: its data directory was copied or restored, or the members are changing."
	}
	return text
}

func holdersText(l *wire.LimitState, list []wire.RightsHolder) string {
	texts := make([]string, len(list))
	for i, h := range list {
		left := "no answer"
		if h.Remedy != "" {
			left = "forgotten: " + h.Remedy
		}
		if h.Remaining != nil {
			left = h.Remaining.String()
			if l.Unit == ratelimit.Money {
				left = l.Unit.Text(l.Unit.Amount(*h.Remaining), l.Currency)
			}
			left += " left"
		}
		texts[i] = fmt.Sprintf("%s (%s)", cmp.Or(h.Name, h.Node), left)
	}
	return strings.Join(texts, ", ")
}

// forecastText is the sentence about the forecast of a budget, with a space before it; "" without one.
// The forecast averages over one or two 24ths of the period, and over a day or two for a prepaid balance.
func forecastText(exhausted wire.Time, period string) string {
	if exhausted == 0 {
		return ""
	}
	span := "days"
	switch ratelimit.CalendarUnit(period) {
	case ratelimit.Hourly:
		span = "minutes"
	case ratelimit.Daily, ratelimit.Weekly:
		span = "hours"
	}
	end := time.UnixMilli(int64(exhausted)).UTC().Format("2 January 15:04 MST")
	return fmt.Sprintf(" At the average spending of the last %s, it lasts until %s; a burst can end it much sooner.", span, end)
}
