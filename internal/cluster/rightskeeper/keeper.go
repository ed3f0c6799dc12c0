// Package rightskeeper drives the protocol of internal/core/rights on a running node: it publishes the node's declarations, asks peers
// for rights, joins and leaves the roster, and reports the rights that are unusable.
//
// A [Keeper] is safe for concurrent use. What it publishes is durable with the next flush.
package rightskeeper

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/platform/task"
)

const remedyForStopped = "; start them again, or remove them with 'clawd members forget'"

// Keeper keeps the rights of one node to strict limits. All fields are required.
type Keeper struct {
	Replica       *replica.Replica
	Name, DataDir string
	DrainTimeout  time.Duration

	Exchange   *peering.Exchange
	Membership *membership.Membership
	// RollCall returns the members that do not answer.
	RollCall func(context.Context) (silent []uint64)
	// Leaving reports whether the node leaves the cluster for good.
	Leaving func() bool
	// OnDraining is called once, when the node has begun to decline further rights.
	OnDraining func()

	Now    func() crdt.Instant
	Wait   func(context.Context, commit.Wait) error
	Health *health.Status
	Group  *task.Group
	Log    *slog.Logger
}

// Run divides the strict limits with the other nodes.
func (k *Keeper) Run(ctx context.Context) error {
	k.Replica.Buckets.Requests.Enable()
	ticker := time.NewTicker(time.Second)
	defer ticker.Stop()
	draining, stopped := k.Health.Draining(), make(map[uint64]int64)
	for sealed := false; ; {
		select {
		case <-ctx.Done():
			return nil
		case <-ticker.C:
		case <-draining:
			draining = nil
			k.Replica.Rights.Decline(k.Now())
			k.OnDraining()
		case <-k.Replica.Rights.Due():
		}
		for again := true; again; {
			wait, err := k.Replica.Rights.Tick(k.Now())
			if err != nil {
				k.Log.Warn("cannot publish who has a part of the strict limits", "error", err)
			}
			again = !wait.None() && k.Wait(ctx, wait) == nil
		}
		sealed = sealed || k.sealOrigin()
		stopped = k.reportRights(stopped)
	}
}

// sealOrigin seals the data directory once this process has rights, and reports whether it has tried.
func (k *Keeper) sealOrigin() bool {
	if k.Replica.Buckets.Shares().Horizon() == 0 || k.Replica.Rights.Unconfirmed() {
		return false
	}
	if err := datadir.WriteSeal(k.DataDir, k.Replica.Node.Run.String()); err != nil {
		k.Log.Warn("cannot seal the data directory: after a restart, this node needs a peer to use strict limits", "error", err)
	}
	return true
}

// restartGrace is how long a member may be stopped before the status reports its part of the strict limits as unusable.
const restartGrace = 10 * time.Second

// reportRights shows in the status which rights are unusable. It takes and returns since when each member is known to have stopped,
// in mono ns.
func (k *Keeper) reportRights(before map[uint64]int64) (stopped map[uint64]int64) {
	if k.Replica.Rights.Suspended() {
		if !k.Leaving() {
			k.Health.Degrade(health.ReasonRights, noRights(k.DataDir))
		}
		return nil
	}
	if k.Replica.Rights.Unconfirmed() {
		if k.Health.Phase() == health.Ready && k.Replica.Buckets.Policies().Strict {
			k.Health.Degrade(health.ReasonRights, unconfirmedRights(k.DataDir))
		}
		return nil
	}
	shares, now := k.Replica.Buckets.Shares(), k.Now()
	stopped = make(map[uint64]int64)
	var names []string
	var unusable, lost string
	if k.Replica.Buckets.Policies().Strict {
		for _, id := range shares.Stopped() {
			if stopped[id] = cmp.Or(before[id], now.Mono); now.Mono-stopped[id] >= restartGrace.Nanoseconds() {
				names = append(names, k.memberName(crdt.NodeID(id)))
			}
		}
		if part := shares.Lost(now.Wall); part > 0 {
			lost = fmt.Sprintf("forgotten nodes had %.0f %% of the running strict budgets, and what they had not spent is "+
				"unusable until each period ends. Prepaid credit has no period, so that part of it stays locked, also of later top-ups; "+
				"'clawd members forget NAME --accept-risk' divides the rest again", 100*part)
		}
		lost = cmp.Or(lost, k.describeLocked(), k.describeGathering(now))
		unusable = k.describeStoppedDeciders()
	}
	if len(names) > 0 {
		unusable = "stopped members keep their part of the strict limits: " +
			strings.Join(names, ", ") + remedyForStopped
	}
	if shares.Withheld() {
		unusable = "merged clusters have each brought their strict budgets, so this node denies calls under these budgets " +
			"until all members have divided them anew: start, repair or forget the members that are stopped or degraded"
	}
	k.Health.Degrade(health.ReasonRights, unusable)
	k.Health.Note(health.ReasonRights, lost)
	return stopped
}

// describeLocked reports the strict budgets that have stayed locked. It names no agent, because the
// status is the same for all tenants.
func (k *Keeper) describeLocked() string {
	n := k.Replica.Buckets.LockedBudgets()
	if n == 0 {
		return ""
	}
	return fmt.Sprintf("for over a minute, no node has had the rights to the rest of some strict budgets (at least %d); "+
		"'clawd budget redivide --accept-risk' frees them", n)
}

// describeStoppedDeciders names the members without which the strict limits stay closed.
func (k *Keeper) describeStoppedDeciders() string {
	var names []string
	for _, id := range k.Replica.Rights.StoppedDeciders() {
		names = append(names, k.memberName(crdt.NodeID(id)))
	}
	if len(names) == 0 {
		return ""
	}
	slices.Sort(names)
	return "all nodes with a part of the strict limits are forgotten, so these limits deny calls until the stopped members agree: " +
		strings.Join(names, ", ") + remedyForStopped
}

