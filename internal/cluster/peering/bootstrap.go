package peering

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/platform/report"
	"github.com/openclaw/clawd/internal/platform/task"
)

// settleTime is how long a new node looks for a peer with data before it
// concludes that the whole cluster is new.
const settleTime = time.Second

// confirmPause is how many times JoinInterval a new node waits before it asks silent addresses again.
const confirmPause = 3

// Bootstrap loads the state of the cluster into an empty node.
type Bootstrap struct {
	*Duplicates
	// Import loads the snapshot of a donor into the store, and empties the store again if that fails. An error that wraps
	// ErrNoStore ends the bootstrap.
	Import     func(donor crdt.NodeID, snapshot io.Reader, progress func(bytes int64)) error
	OnLoaded   func(donor membership.Member)
	Progress   func(donor string, bytes int64, ended bool) // may be nil
	StartAlone bool                                        // start without a peer even if an address is silent
	// Vet is for a node that has lost its store; nil for others. It returns the live peers from which
	// the node may load, and whether the node may begin without any.
	Vet func(ctx context.Context, alive []membership.Member) (donors []membership.Member, mayBegin bool)

	failures         report.LogLimiter // about peers that are silent, or whose state cannot be loaded
	silence          error             // the last result of ConfirmAlone
	nextConfirmation int64             // mono ns
}

// ErrNoStore reports that the node has no usable store, so it cannot load a peer's state.
var ErrNoStore = errors.New("the store cannot be used")

// Run loads the state, and returns when the node may serve. Until then there is no replica, and requests get 503.
//
//   - With a reachable peer that is ready, it loads the state of that peer.
//   - If all peers are empty, the cluster is new: the node with the smallest id
//     starts first, and the others load its state.
//   - Without a reachable peer for SyncWait, it starts alone.
//   - A node that has lost its store waits for a peer that has its data, or for the operator.
//   - While an address is silent, or the addresses are unknown (EC2 throttles, DNS is down),
//     a cluster may exist, and it keeps waiting.
//
// loaded reports whether the state of a peer was loaded: it may have newer rows by now.
func (b *Bootstrap) Run(ctx context.Context) (loaded bool, err error) {
	began := b.Now().Mono
	poll := time.NewTicker(b.JoinInterval / 20)
	defer poll.Stop()
	for ctx.Err() == nil {
		if err := b.Reject(ctx); err != nil {
			return false, err
		}
		waited := time.Duration(b.Now().Mono - began)
		alive := b.Membership.Alive()
		donors, mayBegin := inPhase(alive, health.Ready), false
		if b.Vet != nil {
			donors, mayBegin = b.Vet(ctx, alive)
		}
		if err := membership.RefuseToJoin(b.Membership.Outdated()); err != nil && len(donors) == 0 {
			return false, err // This node would otherwise begin a second, empty cluster.
		}
		switch {
		case len(donors) > 0:
			donors = b.Client.NearestFirst(ctx, donors)
			if len(b.Membership.Alive()) > len(alive) {
				continue // Gossip about one member can overtake the list of all members, which may have a nearer donor.
			}
			if loaded, err := b.loadFromAny(ctx, donors); loaded || err != nil {
				return loaded, err
			}
			task.Sleep(ctx, b.JoinInterval)
		case mayBegin && waited >= b.SyncWait:
			return false, nil
		case b.Vet != nil:
			task.Sleep(ctx, b.JoinInterval)
		case len(alive) > 0:
			b.Health.WaitFor("no peer is ready: see the status of the other members")
			if waited >= settleTime && len(inPhase(alive, health.Joining)) == len(alive) && b.leads(alive) {
				b.Log.Info("all peers are as new as this node; beginning a new cluster")
				return false, nil
			}
		case waited >= b.SyncWait && b.mayStartAlone(ctx):
			b.Log.Warn("no peer answered in time; starting without one", "waited", waited.Round(time.Millisecond).String())
			return false, nil
		}
		select {
		case <-ctx.Done():
		case <-poll.C:
		}
	}
	return false, nil
}

