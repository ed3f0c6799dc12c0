package node

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/datadir"
	"github.com/openclaw/clawd/internal/task"
)

// rightsLoop divides the strict limits with the other nodes.
func (n *Node) rightsLoop(ctx context.Context) error {
	n.replica.Buckets.Requests.Enable()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	draining, stopped := n.health.Draining(), make(map[uint64]int64)
	for sealed := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-draining:
			draining = nil
			n.replica.Rights.Decline(n.now())
			n.handOverPools(nil)
		case <-n.replica.Rights.Due():
		}
		for again := true; again; {
			wait, err := n.replica.Rights.Tick(n.now())
			if err != nil {
				n.log.Warn("cannot publish who has a part of the strict limits", "error", err)
			}
			again = !wait.None() && n.wait(ctx, wait) == nil
		}
		sealed = sealed || n.sealOrigin()
		stopped = n.reportRights(stopped)
	}
}

// sealOrigin seals the data directory once this process has rights, and reports whether it has tried.
func (n *Node) sealOrigin() bool {
	if n.replica.Buckets.Shares().Horizon() == 0 || n.replica.Rights.Unconfirmed() {
		return false
	}
	if err := datadir.WriteSeal(n.options.DataDir, n.id.run.String()); err != nil {
		n.log.Warn("cannot seal the data directory: after a restart, this node needs a peer to use strict limits", "error", err)
	}
	return true
}

// restartGrace is how long a member may be stopped before the status reports its part of the strict limits as unusable.
const restartGrace = 10 * time.Second

// reportRights shows in the status which rights are unusable. It takes and returns since when each member is known to have stopped,
// in mono ns.
func (n *Node) reportRights(before map[uint64]int64) (stopped map[uint64]int64) {
	if n.replica.Rights.Suspended() {
		if !n.leaving.Load() {
			n.health.Degrade(health.ReasonRights, noRights(n.options.DataDir))
		}
		return nil
	}
	if n.replica.Rights.Unconfirmed() {
		if n.health.Phase() == health.Ready && n.replica.Buckets.Policies().Strict {
			n.health.Degrade(health.ReasonRights, unconfirmedRights(n.options.DataDir))
		}
		return nil
	}
	shares, now := n.replica.Buckets.Shares(), n.now()
	stopped = make(map[uint64]int64)
	var names []string
	var unusable, lost string
	if n.replica.Buckets.Policies().Strict {
		for _, id := range shares.Stopped() {
			if stopped[id] = cmp.Or(before[id], now.Mono); now.Mono-stopped[id] >= restartGrace.Nanoseconds() {
				names = append(names, n.memberName(crdt.NodeID(id)))
			}
		}
		if part := shares.Lost(now.Wall); part > 0 {
			lost = fmt.Sprintf("forgotten nodes had %.0f %% of the running strict budgets, and what they had not spent is "+
				"unusable until each period ends; 'clawd members forget NAME --accept-risk' divides the rest again", 100*part)
		}
		lost = cmp.Or(lost, n.describeGathering(now))
	}
	if len(names) > 0 {
		unusable = "stopped members keep their part of the strict limits: " +
			strings.Join(names, ", ") + "; start them again, or remove them with 'clawd members forget'"
	}
	n.health.Degrade(health.ReasonRights, unusable)
	n.health.Note(health.ReasonRights, lost)
	return stopped
}

// describeGathering warns if the loss of one member would make most of the budgets unusable.
func (n *Node) describeGathering(now crdt.Instant) string {
	id, part := n.replica.Buckets.Shares().Largest(now.Wall)
	if part < 0.51 || n.health.Phase() != health.Ready {
		return ""
	}
	name := n.Name()
	if crdt.NodeID(id) != n.id.node {
		name = n.memberName(crdt.NodeID(id))
	}
	return fmt.Sprintf("%s has %.0f %% of the running strict budgets, which the others cannot spend while it is down; "+
		"it shares them when all members run this release and are ready", name, 100*part)
}

func (n *Node) memberName(id crdt.NodeID) string {
	for _, m := range n.replica.Peers.Members(n.now()) {
		if m.Node == id && m.Name != "" {
			return m.Name
		}
	}
	return id.String()
}

// maxTransfers bounds the questions for rights that are on their way at once.
const maxTransfers = 256

