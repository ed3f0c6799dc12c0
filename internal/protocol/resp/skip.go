package resp

import (
	"math"

	"github.com/openclaw/clawd/api"
)

// A node cannot hold every command that a client may send. If it closed the connection instead, all
// other commands on that connection would fail, and many clients would connect and send the same
// command again. So the node refuses the command at once, and discards the rest of it as it arrives.

// skipper discards one command, which is an array of strings. It keeps none of its bytes.
type skipper struct {
	active bool
	begun  bool // it has read the number of arguments
	args   int  // whose lengths have not arrived yet
	bytes  int  // that are left of the present argument, with its line break
}

// skip returns how many bytes at the start of b belong to the command. It leaves an incomplete
// length for the next call.
func (s *skipper) skip(b []byte) (size int, err error) {
	for {
		discarded := min(s.bytes, len(b)-size)
		s.bytes -= discarded
		size += discarded
		if s.begun && s.args == 0 && s.bytes == 0 {
			*s = skipper{}
			return size, nil
		}
		kind := byte('*')
		if s.begun {
			kind = '$'
		}
		n, next, err := header(b, size, kind, math.MaxInt)
		if next == 0 {
			return size, err
		}
		size = next
		if s.begun {
			s.args--
			s.bytes = n + len("\r\n")
		} else {
			s.begun, s.args = true, n
		}
	}
}

// refuseUnread refuses the command that has begun, and discards it from its first byte on.
func (c *conn) refuseUnread(err error) {
	c.forward()
	c.counts[api.GatewayAnswered]++
	c.refuse(err)
	c.parser = parser{}
	c.need = 0
	c.skipper = skipper{active: true}
}
