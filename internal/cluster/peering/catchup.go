package peering

import (
	"context"
	"io"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/task"
)

// shortPull is the duration of a pull after which little can be missing.
const shortPull = time.Second

// CatchUp pulls from a peer what this node missed while it was down, however long that takes. If no
// peer answers within wait, the node serves with the data that it has. A node that has missed
// deletions first compares its keys with those of a peer.
func (x *Exchange) CatchUp(ctx context.Context, wait, interval time.Duration) {
	x.catchingUp.Store(true)
	defer task.Signal(x.Gaps.wake)
	defer x.catchingUp.Store(false)
	began, progressed := x.Now().Mono, time.Now()
	furthest := 0
	for ; ctx.Err() == nil; task.Sleep(ctx, interval) {
		for _, m := range Sources(x.Client.Distances.sorted(x.Membership.Alive())) {
			if x.comparing.Load() || time.Since(progressed) >= 2*wait && !x.Replica.KV.MissedDeletions() {
				break
			}
			merged, err := x.catchUpWith(ctx, m, wait)
			if err == nil {
				return
			}
			x.LogPull(m, err)
			// A pull that fails at the same place each time makes no progress.
			if merged > furthest {
				furthest = merged
				progressed = time.Now()
			}
		}
		if x.awaitsComparison(began) || x.awaitsRebuild(began) {
			progressed = time.Now()
		}
		if time.Since(progressed) >= wait && ctx.Err() == nil {
			x.Log.Warn("no peer answered in time; serving what this node has", "waited", wait.String())
			return
		}
	}
}

// awaitsRebuild reports whether a node that began to catch up at an instant, mono ns, should not
// serve yet, because it will soon load the state of a peer.
func (x *Exchange) awaitsRebuild(began int64) bool {
	return x.RebuildDue.Load() && x.Now().Mono-began < donorTimeout.Nanoseconds()
}

// Sources returns the members that have data, in their order. Members that are still catching up
// themselves come last.
func Sources(alive []membership.Member) []membership.Member {
	return slices.Concat(inPhase(alive, health.Ready), inPhase(alive, health.Draining), inPhase(alive, health.Syncing))
}

// catchUpWith fetches keys, stops and policies, and then everything. It repeats a long pull for what
// has happened meanwhile, as long as the pulls become shorter. It returns the merged entries.
func (x *Exchange) catchUpWith(ctx context.Context, m membership.Member, wait time.Duration) (merged int, err error) {
	for last := time.Duration(math.MaxInt64); ; {
		began := time.Now()
		if _, err := x.pull(ctx, m, priorityPath, wait); err != nil {
			return merged, err
		}
		entries, err := x.pull(ctx, m, pullPath, max(wait, PullSilence))
		merged += entries
		took := time.Since(began)
		if err != nil || took < shortPull || took > last/2 {
			return merged, err
		}
		last = took
	}
}

// Priority implements api.PeerBackend.
func (p Backend) Priority(_ context.Context, r api.PeerRequest, w io.Writer) error {
	return p.answerPull(r, w, func(q *antientropy.Pull, emit func(*antientropy.Page) error) error {
		return p.Replica.Peers.AnswerPriority(p.Now(), q, replica.PrioritySpaces, emit)
	})
}