// transferLoop asks the other nodes for requests that lack rights to a strict limit or tokens of a pool.
func (n *Node) transferLoop(ctx context.Context) error {
	n.replica.Buckets.EnablePoolTransfers()
	slots := make(chan struct{}, maxTransfers)
	send := func(question func(context.Context)) {
		slots <- struct{}{}
		n.group.Go("rights", func(ctx context.Context) error {
			defer func() { <-slots }()
			question(ctx)
			return nil
		})
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-n.replica.Buckets.Requests.Wanted():
		}
		for _, g := range n.replica.Buckets.Requests.Transfers() {
			send(func(ctx context.Context) { n.exchange.Transfer(ctx, n.id.node, g) })
		}
		for _, g := range n.replica.Buckets.Requests.PoolTransfers() {
			send(func(ctx context.Context) { n.exchange.TransferPool(ctx, n.id.node, g) })
		}
		for _, q := range n.replica.Buckets.Requests.HoldQuestions() {
			send(func(ctx context.Context) { n.exchange.AskAboutHold(ctx, n.id.node, q) })
		}
	}
}

// rosterPatience bounds how long a start or a stop waits for the next roster, which takes a few flushes on each member.
const rosterPatience = 5 * time.Second

// awaitRights delays readiness until this node has its part of the strict limits, if the members can agree on that.
// The node has tried to catch up with a peer before.
func (n *Node) awaitRights(ctx context.Context) {
	if n.replica.Rights.Unconfirmed() && datadir.SealIntact(n.options.DataDir) {
		n.replica.Rights.Vouch()
	}
	if n.replica.Buckets.Policies().Strict {
		n.tickRightsWhile(ctx, rosterPatience, n.replica.Rights.Joining)
	}
}

// leaveRoster gives this node's part of refilling limits, of concurrency and of later periods to the others. The loops must still run.
func (n *Node) leaveRoster(ctx context.Context, permanent bool) {
	if n.started() != nil || n.group.Err() != nil || n.store.Full() {
		return
	}
	// A roster that a silent member cannot agree on would leave this node's part to nobody.
	if !n.chooseHeirs(ctx) || !n.replica.Rights.Leave(n.now(), permanent) {
		return
	}
	if !n.tickRightsWhile(ctx, min(rosterPatience, n.options.DrainTimeout/3), n.replica.Rights.Leaving) {
		n.log.Warn("the members have not agreed in time on strict limits without this node: it may keep its part until it returns")
	}
}

// chooseHeirs excludes the members that stop, too, or are silent although gossip still lists them.
// It reports whether all members with a part have answered.
func (n *Node) chooseHeirs(ctx context.Context) bool {
	if n.replica.Buckets.Shares().Nodes() == 0 {
		return true // there are no strict limits
	}
	ctx, cancel := context.WithTimeout(ctx, n.options.DrainTimeout/5)
	defer cancel()
	silent := n.service.Conditions.RollCall(ctx)
	var lasting []uint64
	for _, m := range n.membership.Alive() {
		if m.Phase != health.Draining.String() && !slices.Contains(silent, uint64(m.Node)) {
			lasting = append(lasting, uint64(m.Node))
		}
	}
	n.replica.Rights.SetLasting(n.now(), lasting)
	// A member that has just stopped is silent, too, but has left the roster.
	others := n.replica.Buckets.Shares().Others()
	return !slices.ContainsFunc(silent, func(id uint64) bool { return slices.Contains(others, id) })
}

// tickRightsWhile runs the protocol of the strict limits without pauses while waits is true, and reports whether that ended in time.
func (n *Node) tickRightsWhile(ctx context.Context, patience time.Duration, waits func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ctx.Err() == nil && n.group.Err() == nil {
		if _, err := n.replica.Rights.Tick(n.now()); err != nil {
			n.log.Debug("cannot publish who has a part of the strict limits", "error", err) // the loop reports it
		}
		if !waits() {
			return true
		}
		task.Sleep(ctx, 10*time.Millisecond)
	}
	return false
}

// handOverRights hands the strict budgets to another node with the next flush, and reports whether there is one.
func (n *Node) handOverRights(permanent bool) bool {
	handed, err := n.replica.Rights.Stop(n.now(), permanent)
	if err != nil {
		n.log.Warn("cannot hand over the strict budgets: this node keeps its part", "error", err)
	}
	return handed
}
