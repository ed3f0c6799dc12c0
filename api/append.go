package api

import (
	"fmt"
	"net/http"
	"strconv"
	"time"
	"unicode/utf8"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/ratelimit"
)

// The append… functions write the JSON of the most frequent responses without reflection. A fuzz test compares it with what
// encoding/json makes of the wire types.

// appendDecision appends a wire.Decision.
func appendDecision(b []byte, q *ratelimit.Request, d *Decision) []byte {
	b = append(b, '{')
	b = appendDecisionMembers(b, q.Agent, q.Tokens/ratelimit.Token, d)
	return append(b, '}')
}

func appendDecisionMembers(b []byte, agent string, tokens int64, d *Decision) []byte {
	b = append(b, `"allowed":`...)
	b = strconv.AppendBool(b, d.Allowed)
	b = append(b, `,"agent":`...)
	b = appendString(b, agent)
	b = append(b, `,"tokens":`...)
	b = strconv.AppendInt(b, tokens, 10)
	b = append(b, `,"limit":`...)
	b = strconv.AppendInt(b, limitOf(d), 10)
	b = append(b, `,"remaining":`...)
	b = strconv.AppendInt(b, remainingOf(d), 10)
	b = append(b, `,"retry_after_ms":`...)
	b = strconv.AppendInt(b, retryAfterMS(d), 10)
	b = append(b, `,"reset_ms":`...)
	b = strconv.AppendInt(b, millis(d.Reset), 10)
	b = appendNextToken(b, d.Next)
	if d.Reason != "" {
		b = appendString(append(b, `,"reason":`...), d.Reason)
	}
	if len(d.Limits) > 0 {
		b = appendLimits(b, d)
	}
	return b
}

func appendNextToken(b []byte, next time.Duration) []byte {
	if next == 0 {
		return b
	}
	return strconv.AppendInt(append(b, `,"next_token_ms":`...), millis(next), 10)
}

// appendLimits appends what each limit of an agent decided.
func appendLimits(b []byte, d *Decision) []byte {
	b = append(b, `,"limits":`...)
	for i := range d.Limits {
		b = append(b, "[,"[min(i, 1)])
		b = appendLimit(b, &d.Limits[i])
	}
	b = append(b, ']')
	if d.Binding != nil {
		b = append(b, `,"binding":`...)
		b = appendString(b, d.Binding.Label)
	}
	return b
}

// appendLimit appends a wire.LimitState.
func appendLimit(b []byte, s *ratelimit.LimitState) []byte {
	r := s.Rule
	b = append(b, `{"policy":`...)
	b = appendString(b, r.Policy)
	b = append(b, `,"name":"`...)
	b = append(b, r.Name...)
	b = append(b, `","scope":"`...)
	b = append(b, r.Scope...)
	b = append(b, `","unit":"`...)
	b = append(b, r.Unit.String()...)
	b = append(b, `","limit":`...)
	b = appendQuantity(b, r.Unit, s.Capacity)
	b = append(b, `,"remaining":`...)
	b = appendQuantity(b, r.Unit, s.Remaining)
	b = append(b, `,"retry_after_ms":`...)
	b = strconv.AppendInt(b, millis(s.RetryAfter), 10)
	b = append(b, `,"reset_ms":`...)
	b = strconv.AppendInt(b, millis(s.Reset), 10)
	b = append(b, `,"would_allow":`...)
	b = strconv.AppendBool(b, s.WouldAllow)
	if s.Window > 0 {
		b = strconv.AppendInt(append(b, `,"window_ms":`...), millis(s.Window), 10)
	}
	if s.Fixed {
		b = append(b, `,"fixed":true`...)
	}
	b = appendNextToken(b, s.Next)
	if s.Currency != "" {
		b = appendString(append(b, `,"currency":`...), s.Currency)
	}
	if r.Strict {
		b = append(b, `,"mode":"`+ratelimit.ModeStrict+`"`...)
	}
	if r.CountsModelCalls() {
		b = append(b, `,"models":[`...)
		for _, pattern := range r.Models {
			b = append(appendString(b, pattern), ',')
		}
		b[len(b)-1] = ']'
	}
	if r.Shadow {
		b = append(b, `,"shadow":true`...)
	}
	if s.Flagged {
		b = append(b, `,"flagged":true`...)
	}
	if s.Throttled {
		b = append(b, `,"throttled":true`...)
	}
	if s.ShadowDenied {
		b = append(b, `,"shadow_denied":true`...)
	}
	if s.Warned > 0 {
		b = append(b, `,"warned":`...)
		b = append(b, s.Warned.String()...)
	}
	if s.NoRights {
		b = append(b, `,"reason":"`+wire.ReasonNoRights+`"`...)
	} else if len(s.Elsewhere) > 0 {
		b = append(b, `,"reason":"`+wire.ReasonRightsElsewhere+`","elsewhere":`...)
		b = appendJSON(b, holders(r, s.Elsewhere))
	}
	return append(b, '}')
}

