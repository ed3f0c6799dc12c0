package peering

import (
	"context"
	"io"
	"log/slog"
	"time"

	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/internal/platform/report"
)

// donorTimeout is how long a starting node that has missed deletions waits for a peer that is ready to send its snapshot.
const donorTimeout = time.Minute

// catchUpOnDeletions compares the keys of this node with those of a peer, and then pulls what it has refused until now.
func (x *Exchange) catchUpOnDeletions(ctx context.Context, m membership.Member) {
	if !x.Replica.KV.MissedDeletions() {
		return
	}
	x.comparing.Store(true)
	deleted, err := x.compareKeys(ctx, m)
	x.comparing.Store(false)
	if err != nil {
		if ctx.Err() == nil {
			x.comparisonFailures.Log(x.Log, slog.LevelWarn, time.UnixMilli(x.Now().Wall), "this node has missed deletions, and cannot compare its keys "+
				"with those of "+m.Name+": "+report.OneLine(err)+"; still trying")
		}
		return
	}
	x.Log.Info("this node had missed deletions, and has compared its keys with those of a peer", "peer", m.Name, "deleted", deleted)
	x.LogPull(m, x.Pull(ctx, m))
}

func (x *Exchange) compareKeys(ctx context.Context, m membership.Member) (deleted int, err error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watchdog := time.AfterFunc(PullSilence, cancel)
	defer watchdog.Stop()
	relation, err := x.RelationTo(ctx, m)
	if err != nil {
		return 0, err
	}
	return x.Replica.KV.CatchUpOnDeletions(keyvalue.Donor{
		IsBehind: relation.Behind,
		Now:      x.Now,
		Snapshot: func() (io.ReadCloser, error) {
			watchdog.Reset(PullSilence)
			body, err := x.Client.Snapshot(ctx, m)
			return watchedBody{body, watchdog}, err
		},
		Wait: func(w commit.Wait) error { return x.Wait(ctx, w) },
	})
}

// watchedBody lets a timer run only while it waits for the peer.
type watchedBody struct {
	io.ReadCloser
	watchdog *time.Timer
}

func (b watchedBody) Read(p []byte) (int, error) {
	b.watchdog.Reset(PullSilence)
	defer b.watchdog.Stop()
	return b.ReadCloser.Read(p)
}

// awaitsComparison reports whether a node that began to catch up at an instant, mono ns, must not serve yet, because it has deleted keys.
func (x *Exchange) awaitsComparison(began int64) bool {
	return x.Replica.KV.MissedDeletions() && (x.comparing.Load() || x.Now().Mono-began < donorTimeout.Nanoseconds())
}
