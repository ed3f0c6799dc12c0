package resp

import (
	"context"
	"slices"
	"time"
)

// Decider executes a write on the deciding node of its key. A Store may implement it.
type Decider interface {
	// SetNew stores a value unless the key exists, and returns when the result is on disk.
	SetNew(ctx context.Context, tenant, key string, value []byte, ttl time.Duration) (done bool, err error)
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

// decideElsewhere answers such a command in a cluster, so that it has one winner. It reports false
// for all other commands.
func (c *conn) decideElsewhere(keys []string, args [][]byte) bool {
	store, decides := c.server.Store.(Decider)
	if !decides || len(keys) != 1 || !c.server.Store.Clustered() {
		return false
	}
	s, is := c.newKeySetting(keys[0], args)
	if !is {
		return false
	}
	var ttl time.Duration
	if s.expiresAt != 0 {
		ttl = time.Duration(max(s.expiresAt-c.millis(), 1)) * time.Millisecond
	}
	start := len(c.out.b)
	done, err := store.SetNew(c.server.ctx, c.tenant, keys[0], slices.Clone(args[2]), ttl)
	switch counts := alias(args[0]) == "SETNX"; {
	case counts && done:
		c.out.integer(1)
	case counts:
		c.out.integer(0)
	case done:
		c.out.ok()
	default:
		c.out.null()
	}
	c.finish(start, err)
	return true
}