// appendQuantity appends an amount, as shown returns it.
func appendQuantity(b []byte, u ratelimit.Unit, n int64) []byte {
	if u == ratelimit.Money {
		b = append(b, '"')
		b = u.Quantity(n).Append(b)
		return append(b, '"')
	}
	return strconv.AppendInt(b, n/u.Scale(), 10)
}

// appendDenial appends a wire.Denial.
func appendDenial(b []byte, status int, q *ratelimit.Request, d *Decision) []byte {
	b = appendQuotaProblem(b, status, q, d)
	b = append(b, ',')
	b = appendDecisionMembers(b, q.Agent, q.Tokens/ratelimit.Token, d)
	return append(b, '}')
}

// appendQuotaProblem appends the members of a problem about a denial, with the opening brace.
func appendQuotaProblem(b []byte, status int, q *ratelimit.Request, d *Decision) []byte {
	b = append(b, `{"type":"`+wire.ProblemQuotaExceeded+`","title":"Quota exceeded","status":`...)
	b = strconv.AppendInt(b, int64(status), 10)
	if detail := specialDetail(d); detail != "" {
		b = appendString(append(b, `,"detail":`...), detail)
		b = appendString(append(b, `,"violated-policies":[`...), policyName(d))
		return append(b, ']')
	}
	b = append(b, `,"detail":"`...)
	switch {
	case d.Unit == ratelimit.Money:
		if d.Tokens > 0 {
			b = append(b, d.Unit.Text(d.Tokens, d.Currency)+" asked, "...)
		}
		b = append(b, d.Unit.Share(d.Remaining, d.Capacity, d.Currency)...) // a currency has three letters
	case d.Unit == ratelimit.Tokens && (d.Binding == nil || d.Binding.Factors == nil):
		b = strconv.AppendInt(b, q.Tokens/ratelimit.Token, 10)
		b = append(b, ` tokens asked, `...)
		b = strconv.AppendInt(b, remainingOf(d), 10)
		b = append(b, ` of `...)
		b = strconv.AppendInt(b, limitOf(d), 10)
	default:
		b = d.Unit.Quantity(d.Tokens).Append(b)
		b = append(b, ' ')
		b = append(b, d.Unit.String()...)
		b = append(b, ` asked, `...)
		b = d.Unit.Quantity(d.Remaining).Append(b)
		b = append(b, ` of `...)
		b = d.Unit.Quantity(d.Capacity).Append(b)
	}
	b = append(b, ` left","violated-policies":[`...)
	b = appendString(b, policyName(d))
	return append(b, ']')
}

// specialDetail describes a denial that the remainder of a limit does not explain, or returns "".
func specialDetail(d *Decision) string {
	switch {
	case d.Reason != "":
		return stoppedDetail(d)
	case d.Pool != "":
		return "the pool " + d.Pool + " has no room for the call"
	}
	return ""
}

