package resp

import (
	"bytes"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/access"
)

// freeReplyBytes of a connection do not count. Replies are sent at half of this size, so no small reply is ever refused.
const freeReplyBytes = 2 * pipeBuffer

var errUnreadReplies = fmt.Errorf("%w: too many large replies wait for their clients (max-held-bytes): repeat the command",
	api.ErrUnavailable)

// replyMemory is what the unsent replies of a connection have taken from the share of a tenant.
type replyMemory struct {
	payer *access.Caller
	bytes int64
}

// acquireReplyMemory counts the unsent replies. Call it while the present command can still fail without an effect.
func (c *conn) acquireReplyMemory() error { return c.reserveReplyMemory(0) }

// reserveReplyMemory is acquireReplyMemory that includes a reply which has yet to arrive.
func (c *conn) reserveReplyMemory(coming int) error {
	more := int64(len(c.out.b)+coming-freeReplyBytes) - c.unsent.bytes
	if more <= 0 {
		return nil
	}
	if c.unsent.bytes == 0 {
		c.unsent.payer = c.holder.Load()
	}
	if !c.server.replies.TakeAs(c.unsent.payer, more) {
		return errUnreadReplies
	}
	c.unsent.bytes += more
	return nil
}

func (c *conn) releaseReplyMemory() {
	if c.unsent.bytes > 0 {
		c.server.replies.Give(c.unsent.payer.TenantName(), c.unsent.bytes)
		c.unsent = replyMemory{}
	}
}

// dropReply removes the reply that begins at start. It also frees a large buffer, which would otherwise wait for the client uncounted.
func (c *conn) dropReply(start int) {
	c.out.b = c.out.b[:min(start, len(c.out.b))]
	if cap(c.out.b) > freeReplyBytes {
		c.out.b = bytes.Clone(c.out.b)
	}
}
