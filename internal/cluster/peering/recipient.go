package peering

import (
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// recipientSilence is how long AwaitRecipient waits while no member that stays is heard.
	recipientSilence = 8 * time.Second
	recipientPoll    = 50 * time.Millisecond
)

// AwaitRecipient returns nil when a member that stays has all present data of this node on its disk, or
// when the store names no other member. It changes nothing: ordinary replication moves the data.
func (x *Exchange) AwaitRecipient(ctx context.Context, patience time.Duration) error {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	x.Replica.Node.RequestFull()
	if err := x.Wait(ctx, x.Replica.Node.RequestFlush()); err != nil {
		return fmt.Errorf("it cannot store its last changes: %w", err)
	}
	version := x.Replica.Peers.Stored()
	for heard := time.Now(); ctx.Err() == nil; task.Sleep(ctx, recipientPoll) {
		others, staying := x.possibleRecipients()
		if len(others) == 0 {
			return nil
		}
		for _, m := range staying {
			if x.hasStored(ctx, m, version) && x.canStore(ctx, m) {
				return nil
			}
			heard = time.Now()
		}
		if time.Since(heard) >= recipientSilence {
			return fmt.Errorf("no other member (%s) is ready and in reach to take its data", strings.Join(others, ", "))
		}
	}
	return fmt.Errorf("no other member with free disk space has stored all its data within %v", patience)
}

// hasStored reports whether a member has all that this node must not take with it. It asks the member
// only if its acknowledgements do not show that.
func (x *Exchange) hasStored(ctx context.Context, m membership.Member, version crdt.VersionVector) bool {
	if x.Replica.Peers.CanInherit(m.Node, version, nil) {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, peerDialTimeout+proofTimeout)
	defer cancel()
	history, err := x.HistoryOf(ctx, m, x.Replica.Node.ID)
	return err == nil && x.Replica.Peers.CanInherit(m.Node, version, history)
}

// canStore asks a member about its disk. An acknowledgement does not show that the member will also
// store the departure, and the rights that come with it.
func (x *Exchange) canStore(ctx context.Context, m membership.Member) bool {
	ctx, cancel := context.WithTimeout(ctx, peerDialTimeout+proofTimeout)
	defer cancel()
	theirs, err := x.Client.pulse(ctx, m)
	return err == nil && !theirs.WritesFail
}

// possibleRecipients returns the names of all other members, and the ready members that send data.
func (x *Exchange) possibleRecipients() (others []string, staying []membership.Member) {
	for _, info := range x.Replica.Peers.Members(x.Now()) {
		if info.Self || info.Gone != "" {
			continue
		}
		others = append(others, info.Name)
		m, alive := x.Peers.Find(info.Run)
		if alive && m.Phase == health.Ready.String() && info.Staleness < antientropy.RelayAfter {
			staying = append(staying, m)
		}
	}
	return others, staying
}