// appendBatch appends a wire.BatchResponse, or with a status other than 200 a wire.BatchDenial.
func appendBatch(b []byte, status int, checks []ratelimit.Request, decisions []Decision, binding int) []byte {
	if status == http.StatusOK {
		b = append(b, '{')
	} else {
		b = appendQuotaProblem(b, status, &checks[binding], &decisions[binding])
		b = append(b, ',')
	}
	b = append(b, `"allowed":`...)
	b = strconv.AppendBool(b, binding < 0)
	b = append(b, `,"results":[`...)
	for i := range checks {
		if i > 0 {
			b = append(b, ',')
		}
		b = appendDecision(b, &checks[i], &decisions[i])
	}
	b = append(b, ']')
	if binding >= 0 {
		b = append(b, `,"binding":`...)
		b = strconv.AppendInt(b, int64(binding), 10)
	}
	return append(b, '}')
}

// appendString appends a JSON string. Nearly all names need no escapes; the codec writes the others.
func appendString(b []byte, s string) []byte {
	for i := 0; i < len(s); i++ {
		if c := s[i]; c < 0x20 || c == '"' || c == '\\' || c >= utf8.RuneSelf {
			return appendJSON(b, s)
		}
	}
	b = append(b, '"')
	b = append(b, s...)
	return append(b, '"')
}

// LimitStates is the wire form of what each limit of an agent decided.
func LimitStates(states []ratelimit.LimitState) []wire.LimitState {
	var out []wire.LimitState
	for i := range states {
		s := &states[i]
		r := s.Rule
		out = append(out, wire.LimitState{
			Policy: r.Policy, Name: r.Name, Scope: r.Scope, Unit: r.Unit, Currency: s.Currency,
			Limit: shown(r.Unit, s.Capacity), Remaining: shown(r.Unit, s.Remaining),
			RetryAfterMS: millis(s.RetryAfter), ResetMS: millis(s.Reset), WouldAllow: s.WouldAllow, Shadow: r.Shadow,
			WindowMS: millis(s.Window), Fixed: s.Fixed, NextTokenMS: millis(s.Next),
			Flagged: s.Flagged, Throttled: s.Throttled, ShadowDenied: s.ShadowDenied, Warned: s.Warned,
			Elsewhere: holders(r, s.Elsewhere), Rights: holders(r, s.Rights),
		})
		if r.Strict {
			out[i].Mode = ratelimit.ModeStrict
		}
		if r.CountsModelCalls() {
			out[i].Models = r.Models
		}
		if s.Locked {
			out[i].Remedy = wire.LockedRemedy
		} else if s.SeemsLocked {
			out[i].Remedy = wire.SeemsLockedRemedy
		}
		if s.NoRights {
			out[i].Reason = wire.ReasonNoRights
		} else if len(s.Elsewhere) > 0 {
			out[i].Reason = wire.ReasonRightsElsewhere
		}
	}
	return out
}

// holders is the wire form of nodes with rights to a limit.
func holders(r *ratelimit.Rule, nodes []ratelimit.Holder) (list []wire.RightsHolder) {
	for _, h := range nodes {
		x := wire.RightsHolder{Node: fmt.Sprintf("%016x", h.Node)}
		if h.Forgotten {
			loss := "its part of the budget is unusable until the period ends; "
			if r.Prepaid() {
				loss = "its part of the prepaid credit stays locked, also that of later top-ups; "
			}
			x.Remedy = loss + "'clawd members forget " + shell.Quote(x.Node) + " --accept-risk' divides the rest again"
		}
		if h.Left >= 0 {
			left := shown(r.Unit, h.Left)
			x.Remaining = &left
		}
		list = append(list, x)
	}
	return list
}

// shown is an amount as in responses: money to the last digit, anything else rounded down to a whole number.
func shown(u ratelimit.Unit, n int64) ratelimit.Quantity {
	if u == ratelimit.Money {
		return u.Quantity(n)
	}
	return ratelimit.WholeQuantity(n / u.Scale())
}
