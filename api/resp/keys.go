package resp

import (
	"errors"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

// runGet answers GET key.
func runGet(c *conn, tenant string, args [][]byte) {
	if rec, found, ok := c.read(tenant, args[1]); ok {
		c.value(&rec, found)
	}
}

// runMultiGet answers MGET key... It sends long replies while it reads.
func runMultiGet(c *conn, tenant string, args [][]byte) {
	for _, arg := range args[1:] {
		if err := api.CheckKey("key", alias(arg)); err != nil {
			c.refuse(err)
			return
		}
	}
	c.out.array(len(args) - 1)
	for _, arg := range args[1:] {
		rec, err := c.server.Store.GetKey(c.server.ctx, tenant, string(arg))
		if err != nil && !errors.Is(err, api.ErrNotFound) {
			text, _ := c.server.Gateway.Explain(c.server.ctx, err)
			c.out.fail(codeOf(err), text)
			continue
		}
		c.value(&rec, err == nil)
		if len(c.out.b) >= pipeBuffer && !c.send() {
			c.closes = true
			return
		}
	}
}

// maxExistsBytes bounds the values that one EXISTS loads. Unlike those of MGET, the client does not have to receive them.
const maxExistsBytes = 64 << 20

// runExists answers EXISTS key... It reads a repeated key once.
func runExists(c *conn, tenant string, args [][]byte) {
	n, loaded, exists := int64(0), 0, map[string]bool{}
	for _, arg := range args[1:] {
		found, known := exists[alias(arg)]
		if !known {
			if loaded > maxExistsBytes {
				c.reject("the values of these keys have more than %d bytes: send EXISTS with fewer keys", maxExistsBytes)
				return
			}
			rec, there, ok := c.read(tenant, arg)
			if !ok {
				return
			}
			found, exists[alias(arg)], loaded = there, there, loaded+len(rec.Value)
		}
		if found {
			n++
		}
	}
	c.out.integer(n)
}

func runType(c *conn, tenant string, args [][]byte) {
	if _, found, ok := c.read(tenant, args[1]); ok && found {
		c.out.simple("string")
	} else if ok {
		c.out.simple("none")
	}
}

// runTTL answers TTL and PTTL: -2 without a key, -1 without an expiry.
func runTTL(c *conn, tenant string, args [][]byte) {
	rec, found, ok := c.read(tenant, args[1])
	switch {
	case !ok:
	case !found:
		c.out.integer(-2)
	case rec.ExpiresAt == 0:
		c.out.integer(-1)
	default:
		left := max(rec.ExpiresAt-c.now.UnixMilli(), 0)
		if args[0][0] == 'T' {
			left = (left + 500) / 1000
		}
		c.out.integer(left)
	}
}

// read reads a key. If that fails, it replies with the error, and ok is false.
func (c *conn) read(tenant string, key []byte) (rec api.Record, found, ok bool) {
	err := api.CheckKey("key", alias(key))
	if err == nil {
		rec, err = c.server.Store.GetKey(c.server.ctx, tenant, string(key))
	}
	if err != nil && !errors.Is(err, api.ErrNotFound) {
		c.refuse(err)
		return rec, false, false
	}
	return rec, err == nil, true
}

func (c *conn) value(rec *api.Record, found bool) {
	switch {
	case !found:
		c.out.null()
	case rec.Counter:
		c.out.text(strconv.FormatInt(rec.Number, 10))
	default:
		c.out.bulk(rec.Value)
	}
}

// setting is what SET key value [NX | XX] [EX seconds | PX milliseconds] asks for.
type setting struct {
	ttl    time.Duration
	nx, xx bool
}

func parseSet(options [][]byte) (s setting, err error) {
	for i := 0; i < len(options); i++ {
		switch word := option(options[i]); word {
		case "NX":
			s.nx = true
		case "XX":
			s.xx = true
		case "EX", "PX":
			if i++; i == len(options) || s.ttl != 0 {
				return s, api.Invalid("SET", "has a syntax error: want one time after EX or PX")
			}
			if s.ttl, err = parseTTL(options[i], word == "EX"); err != nil {
				return s, err
			}
			if s.ttl <= 0 {
				return s, api.Invalid("expire time", "must be positive")
			}
		default:
			return s, api.Invalid("SET", "has the options EX, PX, NX and XX only")
		}
	}
	if s.nx && s.xx {
		return s, api.Invalid("SET", "accepts NX or XX, not both")
	}
	return s, nil
}

// maxTTL is the longest time until a key expires.
const maxTTL = 10 * 365 * 24 * time.Hour

func parseTTL(arg []byte, seconds bool) (time.Duration, error) {
	n, err := strconv.ParseInt(alias(arg), 10, 64)
	unit := time.Millisecond
	if seconds {
		unit = time.Second
	}
	if err != nil || n > int64(maxTTL/unit) {
		return 0, api.Invalid("expire time", "must be a whole number, and at most 10 years")
	}
	return time.Duration(max(n, -1)) * unit, nil
}

func runSet(c *conn, tenant string, args [][]byte) {
	s, err := parseSet(args[3:])
	if err != nil {
		c.refuse(err)
		return
	}
	put := api.Put{Key: string(args[1]), Value: slices.Clone(args[2]), ContentType: wire.ContentTypeBytes, TTL: s.ttl}
	if !s.nx && !s.xx && c.pending(args[1]) == wire.OpPut {
		c.write(replySet, tenant, api.Operation{Op: wire.OpPut, Put: put})
		return
	}
	rec, found, ok := c.readForWrite(tenant, args[1])
	if !ok {
		return
	}
	switch {
	case s.nx && found, s.xx && !found:
		c.flushWrites()
		c.out.null()
		return
	case found && rec.Counter: // the store does not replace a counter
		c.write(replySet, tenant, api.Operation{Op: wire.OpDelete, Put: api.Put{Key: put.Key}}, api.Operation{Op: wire.OpPut, Put: put})
		return
	case s.nx:
		put.Cond.NoneMatch = anyVersion
	case s.xx:
		put.Cond.Match = anyVersion
	}
	c.write(replySet, tenant, api.Operation{Op: wire.OpPut, Put: put})
}

var anyVersion = []string{"*"}

func runDelete(c *conn, tenant string, args [][]byte) {
	ops := make([]api.Operation, 0, len(args)-1)
	for _, arg := range args[1:] {
		if err := api.CheckKey("key", alias(arg)); err != nil {
			c.refuse(err)
			return
		}
		ops = append(ops, api.Operation{Op: wire.OpDelete, Put: api.Put{Key: string(arg)}})
	}
	c.write(replyCount, tenant, ops...)
}

// runIncrement answers INCR, INCRBY, DECR and DECRBY.
func runIncrement(c *conn, tenant string, args [][]byte) {
	by := int64(1)
	if len(args) == 3 {
		var err error
		if by, err = strconv.ParseInt(alias(args[2]), 10, 64); err != nil {
			c.refuse(errInteger)
			return
		}
	}
	if args[0][0] == 'D' {
		if by == math.MinInt64 {
			c.refuse(errInteger)
			return
		}
		by = -by
	}
	key := string(args[1])
	increment := api.Operation{Op: wire.OpIncrement, Put: api.Put{Key: key}, By: by}
	if c.pending(args[1]) == wire.OpIncrement {
		c.write(replyNumber, tenant, increment)
		return
	}
	rec, found, ok := c.readForWrite(tenant, args[1])
	if !ok {
		return
	}
	if found && !rec.Counter { // SET has stored a number, from which the counter continues
		if _, err := strconv.ParseInt(string(rec.Value), 10, 64); err != nil {
			c.refuse(errNoNumber)
			return
		}
		if err := c.server.Store.CountKey(c.server.ctx, tenant, key); err != nil {
			c.refuse(err)
			return
		}
	}
	c.write(replyNumber, tenant, increment)
}

var errNoNumber = api.Invalid("value", "is not an integer or out of range")
