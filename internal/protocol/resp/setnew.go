package resp

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
)

// Decider executes writes on the deciding nodes of their keys. A Store may implement it.
type Decider interface {
	// SetNew stores values under different keys, and returns when the results are on disk. The
	// error of a key that exists is api.ErrPrecondition.
	SetNew(ctx context.Context, tenant string, puts []api.Put) []error
}

// maxNewKeys bounds the commands that share their waits. The input buffer bounds their bytes.
const maxNewKeys = 128

// newKeys are consecutive commands that wait to be sent to their deciding nodes.
type newKeys struct {
	tenant string
	puts   []api.Put
	counts []bool // by command: its reply is a number
	start  int    // of their replies in the output
}

// newKeySetting returns the options of a command that sets one key if that key is absent.
func (c *conn) newKeySetting(key string, args [][]byte) (s setting, is bool) {
	switch name := alias(args[0]); {
	case name == "SETNX":
		return s, true
	case name != "SET" || len(args) == 3:
		return s, false
	}
	s, err := c.parseSetting("SET", setOptions, args[3:])
	_, counts := c.opensWindow(key, args[2], &s)
	ended := s.expiresAt != 0 && s.expiresAt <= c.millis()
	return s, err == nil && s.nx && !s.replies && !counts && !ended
}

// decideLater queues such a command in a cluster, so that it has one winner. It reports false for
// all other commands.
func (c *conn) decideLater(keys []string, args [][]byte) bool {
	if len(keys) != 1 || c.multi.open {
		return false
	}
	s, is := c.newKeySetting(keys[0], args)
	if !is {
		return false
	}
	if _, decides := c.server.Store.(Decider); !decides || !c.server.Store.Clustered() {
		return false
	}
	put := api.Put{Key: keys[0], Value: slices.Clone(args[2])}
	if s.expiresAt != 0 {
		put.TTL = time.Duration(max(s.expiresAt-c.millis(), 1)) * time.Millisecond
	}
	q := &c.newKeys
	repeatsKey := slices.ContainsFunc(q.puts, func(other api.Put) bool { return other.Key == put.Key })
	followsRefusal := q.start != len(c.out.b)
	if repeatsKey || followsRefusal || len(q.puts) == maxNewKeys {
		c.decideQueued()
	}
	q.tenant = c.tenant
	q.start = len(c.out.b)
	q.puts = append(q.puts, put)
	q.counts = append(q.counts, alias(args[0]) == "SETNX")
	return true
}

// decideQueued answers the queued commands. Call it before any other command is executed.
func (c *conn) decideQueued() {
	if len(c.newKeys.puts) == 0 {
		return
	}
	q := c.newKeys
	c.newKeys = newKeys{}
	laterRefusals := slices.Clone(c.out.b[q.start:])
	c.out.b = c.out.b[:q.start]
	for i, err := range c.server.Store.(Decider).SetNew(c.server.ctx, q.tenant, q.puts) {
		switch {
		case err != nil && !errors.Is(err, api.ErrPrecondition):
			c.refuse(err)
		case q.counts[i] && err == nil:
			c.out.integer(1)
		case q.counts[i]:
			c.out.integer(0)
		case err == nil:
			c.out.ok()
		default:
			c.out.null()
		}
	}
	c.out.b = append(c.out.b, laterRefusals...)
}
