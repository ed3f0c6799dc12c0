package peering

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/antientropy"
)

const (
	// slowPush is the duration of a push from which the peer counts as behind.
	slowPush = time.Second
	// backlogBytes bounds the pushes that are condensed together.
	backlogBytes = 4 << 20
	// slowestLink is the bytes per second below which a push counts as lost.
	slowestLink = 8 << 10
)

// timeoutOfPush returns how long a peer may take to answer, while bytes are on their way to it.
// Gossip ends the pushes to a failed peer earlier.
func (c *Client) timeoutOfPush(to crdt.NodeID, bytes int) time.Duration {
	travel := time.Duration(bytes) * time.Second / slowestLink
	return min(c.Distances.Timeout(to, pushTimeout)+travel, streamSilence/2)
}

// condense returns the bodies for a backlog of framed pages, and whether they omit outdated rows.
func condense(frames []byte) (bodies [][]byte, isShorter bool, err error) {
	pages, err := decodeFrames(frames)
	if err != nil {
		return nil, false, err
	}
	pages, isShorter = antientropy.Condense(pages)
	return Frames(pages...), isShorter, nil
}
