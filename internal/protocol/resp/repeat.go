package resp

import (
	"bytes"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/ratelimit"
)

const (
	// maxTail bounds the arguments that a connection remembers, in bytes. Only numbers with leading zeros are longer.
	maxTail = 128
	// maxRepeats bounds the commands that share a reading of the clock.
	maxRepeats = 64
)

// lastThrottle is the last valid CL.THROTTLE of a connection. Programs send the same one for many keys, and comparing its bytes
// costs less than parsing them.
type lastThrottle struct {
	head, tail []byte // before the length of the key, and after the key
	limit      ratelimit.Limit
	tokens     int64
}

// remember stores a command and its meaning.
func (l *lastThrottle) remember(args [][]byte, limit ratelimit.Limit, tokens int64) {
	head, tail := reply{b: l.head[:0]}, reply{b: append(l.tail[:0], '\r', '\n')}
	head.array(len(args))
	head.bulk(args[0])
	for _, arg := range args[2:] {
		tail.bulk(arg)
	}
	*l = (lastThrottle{head.b, tail.b, limit, tokens})
	if len(l.tail) > maxTail {
		*l = lastThrottle{}
	}
}

// match returns the key and the size of the first command in b, if it is the remembered one with any key. Otherwise size is 0.
func (l *lastThrottle) match(b []byte) (key []byte, size int) {
	if len(l.head) == 0 || !bytes.HasPrefix(b, l.head) {
		return nil, 0
	}
	length, start, _ := header(b, len(l.head), '$', api.MaxNameBytes) // parse reports an error
	end := start + length
	if start == 0 || end > len(b) || !bytes.HasPrefix(b[end:], l.tail) {
		return nil, 0
	}
	return b[start:end], end + len(l.tail)
}

// repeatThrottles answers the commands at the start of b that repeat the remembered one, as execute would. It returns their size.
func (c *conn) repeatThrottles(b []byte) (total int) {
	if c.multi.open {
		return 0
	}
	last := &c.throttle.last
	for range maxRepeats {
		key, size := last.match(b[total:])
		if size == 0 {
			break
		}
		total += size
		c.decideQueued()
		c.counts[api.GatewayAnswered]++
		if tenant, admitted := c.admit(access.Consume); admitted {
			c.consume(tenant, key, &last.limit, last.tokens)
		}
	}
	if total > 0 {
		c.throttle.pipeline.End()
	}
	return total
}
