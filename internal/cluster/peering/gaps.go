package peering

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/platform/task"
)

// After a gap, the receiver pulls. The pushes that arrive meanwhile do not fit yet. If the receiver
// dropped them, they would be the next gap, and each row would travel twice. On a weak link, that
// would never end. So the receiver keeps them, and merges them after the pull.

const (
	// maxEarlyBytes bounds the memory of the pages that wait. A further pull replaces the others.
	maxEarlyBytes = 32 << 20
	pageHeadBytes = 512
	// earlyLife is far below the time for which collection allows a message to be on its way.
	earlyLife = 2 * time.Minute
)

// Gaps has the pushed pages that wait for missing rows, and the runs that need a pull.
type Gaps struct {
	wake  chan struct{} // a run was added to from
	Storm chan struct{} // receives when there are so many gaps that the data may be inconsistent
	limit int           // gaps within a minute that make a storm

	// deletions receives a peer whose answer this node has refused, because it has missed deletions.
	deletions chan membership.Member

	// order keeps new pushes from overtaking the pages that waited. It is taken before mu.
	order sync.RWMutex

	mu    sync.Mutex
	from  map[crdt.Origin]bool
	early []earlyPage // oldest first
	bytes int         // of early
	since int64       // mono ns, of count
	count int

	interrupt context.CancelFunc // see untilGap; may be nil
}

type earlyPage struct {
	*antientropy.Page
	arrived int64 // mono ns
	bytes   int
}

// NewGaps returns an empty set. More than limit gaps within a minute send to Storm.
func NewGaps(limit int) *Gaps {
	return &Gaps{
		wake: make(chan struct{}, 1), Storm: make(chan struct{}, 1), limit: limit,
		from: make(map[crdt.Origin]bool), deletions: make(chan membership.Member, 1),
	}
}

// add keeps a page that does not fit yet, and asks for a pull.
func (g *Gaps) add(page *antientropy.Page, mono int64) {
	g.mu.Lock()
	defer g.mu.Unlock()
	run := page.Run.Origin
	if !g.from[run] {
		g.countLocked(mono)
	}
	g.from[run] = true
	task.Signal(g.wake)
	if g.interrupt != nil {
		g.interrupt()
	}
	size := pageHeadBytes + replication.AheadBytes(page)
	g.early = append(g.early, earlyPage{page, mono, size})
	g.bytes += size
	for g.bytes > maxEarlyBytes {
		g.bytes -= g.early[0].bytes
		g.early[0] = earlyPage{}
		g.early = g.early[1:]
	}
}

// untilGap returns the context of a periodic pull, which a new gap cancels. The answer to that pull
// may end before the first page that waits, and the next pull would then repeat all waiting pages.
// A gap that is open already cancels nothing, so that periodic pulls go on beside a lasting gap.
func (g *Gaps) untilGap(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancel(ctx)
	g.mu.Lock()
	defer g.mu.Unlock()
	if len(g.early) == 0 {
		g.interrupt = cancel
	}
	return ctx, cancel
}

func (g *Gaps) countLocked(mono int64) {
	if mono-g.since > time.Minute.Nanoseconds() {
		g.since = mono
		g.count = 0
	}
	g.count++
	if g.count == g.limit {
		task.Signal(g.Storm)
	}
}

// runs lists the runs that need a pull.
func (g *Gaps) runs() []crdt.Origin {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.Collect(maps.Keys(g.from))
}

// take reports whether a run still needs a pull, which is then up to the caller.
func (g *Gaps) take(run crdt.Origin) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	needed := g.from[run]
	delete(g.from, run)
	return needed
}

func (g *Gaps) hasPages() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.early) > 0
}

// retry offers the pages in their order, and keeps those that still wait. A run needs no further
// pull if none of its pages is left.
func (g *Gaps) retry(mono int64, offer func(*antientropy.Page) (waits bool)) {
	g.order.Lock()
	defer g.order.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	open := make(map[crdt.Origin]bool)
	g.early = slices.DeleteFunc(g.early, func(e earlyPage) bool {
		run := e.Run.Origin
		isExpired := mono-e.arrived > earlyLife.Nanoseconds()
		if !isExpired && offer(e.Page) {
			open[run] = true
			return false
		}
		g.bytes -= e.bytes
		return true
	})
	maps.DeleteFunc(g.from, func(run crdt.Origin, _ bool) bool { return !open[run] })
}

// mergeOrKeep merges a pushed page. After a gap, the page waits for the next pull.
func (x *Exchange) mergeOrKeep(page *antientropy.Page) error {
	x.Gaps.order.RLock()
	defer x.Gaps.order.RUnlock()
	err := x.Replica.Peers.MergePushed(x.Now(), page)
	if _, isGap := errors.AsType[*antientropy.GapError](err); isGap {
		// Other programs may push, too. Nobody pulls from them, and their rejected pages have no effect.
		if _, isPeer := x.Peers.Find(page.Run.Origin); isPeer || x.Peers.isSilent(page.From) {
			x.Gaps.add(page, x.Now().Mono)
		}
	}
	return err
}

// mergeEarly merges the pages whose gaps a pull has closed.
func (x *Exchange) mergeEarly() {
	if !x.Gaps.hasPages() {
		return
	}
	x.AwaitRoom()
	have := x.Replica.Peers.Received()
	x.Gaps.retry(x.Now().Mono, func(page *antientropy.Page) (waits bool) {
		run := page.Run.Origin
		if page.FromSeq > have[run] {
			return true
		}
		err := x.Replica.Peers.MergePushed(x.Now(), page)
		if err == nil && page.Complete {
			have[run] = max(have[run], page.Upto)
		}
		_, isGap := errors.AsType[*antientropy.GapError](err)
		return isGap && max(page.LastSeq(), page.Upto) > have[run]
	})
}
