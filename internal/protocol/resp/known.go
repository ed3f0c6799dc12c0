package resp

import (
	"cmp"
	"math"
	"regexp"
	"strconv"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

// This file recognises the patterns of limiter libraries that would lose counts on a cluster if they ran as they are written.

// knownScripts are the replacements of scripts that overwrite what they have read. A new version of such a script has another digest,
// and runs as it is written until it is added here.
var knownScripts = sync.OnceValue(func() map[digest]*program {
	refund, err := compile([]byte(refundScript))
	if err != nil {
		panic(err)
	}
	refund.size = 0 // all nodes have it
	of := func(text string) digest { return digest([]byte(text)) }
	return map[digest]*program{
		of("f52a5b566060d79fd321d695df55bc918339c4aa"): {native: allowAll, effects: limits},  // go-redis/redis_rate 10: AllowN
		of("054143318f521948424aa25df61d7f7ba835a9d7"): {native: allowSome, effects: limits}, // go-redis/redis_rate 10: AllowAtMost
		of("c43d1245d5500bac51b51a1703d337401846a9fc"): refund,                               // @fastify/rate-limit 11: decr
	}
})

// refundScript takes one call from a window, which is at least empty, and returns the count and the time that is left.
const refundScript = `
local count = tonumber(redis.call('GET', KEYS[1]) or 0)
if count > 0 then
	count = redis.call('DECR', KEYS[1])
	redis.call('PEXPIRE', KEYS[1], ARGV[1], 'NX')
end
return {count, math.max(redis.call('PTTL', KEYS[1]), 0)}`

// djangoWindow matches the keys of django-ratelimit: the version of the cache, rl, and a digest.
var djangoWindow = regexp.MustCompile(`:\d+:rl:[0-9a-f]{32,128}($|` + markDatabase + `)`)

// rateCall is a call of redis_rate: a key, and the arguments burst, rate, period in seconds, and cost.
type rateCall struct {
	key         []byte
	burst, cost int64
	interval    float64 // seconds per token
	limit       ratelimit.Limit
}

var errRateCall = api.Invalid("script", "of redis_rate needs a key, and a burst, a rate, a period of at least 1 ms and a cost")

func (c *conn) parseRateCall(keys, argv [][]byte) (call rateCall, err error) {
	if c.caller != nil && !c.caller.May(access.Consume) {
		_, err = c.server.Gateway.Admit(c.caller, access.Consume, c.now)
		return call, err
	}
	if len(keys) != 1 || len(argv) != 4 {
		return call, errRateCall
	}
	burst, burstErr := strconv.ParseInt(alias(argv[0]), 10, 64)
	rate, rateErr := strconv.ParseInt(alias(argv[1]), 10, 64)
	period, periodErr := strconv.ParseFloat(alias(argv[2]), 64)
	cost, costErr := strconv.ParseInt(alias(argv[3]), 10, 64)
	valid := period >= 0.001 && period <= api.MaxTokens && rate > 0 && max(rate, cost) <= api.MaxTokens && cost >= -api.MaxTokens
	if cmp.Or(burstErr, rateErr, periodErr, costErr) != nil || !valid {
		return call, errRateCall
	}
	call = rateCall{key: keys[0], burst: burst, cost: cost, interval: period / float64(rate)}
	ms := int64(math.Round(period * 1000))
	for rate *= 1000; rate%10 == 0 && ms%10 == 0; { // the same rate per whole seconds
		rate, ms = rate/10, ms/10
	}
	call.limit, err = c.throttle.limit(max(burst, 1)-1, rate, ms)
	return call, err
}

// allowAll takes the whole cost from a bucket, or nothing.
func allowAll(c *conn, keys, argv [][]byte) error {
	call, err := c.parseRateCall(keys, argv)
	if err != nil {
		return err
	}
	return c.answerRateCall(&call, false)
}

// allowSome takes as much of the cost as the bucket has.
func allowSome(c *conn, keys, argv [][]byte) error {
	call, err := c.parseRateCall(keys, argv)
	if err != nil {
		return err
	}
	return c.answerRateCall(&call, true)
}

// answerRateCall replies with the tokens taken, the tokens left, the seconds to wait or -1, and the seconds until the bucket is full.
func (c *conn) answerRateCall(call *rateCall, some bool) error {
	defer c.throttle.pipeline.End()
	taken := call.cost
	if call.burst < 1 { // such a bucket allows nothing
		taken = 0
	}
	d, err := c.decide(c.tenant, call.key, &call.limit, taken*ratelimit.Token)
	for err == nil && some && !d.Allowed && taken > 1 {
		taken = max(min(taken-1, d.Remaining/ratelimit.Token), 1)
		d, err = c.decide(c.tenant, call.key, &call.limit, taken*ratelimit.Token)
	}
	if err != nil {
		return err
	}
	left, wait := d.Remaining/d.Unit.Scale(), -1.0
	if !d.Allowed || call.burst < 1 {
		c.became(api.GatewayDenied)
		wait = d.RetryAfter.Seconds()
		if d.RetryAfter == ratelimit.Never || call.burst < 1 { // redis_rate cannot say never
			wait = min(float64(max(call.cost, 1))*call.interval, time.Duration(math.MaxInt64/2).Seconds())
		}
		taken, left = 0, 0
	}
	c.out.array(4)
	c.out.integer(taken)
	c.out.integer(left)
	c.out.text(strconv.FormatFloat(wait, 'f', -1, 64))
	c.out.text(strconv.FormatFloat(d.Reset.Seconds(), 'f', -1, 64))
	return nil
}
