package node

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/node/health"
	"github.com/openclaw/clawd/node/task"
)

// ErrReplaced: the peers take the newer of two processes with one identity for
// the living one, and will drop what the other one consumes.
var ErrReplaced = errors.New("a process that started later runs with the identity of this node, on a copy of its data; " +
	"start one of the two with an empty data directory")

// tickLoop applies the changes of the replica that depend on time alone, and compares the
// clocks.
func (n *Node) tickLoop(ctx context.Context) error {
	last, clock, heap := n.now(), health.ClockWatch{Status: n.health}, heapPacer{headroom: n.options.HeapHeadroom}
	return task.Every(ctx, n.options.tuning.tickInterval, func() {
		now := n.now()
		n.replica.Tick(now)
		heap.adjust()
		if n.replica.Replaced() {
			n.group.Fail(ErrReplaced)
		}
		if n.replica.Forgotten() {
			n.stopForgotten(fmt.Errorf("%w: so the members' registers say", api.ErrGone))
		}
		n.auditor.Sync()
		n.clusterID.Follow(now)
		clock.Tick(time.Duration(now.Wall-last.Wall)*time.Millisecond, time.Duration(now.Mono-last.Mono))
		last = now
		alive, silent := n.peers.Count()
		if alive == 0 && silent > 0 {
			n.health.Degrade(health.ReasonAlone, fmt.Sprintf("none of the %d other members is in reach", silent))
		} else {
			n.health.Degrade(health.ReasonAlone, "")
		}
	})
}

// collectLoop deletes idle rows and the rows of ended runs, in bounded steps. It pauses after
// each pass over all records: rows that are idle for a day can wait for a minute.
func (n *Node) collectLoop(ctx context.Context) error {
	t := &n.options.tuning
	var next int64 // when a walk begins or goes on, mono ns
	return task.Every(ctx, t.collectInterval, func() {
		now := n.now()
		budget := collectBudget
		if now.Mono < next {
			budget = 0 // registers come and go all the time
		}
		stats, err := n.replica.Collect(now, budget)
		if err != nil {
			n.log.Warn("cannot collect garbage; will retry", "error", err)
		}
		if stats.Finished {
			next = now.Mono + t.collectRest.Nanoseconds()
		}
	})
}

// collectBudget is the number of records that one step of the collection reads.
const collectBudget = 100_000
