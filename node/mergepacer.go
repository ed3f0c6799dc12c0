package node

import (
	"context"
	"time"

	"github.com/openclaw/clawd/internal/platform/task"
)

// A replica merges the rows of peers however many wait for the disk. A node with little memory cannot afford that, so a
// page waits up to mergeTimeout while more than mergeBacklog cells are not flushed.
const (
	mergeBacklog = 30_000
	mergeTimeout = 2 * time.Second
)

// memoryIsScarce reports whether the memory limit has lowered the number of resident agents.
func memoryIsScarce() bool { return memoryDefaults().HotAgents < DefaultHotAgents }

// mergePacer returns the function that delays a page. It does nothing on a node whose memory allows the usual bounds, or while
// the disk refuses writes, when waiting would not help.
func (n *Node) mergePacer() func() {
	if !memoryIsScarce() {
		return func() {}
	}
	return func() {
		ctx, cancel := context.WithTimeout(context.Background(), mergeTimeout)
		defer cancel()
		for ctx.Err() == nil && n.replica.Buckets.Stats(n.now()).Dirty > mergeBacklog {
			if n.health.WritesFail() {
				return
			}
			task.Sleep(ctx, 10*time.Millisecond)
		}
	}
}
