package resp

import (
	"cmp"
	"errors"
	"slices"
	"strconv"
	"strings"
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
	peeked   api.Decision
	refills  []string // the agents that the present command has deleted; their buckets are filled if it succeeds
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
		v, err := strconv.Atoi(alias(arg)) // Atoi is faster than ParseInt.
		if err != nil {
			c.refuse(errInteger)
			return
		}
		n[i] = int64(v)
	}
	limit, err := c.throttle.limit(n[0], n[1], n[2])
	if quantity := n[3]; err == nil && (quantity < -api.MaxTokens || quantity > api.MaxTokens) {
		err = api.Invalid("quantity", "must be between -%[1]d and %[1]d", int64(api.MaxTokens))
	}
	if err != nil {
		c.refuse(err)
		return
	}
	if c.server.Edge != nil {
		c.consumeAtEdge(tenant, args, &limit, n[3]*ratelimit.Token)
		return
	}
	c.throttle.last.remember(args, limit, n[3]*ratelimit.Token)
	c.consume(tenant, args[1], &limit, n[3]*ratelimit.Token)
	c.throttle.pipeline.End()
}

// consume answers with the decision about tokens of a key.
func (c *conn) consume(tenant string, key []byte, limit *ratelimit.Limit, tokens int64) {
	c.decided(c.decide(tenant, key, limit, tokens))
}

// consumeAtEdge is consume on an edge node. The home decides what this node cannot, also about more tokens than the bucket can hold.
func (c *conn) consumeAtEdge(tenant string, args [][]byte, limit *ratelimit.Limit, tokens int64) {
	d, err := c.decide(tenant, args[1], limit, tokens)
	if errors.Is(err, api.ErrUnavailable) || errors.Is(err, api.ErrInvalid) {
		c.forwardLater(commands["CL.THROTTLE"], args)
		c.forwarded.buckets = tokens <= 0 // the home decides a consumption as it would for a caller of the API
		return
	}
	if !c.server.throttled.Load() { // a store would move the cache line between the cores
		c.server.throttled.Store(true)
	}
	c.decided(d, err)
}

// decide takes tokens from the bucket of a key, or returns them if they are negative. The decision is valid until the next one.
func (c *conn) decide(tenant string, key []byte, limit *ratelimit.Limit, tokens int64) (*api.Decision, error) {
	t := &c.throttle
	limiter := c.server.Limiter
	ctx := c.server.ctx
	clear(t.states) // do not keep policies alive
	q := &t.request
	*q = ratelimit.Request{
		Tenant: tenant, Agent: agentNames.name(alias(key), c.database), Tokens: tokens, Calls: ratelimit.Token, Inline: *limit,
		Limits: t.states[:0],
	}
	err := cmp.Or(api.PermitAgent(c.caller, q.Agent), api.PermitOwnLimit(c.caller))
	if err == nil && tokens < 0 {
		q.Agent = strings.Clone(q.Agent)
		q.Tokens = -tokens
		q.Calls = 0
		if err = api.PermitRefund(c.caller); err == nil {
			_, err = limiter.Refund(ctx, q, nil)
			err = c.refundError(err)
		}
	}
	if err != nil {
		return nil, err
	}
	if tokens <= 0 {
		q.Tokens, q.Calls = 0, 0
		t.peeked, err = limiter.Peek(ctx, q)
		return &t.peeked, err
	}
	d, err := t.pipeline.Consume(ctx, q)
	if err != nil && errors.Is(err, api.ErrInvalid) { // more than the bucket can hold is a denial for Redis
		if now, peekErr := limiter.Peek(ctx, q); peekErr == nil && now.Capacity < q.Tokens {
			now.Allowed, now.RetryAfter = false, ratelimit.Never
			t.peeked = now
			d, err = &t.peeked, nil
		}
	}
	if d != nil && d.Limits != nil {
		t.states = d.Limits
	}
	return d, err
}

// refundError returns the error of a refund for the client. A refund that misses the disk stays in memory. An edge node refunds
// nothing, and leaves the command to its home.
func (c *conn) refundError(err error) error {
	if errors.Is(err, api.ErrUnavailable) && c.server.Edge == nil {
		return afterWrite(err)
	}
	return err
}

// redis-cell keeps a bucket in a key that expires when the bucket is full. So EXISTS, TYPE and TTL see such a bucket, and DEL fills it.
// Scripts cannot call CL.THROTTLE, and do not see its keys. Nor does a deciding node; see transactionUsesBucket.

// throttledAgent returns the agent of a key, if the caller could send CL.THROTTLE for it.
func (c *conn) throttledAgent(key []byte) (agent string, ok bool) {
	if c.running != nil || c.remote != nil {
		return "", false
	}
	agent = agentNames.name(string(key), c.database)
	return agent, c.caller.ReachesAgent(agent) && api.PermitRefund(c.caller) == nil
}

// onlyThrottles reports whether the scope of the caller has a key as an agent, and not in the store.
func (c *conn) onlyThrottles(name string, key []byte) bool {
	_, ok := c.throttledAgent(key)
	return ok && !c.reachesKey(name)
}

// readOrThrottled reads a key of the store by its name. If there is none, it describes the bucket of the key.
func (c *conn) readOrThrottled(name string, key []byte) (rec api.Record, found bool, err error) {
	if c.reachesKey(name) {
		if rec, found, err = c.readHead(name); found || err != nil {
			return rec, found, err
		}
	}
	agent, ok := c.throttledAgent(key)
	if !ok {
		return rec, false, nil
	}
	left, err := c.server.Limiter.UntilFull(c.tenant, agent)
	return api.Record{ExpiresAt: c.millis() + min(left.Milliseconds(), maxLifetime)}, left > 0, err
}

// deleteThrottled notes that the bucket of a key is to be filled, and reports whether it lacks tokens.
func (c *conn) deleteThrottled(key []byte) (found bool, err error) {
	agent, ok := c.throttledAgent(key)
	if !ok {
		return false, nil
	}
	left, err := c.server.Limiter.UntilFull(c.tenant, agent)
	if left == 0 || slices.Contains(c.throttle.refills, agent) {
		return false, err
	}
	c.throttle.refills = append(c.throttle.refills, agent)
	return true, err
}

// refillThrottled fills the buckets that deleteThrottled has noted.
func (c *conn) refillThrottled() error {
	for _, agent := range c.throttle.refills {
		if err := c.server.Limiter.FillSent(c.server.ctx, c.tenant, agent); err != nil {
			return c.refundError(err)
		}
	}
	c.throttle.refills = nil
	return nil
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
