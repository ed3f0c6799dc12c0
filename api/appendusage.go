package api

import (
	"strconv"

	"github.com/openclaw/clawd/api/wire"
)

// appendUsageAnswer appends the result of usage.answer: the JSON of a wire.UsageResult or wire.UsageResponse.
func appendUsageAnswer(b []byte, answer any) []byte {
	if r, ok := answer.(*wire.UsageResult); ok {
		return append(appendUsageResult(b, r), '\n')
	}
	r := answer.(*wire.UsageResponse)
	b = append(b, `{"results":[`...)
	for i := range r.Results {
		b = appendUsageResult(comma(b, i), &r.Results[i])
	}
	b = append(b, `],"accepted":`...)
	b = strconv.AppendInt(b, int64(r.Accepted), 10)
	b = append(b, `,"duplicates":`...)
	b = strconv.AppendInt(b, int64(r.Duplicates), 10)
	b = append(b, `,"rejected":`...)
	b = strconv.AppendInt(b, int64(r.Rejected), 10)
	b = append(b, `,"standings":[`...)
	for i := range r.Standings {
		b = appendStanding(comma(b, i), &r.Standings[i])
	}
	return append(b, "]}\n"...)
}

// comma appends the separator before the i-th element of an array.
func comma(b []byte, i int) []byte {
	if i > 0 {
		b = append(b, ',')
	}
	return b
}

func appendUsageResult(b []byte, r *wire.UsageResult) []byte {
	b = append(b, `{"event_id":`...)
	b = appendString(b, r.EventID)
	if r.Total != nil {
		b = append(b, `,"total":`...)
		b = appendMoney(b, *r.Total)
	}
	if r.Currency != "" {
		b = append(b, `,"currency":`...)
		b = appendString(b, r.Currency)
	}
	b = append(b, `,"items":[`...)
	for i := range r.Items {
		b = appendItem(comma(b, i), &r.Items[i])
	}
	b = append(b, ']')
	if v := r.PriceVersion; v != nil {
		b = append(b, `,"price_version":{"model":`...)
		b = appendString(b, v.Model)
		b = append(b, `,"effective_from":`...)
		b = append(appendTime(b, v.EffectiveFrom), '}')
	}
	if r.Provisional {
		b = append(b, `,"provisional":true`...)
	}
	if r.Reported {
		b = append(b, `,"reported":true`...)
	}
	if r.Duplicate {
		b = append(b, `,"duplicate":true`...)
	}
	if r.DedupeUntil != 0 {
		b = append(b, `,"dedupe_until":`...)
		b = appendTime(b, r.DedupeUntil)
	}
	if r.Standing != nil {
		b = append(b, `,"standing":`...)
		b = appendStanding(b, r.Standing)
	}
	if r.Status != 0 {
		b = append(b, `,"status":`...)
		b = strconv.AppendInt(b, int64(r.Status), 10)
	}
	if r.Problem != nil {
		b = append(b, `,"problem":`...)
		b = appendJSON(b, r.Problem)
	}
	return append(b, '}')
}

func appendItem(b []byte, item *wire.Item) []byte {
	b = append(b, `{"meter":`...)
	b = appendString(b, string(item.Meter))
	b = append(b, `,"quantity":`...)
	b = strconv.AppendUint(b, item.Quantity, 10)
	if item.UnitPrice != nil {
		b = append(b, `,"unit_price":`...)
		b = appendMoney(b, *item.UnitPrice)
	}
	b = append(b, `,"amount":`...)
	b = appendMoney(b, item.Amount)
	return append(b, '}')
}

func appendStanding(b []byte, s *wire.Standing) []byte {
	b = append(b, `{"agent":`...)
	b = appendString(b, s.Agent)
	b = append(b, `,"policy":`...)
	b = appendString(b, s.Policy)
	b = append(b, `,"limit":`...)
	b = strconv.AppendInt(b, s.Limit, 10)
	b = append(b, `,"remaining":`...)
	b = strconv.AppendInt(b, s.Remaining, 10)
	b = append(b, `,"reset_ms":`...)
	b = strconv.AppendInt(b, s.ResetMS, 10)
	if len(s.Limits) > 0 {
		b = append(b, `,"limits":`...)
		b = appendJSON(b, s.Limits)
	}
	return append(b, '}')
}

func appendMoney(b []byte, n wire.Money) []byte {
	b = append(b, '"')
	return append(n.Append(b), '"')
}

func appendTime(b []byte, t wire.Time) []byte {
	b = append(b, '"')
	return append(t.Append(b), '"')
}
