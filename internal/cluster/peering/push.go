package peering

import (
	"context"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/platform/task"
)

// Push hands pages to the queues of all live peers. Pages that only bill calls may wait there for
// up to gatherFor, unless isUrgent is set.
func (x *Exchange) Push(pages []*antientropy.Page, isUrgent bool) {
	if len(pages) == 0 {
		return
	}
	mono := x.Now().Mono
	content := contentOf(pages)
	if content&hasOthers != 0 {
		x.Peers.urgent.Store(mono)
	}
	mayWait := content == hasCalls && !isUrgent && x.Phase() != health.Draining // the outboxes end with the drain
	for _, frames := range Frames(pages...) {
		x.Peers.broadcast(push{frames: frames, content: content, mayWait: mayWait}, mono)
	}
}

// content says what pages have beside the rows of buckets.
type content uint8

const (
	// hasCalls stands for usage, claims and holds. As with buckets, only their collection waits for
	// an acknowledgement, and a write that needs replicas asks for a confirmation.
	hasCalls content = 1 << iota
	hasOthers
)

func contentOf(pages []*antientropy.Page) (found content) {
	for _, page := range pages {
		for i := range page.Entries {
			switch e := &page.Entries[i]; {
			case e.Kind == crdt.KindBucket:
			case e.Kind == crdt.KindUsage, e.Kind == crdt.KindRegister && isSpaceOfCalls(e.Key[0]):
				found |= hasCalls
			default:
				found |= hasOthers
			}
		}
	}
	return found
}

func isSpaceOfCalls(space byte) bool {
	return space == crdt.SpaceClaim || space == crdt.SpaceOnce || space == crdt.SpaceHold
}

// pageBuffers have the space for encoding a page, whose length stands before it.
var pageBuffers = sync.Pool{New: func() any { return new([]byte) }}

// Frames encodes pages into as few bodies as their size allows.
func Frames(pages ...*antientropy.Page) (bodies [][]byte) {
	space := pageBuffers.Get().(*[]byte)
	defer pageBuffers.Put(space)
	var body []byte
	for _, p := range pages {
		page := p.Append((*space)[:0])
		*space = page
		if len(body) > 0 && len(body)+len(page) > OutboxBody {
			bodies = append(bodies, body)
			body = nil
		}
		body = antientropy.AppendFrame(body, page)
	}
	return append(bodies, body)
}

// IdleLoop sends an empty page to peers that got no page for a while. It shows them that this node consumed nothing and that
// the network works.
func (x *Exchange) IdleLoop(ctx context.Context) error {
	return task.Every(ctx, x.IdleInterval, func() {
		now := x.Now()
		x.Peers.Remind(Frames(x.Replica.Peers.IdlePage(now))[0], now.Mono-x.IdleInterval.Nanoseconds(), now.Mono)
	})
}
