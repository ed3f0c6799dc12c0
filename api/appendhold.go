package api

import (
	"strconv"

	"github.com/openclaw/clawd/api/wire"
)

// The answers about reservations are written by hand, as long as BenchmarkHandwrittenJSON justifies that.

// appendGranted appends a wire.HoldGranted.
func appendGranted(b []byte, agent string, a *HoldDecision) []byte {
	b = appendString(append(b, `{"id":`...), a.ID)
	b = appendDecisionMembers(append(b, ','), agent, a.Tokens, &a.Decision)
	b = appendExpiry(b, a.ExpiresAt, a.OnExpiry)
	if a.Estimate != nil {
		b = appendJSON(append(b, `,"estimate":`...), a.Estimate)
	}
	if a.Call != nil {
		b = appendJSON(append(b, `,"call":`...), a.Call)
	}
	if a.Lease > 0 {
		b = strconv.AppendInt(append(b, `,"lease_seconds":`...), seconds(a.Lease), 10)
	}
	return append(b, '}', '\n')
}

// appendHoldDenial appends a wire.HoldDenial.
func appendHoldDenial(b []byte, agent string, a *HoldDecision) []byte {
	d := &a.Decision
	b = append(b, `{"type":"`+wire.ProblemQuotaExceeded+`","title":"Quota exceeded","status":429,"detail":`...)
	switch {
	case a.Detail != "":
		b = appendString(b, a.Detail)
	case d.Reason != "":
		b = appendString(b, stoppedDetail(d))
	case a.Open > 0:
		b = strconv.AppendInt(append(b, '"'), int64(a.Open), 10)
		b = append(b, ` holds of the agent are open, which is its limit; settle or cancel one"`...)
	case d.Binding != nil:
		b = appendString(b, "limit "+d.Binding.Label+" has only "+d.Unit.Share(d.Remaining, d.Capacity, d.Currency)+" left")
	default:
		b = strconv.AppendInt(append(b, '"'), a.Tokens, 10)
		b = strconv.AppendInt(append(b, ` tokens asked, `...), remainingOf(d), 10)
		b = strconv.AppendInt(append(b, ` of `...), limitOf(d), 10)
		b = append(b, ` left"`...)
	}
	b = appendString(append(b, `,"violated-policies":[`...), policyName(d))
	b = appendDecisionMembers(append(b, `],`...), agent, a.Tokens, d)
	if a.Cause != "" {
		b = appendString(append(b, `,"cause":`...), string(a.Cause))
	}
	if a.Denial != nil {
		b = appendJSON(append(b, `,"model_denial":`...), a.Denial)
	}
	if a.Wait > 0 {
		b = strconv.AppendInt(append(b, `,"wait_ms":`...), max(min(a.Wait, maxWait).Milliseconds(), 1), 10)
	}
	return append(b, '}', '\n')
}

// appendSettled appends a wire.SettleResponse.
func appendSettled(b []byte, a *wire.SettleResponse) []byte {
	b = appendHold(b, &a.Hold)
	if a.Repeated {
		b = append(b, `,"repeated":true`...)
	}
	if a.Usage != nil {
		b = appendUsageResult(append(b, `,"usage":`...), a.Usage)
	}
	if a.Detached {
		b = append(b, `,"detached":true`...)
	}
	return append(b, '}', '\n')
}

// appendHold appends a wire.Hold without the closing brace.
func appendHold(b []byte, h *wire.Hold) []byte {
	b = appendString(append(b, `{"id":`...), h.ID)
	b = appendString(append(b, `,"agent":`...), h.Agent)
	b = appendString(append(b, `,"state":`...), h.State)
	for _, m := range [...]struct {
		name string
		n    int64
	}{
		{`,"tokens":`, h.Tokens}, {`,"used":`, h.Used}, {`,"charged":`, h.Charged}, {`,"returned":`, h.Returned}, {`,"overrun":`, h.Overrun},
	} {
		b = strconv.AppendInt(append(b, m.name...), m.n, 10)
	}
	b = appendExpiry(b, h.ExpiresAt, h.OnExpiry)
	if h.Late {
		b = append(b, `,"late":true`...)
	}
	if m := h.Money; m != nil {
		for _, x := range [...]struct {
			name string
			n    wire.Money
		}{
			{`,"money":{"held":"`, m.Held},
			{`","used":"`, m.Used},
			{`","charged":"`, m.Charged},
			{`","returned":"`, m.Returned},
			{`","overrun":"`, m.Overrun},
		} {
			b = x.n.Append(append(b, x.name...))
		}
		b = append(b, `"}`...)
	}
	return b
}

func appendExpiry(b []byte, at wire.Time, onExpiry string) []byte {
	b = appendTime(append(b, `,"expires_at":`...), at)
	return appendString(append(b, `,"on_expiry":`...), onExpiry)
}
