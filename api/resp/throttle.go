package resp

import (
	"cmp"
	"errors"
	"strconv"
	"time"
	"unsafe"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/ratelimit"
)

// throttle is the memory of CL.THROTTLE on a connection.
type throttle struct {
	limits   [8]knownLimit
	last     lastThrottle
	pipeline api.Pipeline
	request  ratelimit.Request
	states   []ratelimit.LimitState
}

// knownLimit is a limit that a client has sent. Programs use few, and compiling one costs as much as a decision.
type knownLimit struct {
	burst, count, period int64
	limit                ratelimit.Limit
}

// limit returns the bucket for the arguments of CL.THROTTLE.
func (t *throttle) limit(burst, count, period int64) (ratelimit.Limit, error) {
	known := &t.limits[uint64(burst+31*count+1031*period)%uint64(len(t.limits))]
	if known.burst == burst && known.count == count && known.period == period && known.limit.Capacity > 0 {
		return known.limit, nil
	}
	if burst < 0 || burst >= api.MaxTokens {
		return ratelimit.Limit{}, api.Invalid("max_burst", "must be between 0 and %d", int64(api.MaxTokens)-1)
	}
	limit, err := api.InlineLimit(burst+1, count, period)
	if err == nil {
		*known = knownLimit{burst, count, period, limit}
	}
	return limit, err
}

var errInteger = api.Invalid("argument", "is not an integer")

// runThrottle answers CL.THROTTLE key max_burst count period [quantity] as redis-cell does.
func runThrottle(c *conn, tenant string, args [][]byte) {
	var n [4]int64
	n[3] = 1
	for i, arg := range args[2:] {
		v, err := strconv.Atoi(alias(arg)) // which is faster than ParseInt
		if err != nil {
			c.refuse(errInteger)
			return
		}
		n[i] = int64(v)
	}
	limit, err := c.throttle.limit(n[0], n[1], n[2])
	if quantity := n[3]; err == nil && (quantity < 0 || quantity > api.MaxTokens) {
		err = api.Invalid("quantity", "must be between 0 and %d", int64(api.MaxTokens))
	}
	if err != nil {
		c.refuse(err)
		return
	}
	c.throttle.last.remember(args, limit, n[3]*ratelimit.Token)
	c.consume(tenant, args[1], &limit, n[3]*ratelimit.Token)
	c.throttle.pipeline.End()
}

// consume answers with the decision about tokens of a key.
func (c *conn) consume(tenant string, key []byte, limit *ratelimit.Limit, tokens int64) {
	q := &c.throttle.request
	*q = ratelimit.Request{
		Tenant: tenant, Agent: alias(key), Tokens: tokens, Calls: ratelimit.Token, Inline: *limit, Limits: c.throttle.states[:0],
	}
	if err := cmp.Or(api.CheckAgent("key", q.Agent), api.PermitAgent(c.caller, q.Agent), api.PermitOwnLimit(c.caller)); err != nil {
		c.refuse(err)
		return
	}
	ctx := c.server.ctx
	if q.Tokens == 0 {
		q.Calls = 0
		d, err := c.server.Limiter.Peek(ctx, q)
		c.decided(&d, err)
		return
	}
	d, err := c.throttle.pipeline.Consume(ctx, q)
	if errors.Is(err, api.ErrInvalid) { // more than the bucket can hold is a denial for Redis
		if now, peekErr := c.server.Limiter.Peek(ctx, q); peekErr == nil && now.Capacity < q.Tokens {
			now.Allowed, now.RetryAfter = false, ratelimit.Never
			d, err = &now, nil
		}
	}
	c.decided(d, err)
	if d != nil && d.Limits != nil {
		clear(d.Limits) // do not keep policies alive
		c.throttle.states = d.Limits
	}
}

// decided writes a decision: limited, limit, remaining, seconds to wait (-1 if allowed or impossible), seconds until full.
func (c *conn) decided(d *api.Decision, err error) {
	if err != nil {
		c.refuse(err)
		return
	}
	limited, wait := int64(0), int64(-1)
	if !d.Allowed {
		c.became(api.GatewayDenied)
		limited = 1
		if d.RetryAfter != ratelimit.Never {
			wait = seconds(exactly(d, d.Tokens-d.Remaining, d.RetryAfter))
		}
	}
	scale := d.Unit.Scale()
	c.out.array(5)
	c.out.integer(limited)
	c.out.integer(d.Capacity / scale)
	c.out.integer(d.Remaining / scale)
	c.out.integer(wait)
	c.out.integer(seconds(exactly(d, d.Capacity-d.Remaining, d.Reset)))
}

// exactly returns the time in which the bucket gains an amount. The decision has rounded it up to a millisecond, and more with
// peers, which would add a second to the reply. A much longer time in the decision has other reasons, such as debt.
func exactly(d *api.Decision, amount int64, rounded time.Duration) time.Duration {
	const rounding = 5 * time.Millisecond
	exact := time.Duration(float64(d.Window) * float64(amount) / float64(d.Capacity))
	if d.Fixed || exact > rounded || exact < rounded-rounding {
		return rounded
	}
	return exact
}

// seconds rounds as redis-cell does: up, but without fractions of a millisecond.
func seconds(d time.Duration) int64 {
	return int64((d.Truncate(time.Millisecond) + time.Second - 1) / time.Second)
}

// alias is b as a string without a copy, valid until the command is answered.
func alias(b []byte) string { return unsafe.String(unsafe.SliceData(b), len(b)) }
