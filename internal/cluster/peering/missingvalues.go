package peering

import (
	"context"
	"log/slog"
	"strconv"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/platform/task"
)

// fetchValue asks the ready peers for a large value whose head alone is in the store. The question
// is a comparison of that one key.
func (c *Consistency) fetchValue(ctx context.Context, key string) {
	if _, _, err := c.Replica.Registers.Get(key); err == nil {
		return // an earlier call has fetched it, or a write has replaced it
	}
	for _, m := range c.readyPeers() {
		found, _, err := c.step(ctx, m, antientropy.Range{Kind: crdt.KindRegister, Prefix: key, Upto: key}, c.Replica.Peers.Stored())
		if err == nil && found.Repaired > 0 {
			c.checkAndLog(ctx, m) // other values are probably missing, too
			return
		}
	}
	c.lostValues.Log(c.Log, slog.LevelError, time.Now(),
		"no ready peer has the missing value of "+strconv.Quote(key)+": start a member that has it, or write or delete the key")
	task.Sleep(ctx, c.PullInterval)
	select {
	case <-c.Replica.Node.Store.MissingValues(): // this attempt has reported the key again
	default:
	}
}
