package api

import (
	"bytes"
	"strconv"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/rating"
)

// The usual bodies of holds are parsed, and all responses written, without reflection. Other bodies go through
// encoding/json, which also reports what is invalid.

// decodeScanned decodes a body with scan or, if that fails, with encoding/json. scan may leave a partial result.
func decodeScanned[T any](body []byte, into *T, scan func([]byte, *T) bool) error {
	if len(body) == 0 {
		return Invalid("body", "is empty")
	}
	if scan(body, into) {
		return nil
	}
	var general *T
	if err := decodeJSON(body, &general); err != nil {
		return err
	}
	if general == nil {
		return Invalid("body", "must be a JSON object")
	}
	*into = *general
	return nil
}

// members reads an object up to the end of the input. member reads each value. The reason of a failure is not reported.
func (s *scanner) members(member func(name string) bool) bool {
	err := s.object("body", func(name []byte) error {
		if !member(text(name)) {
			return errMember
		}
		return nil
	})
	return err == nil && s.end() == nil
}

// wholeNumber reads a number, unless the member has one already.
func (s *scanner) wholeNumber(into **int64) bool {
	n, err := s.integer("")
	if err != nil || *into != nil {
		return false
	}
	*into = &n
	return true
}

// flag reads true, unless the member has that value already. Like name and positive, it leaves a zero to encoding/json, because it
// could not tell that the member is repeated.
func (s *scanner) flag(into *bool) bool {
	set, err := s.boolean("")
	set, *into = set && !*into, true
	return err == nil && set
}

// name reads a string of ASCII characters.
func (s *scanner) name(into *string) bool {
	value, err := s.text("")
	first := *into == ""
	*into = value
	return err == nil && first && value != "" && printable(value)
}

func (s *scanner) positive(into *int64) bool {
	n, err := s.integer("")
	first := *into == 0
	*into = n
	return err == nil && first && n > 0
}

// modelCall reads the members that a call of a text model has.
func (s *scanner) modelCall(into **wire.ModelCall) bool {
	c := new(wire.ModelCall)
	*into = c
	err := s.object("", func(name []byte) error {
		var ok bool
		switch string(name) {
		case "model":
			ok = s.name(&c.Model)
		case "provider":
			ok = s.name(&c.Provider)
		case "free":
			ok = s.flag(&c.Free)
		case "input_tokens":
			ok = s.positive(&c.InputTokens)
		case "max_input_tokens":
			ok = s.positive(&c.MaxInputTokens)
		case "max_output_tokens":
			ok = s.positive(&c.MaxOutputTokens)
		case "min_output_tokens":
			ok = s.positive(&c.MinOutputTokens)
		case "default_output_tokens":
			ok = s.positive(&c.DefaultOutputTokens)
		case "choices":
			ok = s.positive(&c.Choices)
		case "requests":
			ok = s.positive(&c.Requests)
		case "cache_write":
			ok = s.flag(&c.CacheWrite)
		}
		if !ok {
			return errMember
		}
		return nil
	})
	return err == nil
}

// scanHold reads {"tokens":n,"amounts":{"money":"d"},"call":{…},"sidecar":b,"lease":b,"session":"s","ttl_seconds":n}; each member is optional.
func scanHold(body []byte, out *wire.HoldRequest) bool {
	s := scanner{b: body}
	return s.members(func(name string) bool {
		switch name {
		case "tokens":
			return s.wholeNumber(&out.Tokens)
		case "ttl_seconds":
			return s.wholeNumber(&out.TTLSeconds)
		case "amounts":
			return out.Amounts == nil && s.onlyMoney(&out.Amounts)
		case "call":
			return out.Call == nil && s.modelCall(&out.Call)
		case "sidecar":
			return s.flag(&out.Sidecar)
		case "model_requests":
			return s.positive(&out.ModelRequests)
		case "lease":
			return s.flag(&out.Lease)
		case "session":
			return s.name(&out.Session)
		}
		return false
	})
}

// onlyMoney reads {"money":"d"}.
func (s *scanner) onlyMoney(into **wire.Amounts) bool {
	err := s.object("", func(name []byte) error {
		s.space()
		if string(name) != "money" || *into != nil || !bytes.HasPrefix(s.b[s.i:], []byte{'"'}) {
			return errMember
		}
		amount, err := s.money("")
		*into = wire.AmountOf(wire.Money(amount))
		return err
	})
	return err == nil && *into != nil
}

