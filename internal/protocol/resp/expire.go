package resp

import (
	"bytes"
	"math"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api"
)

// maxLifetime is when a key expires that should expire later, in ms from now. Limiters with an exponential backoff ask for any time.
const maxLifetime = int64(100 * 365 * 24 * time.Hour / time.Millisecond)

var (
	errTime     = api.Invalid("expire time", "must be a whole number that fits 64 bits as milliseconds")
	errLifetime = api.Invalid("expire time", "must be positive")
)

// clock returns the time of the present command. It stands still in a transaction.
func (c *conn) clock() time.Time {
	if c.tx != nil {
		return c.tx.Now()
	}
	return c.server.Gateway.Date()
}

func (c *conn) millis() int64 { return c.clock().UnixMilli() }

// parseExpiry returns the time that an argument names, in unix ms. It is above 0, which would mean never.
func (c *conn) parseExpiry(arg []byte, seconds, absolute bool) (int64, error) {
	n, ok := parseInteger(arg)
	if seconds {
		n, ok = n*1000, ok && n <= math.MaxInt64/1000 && n >= math.MinInt64/1000
	}
	now, base := c.millis(), int64(0)
	if !absolute {
		base = now
	}
	if !ok || n > math.MaxInt64-base {
		return 0, errTime
	}
	return max(min(base+n, now+maxLifetime), 1), nil
}

// parseLifetime is parseExpiry for the commands that accept only positive numbers.
func (c *conn) parseLifetime(arg []byte, seconds, absolute bool) (int64, error) {
	at, err := c.parseExpiry(arg, seconds, absolute)
	if err == nil && (arg[0] == '-' || arg[0] == '0') {
		err = errLifetime
	}
	return at, err
}

// doExpire answers EXPIRE, PEXPIRE, EXPIREAT and PEXPIREAT key time [NX | XX | GT | LT]...: 1 if the expiry was set.
func doExpire(c *conn, keys []string, args [][]byte) error {
	var nx, xx, gt, lt bool
	for _, arg := range args[3:] {
		switch option(arg) {
		case "NX":
			nx = true
		case "XX":
			xx = true
		case "GT":
			gt = true
		case "LT":
			lt = true
		default:
			return api.Invalid("EXPIRE", "has the options NX, XX, GT and LT only")
		}
	}
	if nx && (xx || gt || lt) || gt && lt {
		return api.Invalid("EXPIRE", "accepts NX alone, or XX with one of GT and LT")
	}
	at, err := c.parseExpiry(args[2], args[0][0] == 'E', bytes.HasSuffix(args[0], []byte("AT")))
	if err != nil {
		return err
	}
	if len(args) > 3 {
		rec, found, err := c.tx.Get(keys[0])
		present := int64(math.MaxInt64) // a key that never expires, or has not arrived yet
		if found && rec.ExpiresAt != 0 {
			present = rec.ExpiresAt
		}
		if expires := present != math.MaxInt64; err != nil || nx && expires || xx && !expires || gt && at <= present || lt && at >= present {
			c.out.integer(0)
			return err
		}
	}
	found, err := c.tx.Expire(keys[0], at)
	c.out.boolean(found)
	return err
}

// doPersist answers PERSIST key: 1 if an expiry was removed.
func doPersist(c *conn, keys []string, _ [][]byte) error {
	rec, found, err := c.tx.Get(keys[0])
	if err == nil {
		_, err = c.tx.Expire(keys[0], 0) // another node may have set an expiry that has not arrived yet
	}
	c.out.boolean(found && rec.ExpiresAt != 0)
	return err
}

// doGetExpire answers GETEX key [EX seconds | PX ms | EXAT time | PXAT time | PERSIST].
func doGetExpire(c *conn, keys []string, args [][]byte) error {
	s, err := c.parseSetting("GETEX", "EX PX EXAT PXAT PERSIST", args[2:])
	if err == nil {
		err = doGet(c, keys, args)
	}
	if err == nil && s.expiry != "" {
		_, err = c.tx.Expire(keys[0], s.expiresAt)
	}
	return err
}

// doTTL answers TTL, PTTL, EXPIRETIME and PEXPIRETIME: -2 without a key, -1 without an expiry.
func doTTL(c *conn, keys []string, args [][]byte) error {
	rec, found, err := c.readOrThrottled(keys[0], args[1])
	n := rec.ExpiresAt
	switch {
	case !found:
		n = -2
	case n == 0:
		n = -1
	default:
		if bytes.HasSuffix(args[0], []byte("TTL")) {
			n = max(n-c.millis(), 0)
		}
		if args[0][0] != 'P' {
			n = (n + 500) / 1000
		}
	}
	c.out.integer(n)
	return err
}

// doTime answers TIME: unix seconds and microseconds.
func doTime(c *conn, _ []string, _ [][]byte) error {
	now := c.clock()
	c.out.array(2)
	c.out.text(strconv.FormatInt(now.Unix(), 10))
	c.out.text(strconv.Itoa(now.Nanosecond() / 1000))
	return nil
}