// mayStartAlone reports whether there is evidence that no cluster exists. Otherwise, it shows what the node waits for.
func (b *Bootstrap) mayStartAlone(ctx context.Context) bool {
	if b.StartAlone {
		return true
	}
	if now := b.Now().Mono; now >= b.nextConfirmation {
		b.silence = b.Search.ConfirmAlone(ctx)
		if b.silence == nil || ctx.Err() != nil {
			return ctx.Err() == nil && len(b.Membership.Alive()) == 0
		}
		b.nextConfirmation = b.Now().Mono + confirmPause*b.JoinInterval.Nanoseconds()
	}
	why := report.OneLine(b.silence) + ", so a cluster may exist that this empty node must join: check the network, " +
		"or set start-alone to begin a new cluster"
	b.Health.WaitFor(why)
	b.failures.Log(b.Log, slog.LevelWarn, time.UnixMilli(b.Now().Wall), why)
	return false
}

func inPhase(list []membership.Member, p health.Phase) []membership.Member {
	return slices.DeleteFunc(slices.Clone(list), func(m membership.Member) bool { return m.Phase != p.String() })
}

// leads reports whether this node has the smallest id, so that one of several new nodes starts
// first. If they see different members, two may start, which is harmless: both are empty.
func (b *Bootstrap) leads(alive []membership.Member) bool {
	return !slices.ContainsFunc(alive, func(m membership.Member) bool { return m.Node < b.Node })
}

// loadFromAny tries the donors in order. Each attempt loads everything from one donor,
// since the totals of an agent are valid only with the version vector of the same node.
func (b *Bootstrap) loadFromAny(ctx context.Context, donors []membership.Member) (bool, error) {
	for _, donor := range donors {
		err := b.Load(ctx, donor)
		if err == nil {
			b.OnLoaded(donor)
			return true, nil
		}
		if ctx.Err() != nil {
			return false, nil
		}
		// peers that authenticate each other do not give a state to a node that was forgotten
		if errors.Is(err, api.ErrGone) || errors.Is(err, ErrNoStore) {
			return false, err
		}
		why := fmt.Sprintf("cannot load the state of %s: %s", donor.Name, report.OneLine(err))
		if _, hasAnswered := b.Client.Distances.RoundTrip(donor.Node); !hasAnswered {
			why += "; " + natAdvice
		}
		b.Health.WaitFor(why)
		b.failures.Log(b.Log, slog.LevelWarn, time.UnixMilli(b.Now().Wall), why+"; still trying")
	}
	return false, nil
}

// progressInterval is how often the log shows the progress of loading a large state.
const progressInterval = 5 * time.Second

// Load loads the state of one donor.
func (b *Bootstrap) Load(ctx context.Context, donor membership.Member) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(PullSilence, cancel)
	defer watchdog.Stop()
	began := b.Now().Mono
	body, err := b.Client.Snapshot(ctx, donor)
	if err != nil {
		return err
	}
	defer func() { _ = body.Close() }()
	var size int64
	logged, tell := began, b.Progress
	if tell == nil {
		tell = func(string, int64, bool) {}
	}
	err = b.Import(donor.Node, watchedBody{body, watchdog}, func(bytes int64) {
		size = bytes
		tell(donor.Name, bytes, false)
		if now := b.Now().Mono; now-logged >= int64(progressInterval) {
			logged = now
			b.Log.Info("loading the state of a peer", "peer", donor.Name, "bytes", size, "for", time.Duration(now-began).Round(time.Second).String())
		}
	})
	tell(donor.Name, size, true)
	if err != nil {
		return err
	}
	b.Metrics.snapshotBytes.Add(float64(size))
	b.Log.Info("loaded the state of a peer", "peer", donor.Name, "bytes", size,
		"took", time.Duration(b.Now().Mono-began).Round(time.Millisecond).String())
	return nil
}