// holdUsage reads the usage of a settlement, which is a usual event without an agent.
func (s *scanner) holdUsage(into **wire.HoldUsage) bool {
	var e rating.Event
	if !s.event(&e, 1<<agentMember) {
		return false
	}
	*into = &wire.HoldUsage{EventID: e.EventID, Model: e.Model, Usage: e.Usage, Session: e.Session, Tag: e.Tag}
	return true
}

// scanSettlement reads all members of a settlement except its amounts.
func scanSettlement(body []byte, out *wire.SettleRequest) bool {
	s := scanner{b: body}
	return s.members(func(name string) bool {
		switch name {
		case "tokens":
			return s.wholeNumber(&out.Tokens)
		case "ttl_seconds":
			return s.wholeNumber(&out.TTLSeconds)
		case "usage":
			return out.Usage == nil && s.holdUsage(&out.Usage)
		case "provider":
			return s.name(&out.Provider)
		case "agent":
			return s.name(&out.Agent)
		case "answer_model":
			return s.name(&out.AnswerModel)
		case "free":
			return s.flag(&out.Free)
		case "final":
			if out.Final != nil || s.null() {
				return false
			}
			final, err := s.boolean("final")
			out.Final = &final
			return err == nil
		}
		return false
	})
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

// appendJSON appends the encoding/json form of v.
func appendJSON(b []byte, v any) []byte {
	buf := jsonBuffers.Get().(*jsonBuffer)
	defer buf.release()
	buf.encode(v)
	return append(b, bytes.TrimSuffix(buf.Bytes(), []byte{'\n'})...)
}

// appendGranted appends a wire.HoldGranted.
func appendGranted(b []byte, agent string, a *HoldDecision) []byte {
	b = appendString(append(b, `{"id":`...), a.ID)
	b = appendDecisionMembers(append(b, ','), agent, a.Tokens, &a.Decision)
	b = appendExpiry(b, a.ExpiresAt, a.OnExpiry)
	if a.Estimate != nil {
		b = appendJSON(append(b, `,"estimate":`...), a.Estimate)
	}
	if a.Call != nil {
		b = appendHeldCall(append(b, `,"call":`...), a.Call)
	}
	if a.Lease > 0 {
		b = strconv.AppendInt(append(b, `,"lease_seconds":`...), seconds(a.Lease), 10)
	}
	return append(b, '}', '\n')
}

func appendHeldCall(b []byte, c *wire.HeldCall) []byte {
	if c.Assumed != "" || c.MaxInputPrice != 0 || c.MaxOutputPrice != 0 {
		return appendJSON(b, c)
	}
	b = append(b, '{')
	if c.Model != "" {
		b = append(appendString(append(b, `"model":`...), c.Model), ',')
	}
	b = c.Money.Append(append(b, `"money":"`...))
	b = strconv.AppendInt(append(b, `","input_tokens":`...), c.InputTokens, 10)
	b = strconv.AppendInt(append(b, `,"output_tokens":`...), c.OutputTokens, 10)
	if c.Bounded {
		b = append(b, `,"bounded":true`...)
	}
	if c.Unpriced {
		b = append(b, `,"unpriced":true`...)
	}
	if c.MaxOutputTokens > 0 {
		b = strconv.AppendInt(append(b, `,"max_output_tokens":`...), c.MaxOutputTokens, 10)
	}
	if c.Pool != "" {
		b = appendString(append(b, `,"pool":`...), c.Pool)
	}
	if c.ReadsUsage {
		b = append(b, `,"reads_usage":true`...)
	}
	return append(b, '}')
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
		b = bytes.TrimSuffix(appendJSON(append(b, `,"model_denial":`...), a.Denial), []byte{'\n'})
	}
	if a.Wait > 0 {
		b = strconv.AppendInt(append(b, `,"wait_ms":`...), max(min(a.Wait, maxWait).Milliseconds(), 1), 10)
	}
	return append(b, '}', '\n')
}

func appendExpiry(b []byte, at wire.Time, onExpiry string) []byte {
	b = appendTime(append(b, `,"expires_at":`...), at)
	return appendString(append(b, `,"on_expiry":`...), onExpiry)
}
