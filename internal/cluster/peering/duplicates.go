package peering

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
)

// A node ID and a name belong to one process at a time. Before a starting process writes or sends anything, it searches
// for another one with its ID or name, and exits if there is one. The ID belongs to the data directory, so two processes
// with one ID run on copies of it. Peers consider the newest run live, so a second run would seal the first.

// ErrNameTaken reports that another live member has the name of this node, which came
// later.
var ErrNameTaken = errors.New("another member of the cluster has the name of this node")

// ErrIdentityInUse reports that another live member runs with the identity of this node's
// data directory, which came later.
var ErrIdentityInUse = errors.New("another member of the cluster has the identity of this data directory")

const (
	// peerWait bounds how long a node that has data waits for the first answer
	// of a peer before it begins to count.
	peerWait = 3 * time.Second
	// rejoinWait is the same without an address to join: Serf then tries the
	// members of an earlier run, and does not report when it has failed.
	rejoinWait = time.Second
)

// Duplicates finds other processes with the name or the id of this node.
type Duplicates struct {
	*Exchange
	Node    crdt.NodeID
	Run     crdt.Origin
	Name    string
	DataDir string
	Health  *health.Status
	Search  *membership.Search // nil without an address to join

	SyncWait     time.Duration // how long the start waits for peers at most
	JoinInterval time.Duration // between two attempts to reach them
	Interval     time.Duration // between two looks after the start
}

// AwaitPeer waits until a peer answers or the first attempt to reach one fails.
func (d *Duplicates) AwaitPeer(ctx context.Context) error {
	attempted, patience := (<-chan struct{})(nil), min(rejoinWait, d.SyncWait)
	if d.Search != nil {
		attempted, patience = d.Search.Attempted, min(peerWait, d.SyncWait)
	}
	end := time.NewTimer(patience)
	defer end.Stop()
	poll := time.NewTicker(d.JoinInterval / 20)
	defer poll.Stop()
	for len(d.Membership.Alive()) == 0 {
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-attempted:
			return nil
		case <-end.C:
			return nil
		case <-poll.C:
		}
	}
	return nil
}

// confirmDuplicate returns the current entry of a duplicate if it runs. Everybody with the gossip key
// can claim a name, so a duplicate must authenticate itself where nodes do.
func (d *Duplicates) confirmDuplicate(ctx context.Context, duplicate membership.Member) (membership.Member, bool) {
	now, alive := d.Membership.Confirm(duplicate)
	if !alive {
		d.Membership.Outlived(duplicate)
		return membership.Member{}, false
	}
	if d.Client.Authenticates() {
		if err := d.Client.Greet(ctx, now); err != nil {
			d.Log.Warn("a stranger claims the name or the identity of this node", "member", now.Name, "address", now.Gossip, "error",
				report.OneLine(err))
			return membership.Member{}, false
		}
	}
	return now, true
}

// Reject returns an error if another process has the name or the id of this node. If
// both start at the same time, the one with the smaller run continues.
func (d *Duplicates) Reject(ctx context.Context) error {
	for _, duplicate := range d.Membership.TakeDuplicates() {
		for {
			now, alive := d.confirmDuplicate(ctx, duplicate)
			if !alive {
				break
			}
			if now.Phase != health.Joining.String() || now.Run < d.Run {
				return d.errDuplicate(now)
			}
			task.Sleep(ctx, d.JoinInterval)
			if ctx.Err() != nil {
				return ctx.Err()
			}
		}
	}
	return nil
}

// Loop reports processes with the name or the id of this node that it has found since
// its start, for as long as they run.
func (d *Duplicates) Loop(ctx context.Context) error {
	known := make(map[crdt.Origin]membership.Member)
	return task.Every(ctx, d.Interval, func() {
		for _, duplicate := range d.Membership.TakeDuplicates() {
			if now, alive := d.confirmDuplicate(ctx, duplicate); alive {
				known[now.Run] = now
			}
		}
		d.Membership.ClaimName()
		var names, ids []string
		for run, duplicate := range known {
			at, err := netip.ParseAddrPort(duplicate.Gossip)
			switch {
			case err != nil || !d.Membership.Answers(duplicate.Name, at):
				delete(known, run)
			case duplicate.Node == d.Node:
				d.compareRuns(ctx, duplicate)
				ids = append(ids, duplicate.Name+" at "+duplicate.Gossip)
			default:
				names = append(names, duplicate.Gossip)
			}
		}
		d.Health.Degrade(health.ReasonIdentity, describeDuplicates(names, ids))
	})
}

// describeDuplicates returns the problem and its remedy, or nothing.
func describeDuplicates(names, ids []string) string {
	slices.Sort(names)
	slices.Sort(ids)
	var parts []string
	if len(ids) > 0 {
		parts = append(parts, fmt.Sprintf("%s runs on a copy of this node's data: give one of the two an empty data directory",
			strings.Join(ids, ", ")))
	}
	if len(names) > 0 {
		parts = append(parts, fmt.Sprintf("the node at %s has the same name: give one of the two another name", strings.Join(names, ", ")))
	}
	return strings.Join(parts, "; ")
}

// compareRuns ends one of two processes of one node. Each learns of the other's
// run, and the one that started first ends with ErrReplaced, as the other members
// know it: they take the run that started last for the living one.
func (d *Duplicates) compareRuns(ctx context.Context, duplicate membership.Member) {
	if err := d.Pull(ctx, duplicate); err != nil && ctx.Err() == nil {
		d.Log.Debug("a process on a copy of this node's data does not answer", "member", duplicate.Name, "address", duplicate.Peer, "error", err)
	}
}

func (d *Duplicates) errDuplicate(duplicate membership.Member) error {
	if duplicate.Name == d.Name {
		d.Membership.Yield()
	}
	if duplicate.Node != d.Node {
		return fmt.Errorf("%w: %q runs at %s; stop that node, or start this one with another --name", ErrNameTaken, duplicate.Name, duplicate.Gossip)
	}
	return fmt.Errorf("%s: %w: it is a copy of the data of %q, which runs at %s; start this node with an empty data directory, "+
		"or fill it from a backup with 'clawd restore'",
		d.DataDir, ErrIdentityInUse, duplicate.Name, duplicate.Gossip)
}
