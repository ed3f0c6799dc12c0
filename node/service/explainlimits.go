package service

import (
	"cmp"
	"fmt"
	"strings"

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
