package ratelimit

import (
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/fnv"
	"math"
	"strings"
)

// ForgetIdlePrefix begins the name of an agent that the nodes forget, as under Policy.ForgetIdle. If
// its limit comes with the request, they wait only for twice the time in which its bucket fills. The
// prefix can also begin the name of such a limit, and then concerns only the buckets of that limit.
const ForgetIdlePrefix = "forget-idle:"

// ErrInvalidInline is the kind of every error of ParseInline.
var ErrInvalidInline = errors.New("invalid inline policy")

// inlineName is the name of a policy that a caller sent with its request.
const inlineName = "inline"

// maxInlineName bounds a limit's name in the key of a bucket, because release 0.9.0 rejects longer keys.
const maxInlineName = 39

// namedMark begins the form of a limit with a name. It is no valid varint, so versions without names
// do not take the key for a limit.
const namedMark = "\x80\x00"

// besideMark ends the form of a limit with IsBeside. No varint ends with this byte.
const besideMark = "\x80"

// InlineName returns the form of a limit's name that nodes store and show. A long name keeps its
// beginning, and ends with a tilde and a hash of the whole name. The result is its own stored form.
func InlineName(name string) string {
	if len(name) <= maxInlineName {
		return name
	}
	hash := fnv.New64a()
	_, _ = hash.Write([]byte(name)) // never fails
	suffix := fmt.Sprintf("~%012x", hash.Sum64()*0x9e3779b97f4a7c15>>16)
	return strings.ToValidUTF8(name[:maxInlineName-len(suffix)], "") + suffix
}

// AppendInlineName appends the part of AppendInline that all limits with the name of l share.
func (l *Limit) AppendInlineName(b []byte) []byte {
	if l.Name == "" {
		return b
	}
	return append(append(append(b, namedMark...), byte(len(l.Name))), l.Name...)
}

// CutInlineName splits the form of a limit into its name and the rest.
func CutInlineName(s string) (name, rest string) {
	tail, isNamed := strings.CutPrefix(s, namedMark)
	if !isNamed || tail == "" || tail[0] == 0 || int(tail[0]) > min(maxInlineName, len(tail)-1) {
		return "", s
	}
	end := 1 + int(tail[0])
	return tail[1:end], tail[end:]
}

// CountsWith reports whether two inline limits of an agent count each other's consumption. Limits
// with different names never do, and limits with the same name always do. Limits without a name do if
// their numbers are equal. Two fixed windows need only the same period, because Envoy has no names,
// and keeps a count when its limit changes.
func (l *Limit) CountsWith(other *Limit) bool { return l.Count() == other.Count() }

// Count identifies the consumption that an inline limit counts; see CountsWith.
type Count struct {
	name                   string
	period, span, capacity int64
	rateNum, rateDen       uint64
}

// Count returns what l shares with the limits that count with it.
func (l *Limit) Count() Count {
	switch {
	case l.Name != "":
		return Count{name: l.Name}
	case l.Period > 0:
		return Count{period: l.Period}
	}
	return Count{span: l.Span, capacity: l.Capacity, rateNum: l.RateNum, rateDen: l.RateDen}
}

// AppendInline appends the form of l that is part of a bucket's key: its name if it has one, and then the capacity in
// tokens, RateNum and RateDen, each a varint. A sliding window has the invalid rate 0/1, and then its length in µs. All
// other fields of an inline policy have their defaults, so equal limits have equal bytes, and every peer can derive
// the limit from the key.
func (l Limit) AppendInline(b []byte) []byte {
	b = l.appendInlineNumbers(l.AppendInlineName(b))
	if l.IsBeside {
		return append(b, besideMark...)
	}
	return b
}

func (l *Limit) appendInlineNumbers(b []byte) []byte {
	if l.Period > 0 {
		return l.appendInlineWindow(b)
	}
	b = binary.AppendUvarint(b, uint64(l.Capacity/Token))
	if l.Span > 0 {
		return binary.AppendUvarint(append(b, 0, 1), uint64(l.Span/1000))
	}
	b = binary.AppendUvarint(b, l.RateNum)
	return binary.AppendUvarint(b, l.RateDen)
}

// ParseInline is the reverse of AppendInline. It rejects invalid limits and non-canonical forms.
func ParseInline(s string) (Limit, error) {
	name, rest := CutInlineName(s)
	rest, isBeside := strings.CutSuffix(rest, besideMark)
	l, err := parseUnnamed(rest)
	if err != nil {
		return Limit{}, err
	}
	l.Name, l.IsBeside = name, isBeside
	return l, nil
}

func parseUnnamed(rest string) (Limit, error) {
	capacity, ok1 := cutUvarint(&rest)
	num, ok2 := cutUvarint(&rest)
	den, ok3 := cutUvarint(&rest)
	if ok1 && ok2 && ok3 && num|den == 0 {
		return parseInlineWindow(capacity, rest)
	}
	if ok1 && ok2 && ok3 && num == 0 && den == 1 {
		return parseSlidingWindow(capacity, rest)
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

// parseSlidingWindow is ParseInline for what follows the rate 0/1.
func parseSlidingWindow(capacity uint64, rest string) (Limit, error) {
	micros, ok := cutUvarint(&rest)
	if !ok || rest != "" || capacity > MaxTokens || micros > maxMicro {
		return Limit{}, fmt.Errorf("%w: not a sliding window", ErrInvalidInline)
	}
	p := windowPolicy(int64(capacity), Decimal(micros), SlidingWindow)
	if err := p.Validate(); err != nil {
		return Limit{}, fmt.Errorf("%w: %w", ErrInvalidInline, err)
	}
	return p.Limit(), nil
}

// CompileInline returns l as the policy it stands for.
func CompileInline(l Limit) *Compiled {
	var p Policy
	switch tokens := l.Capacity / Token; {
	case l.Period > 0:
		p = windowPolicy(tokens, Decimal(l.Period/1000), FixedWindow)
		p.Envoy = &EnvoyTerms{FixedWindow: true} // the spelling that earlier releases showed
	case l.Span > 0:
		p = windowPolicy(tokens, Decimal(l.Span/1000), SlidingWindow)
	default:
		p = readable(inlinePolicy(tokens, l.RateNum, l.RateDen))
	}
	if l.IsLeftToPool() {
		p.Name = SourcePool
	}
	c := &Compiled{Policy: p, Limit: l, Inline: true, Single: true, Plan: singlePlan(&p)}
	if l.IsBeside {
		c.Limited, c.Single = true, false
		c.Rule = c.Plan.Rules[0]
		c.Rule.Name = cmp.Or(l.Name, CapacityName)
		c.Rule.Label = inlineName + "/" + c.Rule.Name
		c.Rule.IsInline, c.Rule.Compiled = true, c
	}
	return c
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

// LeftToPool is the limit of a model call that only a pool limits. It denies nothing. Its bucket
// counts those calls apart, so that they do not use up the default limit of their agent.
var LeftToPool = (&Policy{Capacity: MaxTokens, RefillRate: Whole(MaxTokens), IntervalSeconds: Whole(1)}).Limit()

// IsLeftToPool reports whether l is LeftToPool, and thus no limit that a caller has sent.
func (l *Limit) IsLeftToPool() bool {
	return l.Capacity == LeftToPool.Capacity && l.RateNum == LeftToPool.RateNum && l.RateDen == LeftToPool.RateDen
}
