package rebuild

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/datadir"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/feature/repair"
	"github.com/openclaw/clawd/storage"
)

// Keeper compares the store of one process with the stores of its peers, and replaces it if necessary.
type Keeper struct {
	Dir      Directory
	Self     crdt.NodeID
	Planner  *repair.Planner
	Exchange *peering.Exchange
	Loader   *peering.Bootstrap // the Keeper sets its Import
	Health   *health.Status
	Log      *slog.Logger
	Now      func() time.Time

	OpenStore    func(dir string, o storage.Options) (*storage.Store, error)
	StoreOptions storage.Options      // of the store that serves
	WatchDisk    func(*storage.Store) // makes the store refuse writes before the disk is full
	// IsCopy reports whether the old store was copied or restored since the node got its rights.
	IsCopy     func() (bool, error)
	DropOrigin func() // makes the data directory count as a copy

	SyncWait      time.Duration // how long a peer may need to start
	RetryInterval time.Duration // between the plans of a starting node
	TickInterval  time.Duration // between the plans of a serving node
}

// Plan is a decision with the addresses of its donors.
type Plan struct {
	repair.Plan
	donors []membership.Member
}

type relateFunc func(context.Context, membership.Member) (repair.Relation, error)

// decide asks live peers, and reads the marks.
func (k *Keeper) decide(ctx context.Context, alive []membership.Member, relate relateFunc) Plan {
	ctx, cancel := context.WithTimeout(ctx, k.Exchange.Client.Distances.TimeoutForAll(k.SyncWait/2))
	defer cancel()
	peers := peering.Survey(alive, func(m membership.Member) (repair.Relation, error) { return relate(ctx, m) })
	s := k.Dir.situation()
	s.Self = k.Self
	s.Peers = peers
	s.Crowded = k.reportAside().Crowded
	plan := Plan{Plan: k.Planner.Plan(s)}
	plan.donors = slices.DeleteFunc(slices.Clone(alive), func(m membership.Member) bool {
		return !slices.ContainsFunc(plan.Donors, func(p repair.Peer) bool { return p.Node == m.Node })
	})
	return plan
}

// Plan decides about a store that no replica has open. Gossip about one member can overtake the list
// of all members, so Plan decides again if more members have become known meanwhile.
func (k *Keeper) Plan(ctx context.Context, own *repair.History) Plan {
	for {
		alive := k.Exchange.Membership.Alive()
		plan := k.decide(ctx, alive, func(ctx context.Context, m membership.Member) (repair.Relation, error) {
			return k.Exchange.Relate(ctx, m, own)
		})
		if len(k.Exchange.Membership.Alive()) <= len(alive) {
			return plan
		}
	}
}

// VetDonors implements peering.Bootstrap.Vet.
func (k *Keeper) VetDonors(ctx context.Context, alive []membership.Member) (donors []membership.Member, mayBegin bool) {
	plan := k.decide(ctx, alive, k.relateLost)
	k.Health.WaitFor(plan.Problem)
	return plan.donors, plan.Fallback(true) == repair.GiveUp // the bootstrap does the waiting
}

func (k *Keeper) relateLost(ctx context.Context, m membership.Member) (repair.Relation, error) {
	text, _ := datadir.Lost.Read(k.Dir.Path)
	known, err := antientropy.DecodeHistory(text)
	if err != nil {
		return repair.Relation{Loss: "an unknown amount, because the file lost-history is damaged"}, nil
	}
	theirs, err := k.Exchange.HistoryOf(ctx, m, known.From)
	if err != nil {
		return repair.Relation{}, err
	}
	return repair.RelateLost(known, theirs), nil
}
