package wire

import "github.com/openclaw/clawd/ratelimit"

// HeaderUnit returns the parameter of RateLimit-Policy that names a unit. Requests need none.
func HeaderUnit(u ratelimit.Unit) string {
	switch u {
	case ratelimit.Tokens:
		return `;clawd-unit="llm-tokens"`
	case ratelimit.InputTokens:
		return `;clawd-unit="llm-input-tokens"`
	case ratelimit.CachedTokens:
		return `;clawd-unit="llm-cached-tokens"`
	case ratelimit.OutputTokens:
		return `;clawd-unit="llm-output-tokens"`
	case ratelimit.Money:
		return `;clawd-unit="money-millionths"`
	case ratelimit.Concurrency:
		return `;clawd-unit="holds"`
	}
	return ""
}

// HeaderGrain is the amount that counts as 1 in the RateLimit fields, which have only whole
// numbers: a token, a request, or a millionth of a unit of money.
func HeaderGrain(u ratelimit.Unit) int64 {
	if u == ratelimit.Money {
		return u.Scale() / 1_000_000
	}
	return ratelimit.Token
}

// AppendHeaderString appends an RFC 9651 String. It percent-encodes all bytes but printable ASCII.
func AppendHeaderString(b []byte, s string) []byte {
	const hex = "0123456789ABCDEF"
	b = append(b, '"')
	for i := 0; i < len(s); i++ {
		switch c := s[i]; {
		case c < 0x20 || c >= 0x7f:
			b = append(b, '%', hex[c>>4], hex[c&15])
		case c == '"' || c == '\\':
			b = append(b, '\\', c)
		default:
			b = append(b, c)
		}
	}
	return append(b, '"')
}
