package ratelimit

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"time"
)

// ForgetIdlePrefix begins the name of an agent that the nodes forget, as under Policy.ForgetIdle. If
// its limit comes with the request, they wait only for twice the time in which its bucket fills.
const ForgetIdlePrefix = "forget-idle:"

// ErrInvalidInline is the kind of every error of ParseInline.
var ErrInvalidInline = errors.New("invalid inline policy")

// inlineName is the name of a policy that a caller sent with its request.
const inlineName = "inline"

// AppendInline appends the form of l that is part of a bucket's key: the capacity in tokens, RateNum and RateDen, each a
// varint. All other fields of an inline policy have their defaults, so equal limits have equal bytes, and every peer can
// derive the limit from the key.
func (l Limit) AppendInline(b []byte) []byte {
	if l.Period > 0 {
		return l.appendInlineWindow(b)
	}
	b = binary.AppendUvarint(b, uint64(l.Capacity/Token))
	b = binary.AppendUvarint(b, l.RateNum)
	return binary.AppendUvarint(b, l.RateDen)
}

// ParseInline is the reverse of AppendInline. It rejects invalid limits and non-canonical forms.
func ParseInline(s string) (Limit, error) {
	rest := s
	capacity, ok1 := cutUvarint(&rest)
	num, ok2 := cutUvarint(&rest)
	den, ok3 := cutUvarint(&rest)
	if ok1 && ok2 && ok3 && num|den == 0 {
		return parseInlineWindow(capacity, rest)
	}
	if !ok1 || !ok2 || !ok3 || rest != "" {
		return Limit{}, fmt.Errorf("%w: want three varints", ErrInvalidInline)
	}
	if capacity > MaxTokens || num > maxMicro || den == 0 || den > maxMicro*1000 {
		return Limit{}, fmt.Errorf("%w: number out of range", ErrInvalidInline)
	}
	p := inlinePolicy(int64(capacity), num, den)
	if err := p.Validate(); err != nil {
		return Limit{}, fmt.Errorf("%w: %w", ErrInvalidInline, err)
	}
	l := p.Limit()
	if l.RateNum != num || l.RateDen != den {
		return Limit{}, fmt.Errorf("%w: rate is not reduced", ErrInvalidInline)
	}
	return l, nil
}

// CompileInline returns l as the policy it stands for.
func CompileInline(l Limit) *Compiled {
	p := readable(inlinePolicy(l.Capacity/Token, l.RateNum, l.RateDen))
	if l.Period > 0 {
		p = windowPolicy(l.Capacity/Token, l.Period/int64(time.Second), &EnvoyTerms{FixedWindow: true})
	}
	return &Compiled{Policy: p, Limit: l, Inline: true, Single: true, Plan: singlePlan(&p)}
}

// spans are the intervals in which people state rates, in seconds.
var spans = [...]uint64{1, 60, 3600, 86400}

// readable states the rate of p in usual intervals. A key holds it in lowest terms
// only, where 5 tokens a minute are 0.000001 tokens in 0.000012 seconds. The span
// in which the bucket fills is preferred, then the shortest in which whole tokens
// arrive.
func readable(p Policy) Policy {
	g := gcd(uint64(p.RefillRate), uint64(p.IntervalSeconds))
	tokens, seconds := uint64(p.RefillRate)/g, uint64(p.IntervalSeconds)/g
	if tokens > MaxTokens || seconds > MaxTokens {
		return p
	}
	rate, interval := tokens, seconds
	for i := len(spans) - 1; i >= 0; i-- {
		n := tokens * spans[i] / seconds
		if spans[i]%seconds != 0 || n > MaxTokens {
			continue
		}
		rate, interval = n, spans[i]
		if int64(n) == p.Capacity {
			break
		}
	}
	p.RefillRate, p.IntervalSeconds = Whole(int64(rate)), Whole(int64(interval))
	return p
}

// inlinePolicy is the reverse of Policy.Limit: it finds the smallest R and I in millionths with R/(I·1000) = num/den.
// Any other policy with this rate is a multiple, so this one is valid if any is. An overflow leaves a negative value,
// which Validate rejects.
func inlinePolicy(capacity int64, num, den uint64) Policy {
	k := 1000 / gcd(den, 1000)
	rate := int64(-1)
	if num <= math.MaxInt64/k {
		rate = int64(num * k)
	}
	return Policy{
		Name:            inlineName,
		Capacity:        capacity,
		RefillRate:      Decimal(rate),
		IntervalSeconds: Decimal(den / gcd(den, 1000)),
	}
}

// cutUvarint takes a varint in its shortest form off the front of s.
func cutUvarint(s *string) (uint64, bool) {
	var v uint64
	for i := 0; i < len(*s) && i < binary.MaxVarintLen64; i++ {
		c := (*s)[i]
		if i == binary.MaxVarintLen64-1 && c > 1 {
			return 0, false
		}
		v |= uint64(c&0x7f) << (7 * i)
		if c < 0x80 {
			*s = (*s)[i+1:]
			return v, i == 0 || c != 0
		}
	}
	return 0, false
}