// describeGathering warns if the loss of one member would make most of the budgets unusable.
func (k *Keeper) describeGathering(now crdt.Instant) string {
	id, part := k.Replica.Buckets.Shares().Largest(now.Wall)
	if part < 0.51 || k.Health.Phase() != health.Ready {
		return ""
	}
	name := k.Name
	if crdt.NodeID(id) != k.Replica.Node.ID {
		name = k.memberName(crdt.NodeID(id))
	}
	return fmt.Sprintf("%s has %.0f %% of the running strict budgets, which the others cannot spend while it is down; "+
		"it shares them when all members run this release and are ready", name, 100*part)
}

func (k *Keeper) memberName(id crdt.NodeID) string {
	for _, m := range k.Replica.Peers.Members(k.Now()) {
		if m.Node == id && m.Name != "" {
			return m.Name
		}
	}
	return id.String()
}

// maxTransfers bounds the questions for rights that are on their way at once.
const maxTransfers = 256

// RunTransfers asks the other nodes for requests that lack rights to a strict limit or tokens of a pool.
func (k *Keeper) RunTransfers(ctx context.Context) error {
	k.Replica.Buckets.EnablePoolTransfers()
	slots := make(chan struct{}, maxTransfers)
	send := func(question func(context.Context)) {
		slots <- struct{}{}
		k.Group.Go("rights", func(ctx context.Context) error {
			defer func() { <-slots }()
			question(ctx)
			return nil
		})
	}
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-k.Replica.Buckets.Requests.Wanted():
		}
		for _, g := range k.Replica.Buckets.Requests.Transfers() {
			send(func(ctx context.Context) { k.Exchange.Transfer(ctx, k.Replica.Node.ID, g) })
		}
		for _, g := range k.Replica.Buckets.Requests.PoolTransfers() {
			send(func(ctx context.Context) { k.Exchange.TransferPool(ctx, k.Replica.Node.ID, g) })
		}
		for _, q := range k.Replica.Buckets.Requests.HoldQuestions() {
			send(func(ctx context.Context) { k.Exchange.AskAboutHold(ctx, k.Replica.Node.ID, q) })
		}
	}
}

// RosterPatience bounds how long a start or a stop waits for the next roster, which takes a few flushes on each member.
const RosterPatience = 5 * time.Second

// AwaitPart delays readiness until this node has its part of the strict limits, if the members can agree on that.
// The node has tried to catch up with a peer before.
func (k *Keeper) AwaitPart(ctx context.Context) {
	if k.Replica.Rights.Unconfirmed() && datadir.SealIntact(k.DataDir) {
		k.Replica.Rights.Vouch()
	}
	if k.Replica.Buckets.Policies().Strict {
		k.tickRightsWhile(ctx, RosterPatience, k.Replica.Rights.Joining)
	}
}

// LeaveRoster gives this node's part of refilling limits, of concurrency and of later periods to the others. The loops must still run.
func (k *Keeper) LeaveRoster(ctx context.Context, permanent bool) {
	if k.Group.Err() != nil || k.Replica.Node.Store.Full() {
		return
	}
	// A roster that a silent member cannot agree on would leave this node's part to nobody.
	if !k.chooseRecipients(ctx) || !k.Replica.Rights.Leave(k.Now(), permanent) {
		return
	}
	if !k.tickRightsWhile(ctx, min(RosterPatience, k.DrainTimeout/3), k.Replica.Rights.Leaving) {
		k.Log.Warn("the members have not agreed in time on strict limits without this node: it may keep its part until it returns")
	}
}

// chooseRecipients excludes the members that stop, too, or are silent although gossip still lists them.
// It reports whether all members with a part have answered.
func (k *Keeper) chooseRecipients(ctx context.Context) bool {
	if k.Replica.Buckets.Shares().Nodes() == 0 {
		return true // there are no strict limits
	}
	ctx, cancel := context.WithTimeout(ctx, k.DrainTimeout/5)
	defer cancel()
	silent := k.RollCall(ctx)
	var lasting []uint64
	for _, m := range k.Membership.Alive() {
		if m.Phase != health.Draining.String() && !slices.Contains(silent, uint64(m.Node)) {
			lasting = append(lasting, uint64(m.Node))
		}
	}
	k.Replica.Rights.SetLasting(k.Now(), lasting)
	// A member that has just stopped is silent, too, but has left the roster.
	others := k.Replica.Buckets.Shares().Others()
	return !slices.ContainsFunc(silent, func(id uint64) bool { return slices.Contains(others, id) })
}

// tickRightsWhile runs the protocol of the strict limits without pauses while waits is true, and reports whether that ended in time.
func (k *Keeper) tickRightsWhile(ctx context.Context, patience time.Duration, waits func() bool) bool {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for ctx.Err() == nil && k.Group.Err() == nil {
		if _, err := k.Replica.Rights.Tick(k.Now()); err != nil {
			k.Log.Debug("cannot publish who has a part of the strict limits", "error", err) // the loop reports it
		}
		if !waits() {
			return true
		}
		task.Sleep(ctx, 10*time.Millisecond)
	}
	return false
}

// HandOver hands the strict budgets to another node with the next flush, and reports whether there is one.
func (k *Keeper) HandOver(permanent bool) bool {
	handed, err := k.Replica.Rights.Stop(k.Now(), permanent)
	if err != nil {
		k.Log.Warn("cannot hand over the strict budgets: this node keeps its part", "error", err)
	}
	return handed
}
