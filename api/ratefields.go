package api

import (
	"math/bits"
	"net/http"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
)

// The RateLimit fields of draft-ietf-httpapi-ratelimit-headers-11, RFC 9651 lists of one String item, appended by hand
// since every decision carries them; a test parses them with a structured-fields library.
//
//	RateLimit-Policy: "default";q=1000;w=3600;clawd-unit="llm-tokens"
//	RateLimit: "default";r=995;t=3582
//
// q is the capacity and w the time in which it refills. t is the effective window: the time in which r tokens refill,
// so that r/t never exceeds the refill rate, and a full bucket shows r=q, t=w; with r=0 it is the time until a token
// can be had. The draft's unit without qu is requests, and no unit of tokens is registered, hence the vendor parameter.
// If an agent has several limits, the fields are about the one that denied for longest, else about the one with the least
// left. t of a budget is the time until its next period, and t of a sliding window the time until its next token returns.
//
// On a denial Retry-After is the time until the same request can pass. If the request exceeds what is left, that can be sooner
// than t, which the draft advises against: a client with 50 of 100 tokens that asks for 51 would wait fifty times too long for
// the one it lacks. Neither value has jitter: buckets refill continuously and each from its own level, so there is no instant
// at which many clients may continue together.

// appendPolicyField appends the value of RateLimit-Policy.
func appendPolicyField(b []byte, d *Decision) []byte {
	b = wire.AppendHeaderString(b, policyName(d))
	b = append(b, ";q="...)
	b = strconv.AppendInt(b, d.Capacity/wire.HeaderGrain(d.Unit), 10)
	b = append(b, ";w="...)
	b = strconv.AppendInt(b, seconds(d.Window), 10)
	return append(b, wire.HeaderUnit(d.Unit)...)
}

// appendRateField appends the value of RateLimit.
func appendRateField(b []byte, d *Decision) []byte {
	b = wire.AppendHeaderString(b, policyName(d))
	b = append(b, ";r="...)
	b = strconv.AppendInt(b, d.Remaining/wire.HeaderGrain(d.Unit), 10)
	b = append(b, ";t="...)
	return strconv.AppendInt(b, seconds(effectiveWindow(d)), 10)
}

// effectiveWindow is t. Window is the time for the whole capacity, rounded up to a nanosecond, so its share for r tokens
// is rounded down, so that whole seconds are not rounded up.
func effectiveWindow(d *Decision) time.Duration {
	if d.Fixed {
		return d.Reset
	}
	if d.Next > 0 {
		return d.Next
	}
	one := wire.HeaderGrain(d.Unit)
	if r := d.Remaining - d.Remaining%one; r > 0 {
		return share(d.Window, r, d.Capacity)
	}
	if !d.Allowed {
		return d.RetryAfter
	}
	return share(d.Window, one-d.Remaining, d.Capacity)
}

// share is d·part/whole, for 0 ≤ part ≤ whole.
func share(d time.Duration, part, whole int64) time.Duration {
	if part >= whole {
		return d
	}
	hi, lo := bits.Mul64(uint64(d), uint64(part))
	n, _ := bits.Div64(hi, lo, uint64(whole)) // hi < whole, since part < whole
	return time.Duration(n)
}

// policyName is the name of the policy in headers and problems.
func policyName(d *Decision) string {
	if d.Policy == "" {
		return ratelimit.SourceInline
	}
	return d.Policy
}

// limitOf and remainingOf are whole tokens, or whole units of what the limit counts, rounded down.
func limitOf(d *Decision) int64     { return d.Capacity / one(d.Unit) }
func remainingOf(d *Decision) int64 { return d.Remaining / one(d.Unit) }

func one(u ratelimit.Unit) int64 {
	if u == ratelimit.Tokens { // nearly always
		return ratelimit.Token
	}
	return u.Scale()
}

// seconds rounds up to whole seconds, at least 1.
func seconds(d time.Duration) int64 { return max(ceilDiv(d, time.Second), 1) }

// millis rounds up to whole milliseconds.
func millis(d time.Duration) int64 { return ceilDiv(d, time.Millisecond) }

func ceilDiv(d, unit time.Duration) int64 {
	if d <= 0 {
		return 0
	}
	return int64((d-1)/unit) + 1
}

// rateFields writes the fields of decisions into headers. It makes one string of all values and remembers the last
// policy's, which on most nodes is also the next one's.
type rateFields struct {
	buf        []byte
	lastPolicy string
}

// set writes the fields of d, and on a denial Retry-After. Headers are set by their canonical keys directly: Set would
// allocate one slice each.
func (f *rateFields) set(h http.Header, d *Decision, legacy bool) {
	b := appendPolicyField(f.buf[:0], d)
	if string(b) != f.lastPolicy {
		f.lastPolicy = string(b)
	}
	b = appendRateField(b[:0], d)
	rate := len(b)
	if !d.Allowed {
		b = strconv.AppendInt(b, seconds(d.RetryAfter), 10)
	}
	f.buf = b
	text := string(b)
	values := make([]string, 0, 3)
	values = append(values, f.lastPolicy, text[:rate], text[rate:])
	h["Ratelimit-Policy"] = values[0:1:1]
	h["Ratelimit"] = values[1:2:2]
	if !d.Allowed {
		h["Retry-After"] = values[2:3:3]
	}
	if legacy {
		setLegacy(h, d)
	}
}

// setLegacy writes the fields that clients from before the draft read. Reset is in seconds from now.
func setLegacy(h http.Header, d *Decision) {
	h.Set("X-RateLimit-Limit", strconv.FormatInt(limitOf(d), 10))
	h.Set("X-RateLimit-Remaining", strconv.FormatInt(remainingOf(d), 10))
	h.Set("X-RateLimit-Reset", strconv.FormatInt(ceilDiv(d.Reset, time.Second), 10))
	if !d.Allowed {
		h.Set("Retry-After-Ms", strconv.FormatInt(retryAfterMS(d), 10))
	}
}

// appendRateFields appends the fields of d to the head of a response on the fast path, and on a denial Retry-After.
func appendRateFields(b []byte, d *Decision, legacy bool) []byte {
	b = append(b, "\r\nRatelimit: "...)
	b = appendRateField(b, d)
	b = append(b, "\r\nRatelimit-Policy: "...)
	b = appendPolicyField(b, d)
	if !d.Allowed {
		b = append(b, "\r\nRetry-After: "...)
		b = strconv.AppendInt(b, seconds(d.RetryAfter), 10)
	}
	if legacy {
		b = appendLegacy(b, d)
	}
	return b
}

// appendLegacy is setLegacy for the fast path.
func appendLegacy(b []byte, d *Decision) []byte {
	b = append(b, "\r\nX-Ratelimit-Limit: "...)
	b = strconv.AppendInt(b, limitOf(d), 10)
	b = append(b, "\r\nX-Ratelimit-Remaining: "...)
	b = strconv.AppendInt(b, remainingOf(d), 10)
	b = append(b, "\r\nX-Ratelimit-Reset: "...)
	b = strconv.AppendInt(b, ceilDiv(d.Reset, time.Second), 10)
	if !d.Allowed {
		b = append(b, "\r\nRetry-After-Ms: "...)
		b = strconv.AppendInt(b, retryAfterMS(d), 10)
	}
	return b
}

// retryAfterMS is the retry_after_ms of a decision: 0 when allowed, and in a denied atomic batch for the checks that
// would have passed alone.
func retryAfterMS(d *Decision) int64 {
	if d.Allowed {
		return 0
	}
	return millis(d.RetryAfter)
}
