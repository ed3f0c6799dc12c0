package wirescan

import (
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/rating"
)

// Read decodes a body as json.Unmarshal does for a zero value, if into points to a wire.Decision, a
// wire.HoldGranted, a wire.SettleResponse or a wire.SharedResponse. It returns false, and leaves
// into unchanged, if the body or the type is one for encoding/json.
//
// The bodies in a wire.SharedResponse point into body, and are validated only when they are read.
func Read(body []byte, into any) bool {
	switch into := into.(type) {
	case *wire.Decision:
		return whole(body, into, (*reader).decision)
	case *wire.HoldGranted:
		return whole(body, into, (*reader).granted)
	case *wire.SettleResponse:
		return whole(body, into, (*reader).settled)
	case *wire.SharedResponse:
		return whole(body, into, (*reader).shared)
	}
	return false
}

func whole[T any](body []byte, into *T, read func(*reader, *T)) bool {
	before := *into
	*into = *new(T)
	r := reader{text: body}
	read(&r, into)
	if !r.isDone() {
		*into = before
	}
	return r.isDone()
}

func (r *reader) decision(d *wire.Decision) {
	r.object(func(name []byte) bool { return r.memberOfDecision(name, d) })
}

func (r *reader) memberOfDecision(name []byte, d *wire.Decision) bool {
	switch string(name) {
	case "allowed":
		d.Allowed = r.boolean()
	case "agent":
		d.Agent = r.string()
	case "tokens":
		d.Tokens = r.integer()
	case "limit":
		d.Limit = r.integer()
	case "remaining":
		d.Remaining = r.integer()
	case "retry_after_ms":
		d.RetryAfterMS = r.integer()
	case "reset_ms":
		d.ResetMS = r.integer()
	case "next_token_ms":
		d.NextTokenMS = r.integer()
	case "limits":
		list(r, &d.Limits, (*reader).limitState)
	case "binding":
		d.Binding = r.string()
	default:
		return false
	}
	return true
}

func (r *reader) limitState(l *wire.LimitState) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "policy":
			l.Policy = r.string()
		case "name":
			l.Name = r.string()
		case "scope":
			l.Scope = r.string()
		case "unit":
			return l.Unit.UnmarshalText(r.quoted()) == nil
		case "limit":
			l.Limit = r.quantity()
		case "remaining":
			l.Remaining = r.quantity()
		case "retry_after_ms":
			l.RetryAfterMS = r.integer()
		case "reset_ms":
			l.ResetMS = r.integer()
		case "would_allow":
			l.WouldAllow = r.boolean()
		default:
			return r.optionalMemberOfLimit(name, l)
		}
		return true
	})
}

func (r *reader) optionalMemberOfLimit(name []byte, l *wire.LimitState) bool {
	switch string(name) {
	case "window_ms":
		l.WindowMS = r.integer()
	case "fixed":
		l.Fixed = r.boolean()
	case "next_token_ms":
		l.NextTokenMS = r.integer()
	case "currency":
		l.Currency = r.string()
	case "mode":
		l.Mode = r.string()
	case "period":
		l.Period = r.string()
	case "exhausted_at":
		l.ExhaustedAt = r.instant()
	default:
		return false
	}
	return true
}

func (r *reader) granted(g *wire.HoldGranted) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "id":
			g.ID = r.string()
		case "expires_at":
			g.ExpiresAt = r.instant()
		case "on_expiry":
			g.OnExpiry = r.string()
		case "lease_seconds":
			g.LeaseSeconds = r.integer()
		case "call":
			optional(r, &g.Call, (*reader).heldCall)
		default:
			return r.memberOfDecision(name, &g.Decision)
		}
		return true
	})
}

func (r *reader) heldCall(c *wire.HeldCall) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "model":
			c.Model = r.string()
		case "money":
			r.money(&c.Money)
		case "input_tokens":
			c.InputTokens = r.integer()
		case "output_tokens":
			c.OutputTokens = r.integer()
		case "bounded":
			c.Bounded = r.boolean()
		case "reads_usage":
			c.ReadsUsage = r.boolean()
		default:
			return false
		}
		return true
	})
}

func (r *reader) settled(s *wire.SettleResponse) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "id":
			s.ID = r.string()
		case "agent":
			s.Agent = r.string()
		case "state":
			s.State = r.string()
		case "tokens":
			s.Tokens = r.integer()
		case "used":
			s.Used = r.integer()
		case "charged":
			s.Charged = r.integer()
		case "returned":
			s.Returned = r.integer()
		case "overrun":
			s.Overrun = r.integer()
		case "expires_at":
			s.ExpiresAt = r.instant()
		case "on_expiry":
			s.OnExpiry = r.string()
		case "money":
			optional(r, &s.Money, (*reader).holdMoney)
		case "usage":
			optional(r, &s.Usage, (*reader).usageResult)
		default:
			return false
		}
		return true
	})
}

func (r *reader) holdMoney(m *wire.HoldMoney) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "held":
			r.money(&m.Held)
		case "used":
			r.money(&m.Used)
		case "charged":
			r.money(&m.Charged)
		case "returned":
			r.money(&m.Returned)
		case "overrun":
			r.money(&m.Overrun)
		default:
			return false
		}
		return true
	})
}

func (r *reader) usageResult(u *wire.UsageResult) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "event_id":
			u.EventID = r.string()
		case "total":
			optional(r, &u.Total, (*reader).money)
		case "currency":
			u.Currency = r.string()
		case "items":
			list(r, &u.Items, (*reader).item)
		case "price_version":
			optional(r, &u.PriceVersion, (*reader).priceVersion)
		case "dedupe_until":
			u.DedupeUntil = r.instant()
		default:
			return false
		}
		return true
	})
}

func (r *reader) item(i *rating.Item) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "meter":
			i.Meter = rating.Meter(r.string())
		case "quantity":
			i.Quantity = r.unsigned()
		case "unit_price":
			optional(r, &i.UnitPrice, (*reader).money)
		case "amount":
			r.money(&i.Amount)
		default:
			return false
		}
		return true
	})
}

func (r *reader) priceVersion(v *wire.PriceVersion) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "model":
			v.Model = r.string()
		case "effective_from":
			v.EffectiveFrom = r.instant()
		default:
			return false
		}
		return true
	})
}

func (r *reader) shared(s *wire.SharedResponse) {
	r.object(func(name []byte) bool {
		if string(name) != "results" {
			return false
		}
		list(r, &s.Results, (*reader).sharedResult)
		return true
	})
}

func (r *reader) sharedResult(s *wire.SharedResult) {
	r.object(func(name []byte) bool {
		switch string(name) {
		case "status":
			s.Status = int(r.integer())
		case "body":
			s.Body = r.raw()
		case "ratelimit":
			s.RateLimit = r.string()
		case "ratelimit_policy":
			s.RateLimitPolicy = r.string()
		case "deferred":
			s.Deferred = r.boolean()
		default:
			return false
		}
		return true
	})
}
