package node

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/clock"
	"github.com/openclaw/clawd/internal/cluster/collector"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/rightskeeper"
	"github.com/openclaw/clawd/internal/platform/gcpacer"
	"github.com/openclaw/clawd/internal/platform/processors"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/internal/service/webhook"
)

// ErrReplaced reports that the peers take the newer of two processes with one identity for
// the living one, and will drop what the other one consumes.
var ErrReplaced = errors.New("a process that started later runs with the identity of this node, on a copy of its data; " +
	"start one of the two with an empty data directory; if no such process runs, a clock was wrong: start this node again")

// tickLoop applies the changes of the replica that depend on time alone.
func (n *Node) tickLoop(ctx context.Context) error {
	heap := gcpacer.Pacer{Headroom: n.options.HeapHeadroom}
	return task.Every(ctx, n.options.tuning.tickInterval, func() {
		now := n.now()
		n.followJumps()
		n.replica.Tick(now)
		n.service.ReportDueWarnings()
		heap.Adjust()
		if n.replica.Peers.Replaced() {
			n.group.Fail(ErrReplaced)
		}
		if n.replica.Peers.Forgotten() {
			n.stopForgotten(fmt.Errorf("%w: so the members' registers say", api.ErrGone))
		}
		n.auditor.Sync()
		n.clusterID.Follow(now)
		n.health.Note(health.ReasonUDP, describeBlockedUDP(n.membership.WithoutUDP()))
		n.health.Degrade(health.ReasonReferences, describeBrokenReferences(n.replica.Buckets.Policies().CountBreaks()))
		n.health.Note(health.ReasonRedis, n.refusals.Warning(n.options.Now()))
		alive, silent := n.peers.Count()
		if alive == 0 && silent > 0 {
			n.health.Degrade(health.ReasonAlone, fmt.Sprintf("none of the %d other members is in reach", silent))
		} else {
			n.health.Degrade(health.ReasonAlone, "")
		}
	})
}

// processorsLoop keeps processors free for small requests while a tenant makes large ones.
func (n *Node) processorsLoop(ctx context.Context) error {
	processors.KeepSpare(ctx, n.guard.LargeWork())
	return nil
}

// describeBrokenReferences names no member, because the health of a node needs no API key.
func describeBrokenReferences(count int) string {
	if count == 0 {
		return ""
	}
	return fmt.Sprintf("members or API keys without their team or budget: %d; their calls are denied. "+
		"clawd status and the page Teams of the console list those of a tenant, with their repairs", count)
}

func describeBlockedUDP(members []string) string {
	if len(members) == 0 {
		return ""
	}
	return "gossip reaches " + strings.Join(members, ", ") + " over TCP but not over UDP, so live members may be shown as failed: " +
		"open the gossip port for UDP in both directions"
}

func (n *Node) newWebhook() *webhook.Sender {
	results := n.registry.Counters("clawd_webhook_events_total", "Webhook events by result: delivered, retried or dropped.",
		"result", webhook.Delivered, webhook.Retried, webhook.Dropped)
	return webhook.New(n.options.Webhook, filepath.Join(n.options.DataDir, "webhook"), n.log, func(result string) {
		results.WithLabelValues(result).Inc()
	})
}

// followJumps tells the replica of all jumps so far. Call it before the replica deletes by the time.
func (n *Node) followJumps() {
	n.replica.Node.Clock.Rewind(n.now().Wall)
	n.replica.Registers.NoteJump(n.clock.LastJump())
}

func (n *Node) askClocks(ctx context.Context) clock.Survey {
	hasStarted := n.started() == nil // before that, the node may not have found its peers
	peers := n.membership.Alive()
	listed := len(peers)
	if hasStarted {
		peers = n.peers.Alive()
	}
	readings := n.exchange.ReadClocks(ctx, peers)
	return clock.Survey{Readings: readings, Asked: len(peers), Complete: hasStarted && len(readings) >= listed}
}

func (n *Node) newCollector() *collector.Collector {
	t := &n.options.tuning
	return &collector.Collector{Replica: n.replica, Interval: t.collectInterval, Rest: t.collectRest, FollowJumps: n.followJumps, Now: n.now, Log: n.log}
}

func (n *Node) newRights() *rightskeeper.Keeper {
	return &rightskeeper.Keeper{
		Replica: n.replica, Name: n.id.name, DataDir: n.options.DataDir, DrainTimeout: n.options.DrainTimeout,
		Exchange: n.exchange, Membership: n.membership, Leaving: n.leaving.Load,
		RollCall:   func(ctx context.Context) []uint64 { return n.service.Store.Conditions.RollCall(ctx) },
		OnDraining: func() { n.handOverPools(nil) },
		Now:        n.now, Wait: n.wait, Health: n.health, Group: n.group, Log: n.log,
	}
}
