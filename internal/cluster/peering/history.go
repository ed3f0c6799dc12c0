package peering

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/core/replication"
	"github.com/openclaw/clawd/internal/task"
	"github.com/openclaw/clawd/storage"
)

// ErrTooOld reports that this node must load a snapshot.
var ErrTooOld = errors.New("the peers have collected consumption that this node lacks")

// Judge asks a peer how far a store is behind. With a peer of an earlier release, the error wraps
// api.ErrNotFound.
func (x *Exchange) Judge(ctx context.Context, m membership.Member, h *antientropy.History) (*antientropy.Verdict, error) {
	answer, err := x.Client.ask(ctx, m, "/v1/history", h.Append(nil))
	if err != nil {
		return nil, err
	}
	return antientropy.DecodeVerdict(answer)
}

// longSilence is the time without a pull from a peer after which this node asks whether it is too
// old. Collection takes at least a day.
const longSilence = time.Hour

// checkAge precedes a pull, which would hide that this node has missed the rows of collected runs.
func (x *Exchange) checkAge(ctx context.Context, m membership.Member) error {
	stored, _ := x.lastPulls.Load(m.Node)
	last, pulled := stored.(int64)
	if pulled && x.Now().Mono-last < longSilence.Nanoseconds() {
		return nil
	}
	h, err := x.Replica.Peers.History()
	if err != nil {
		return err
	}
	h.Restored = x.Restored.Load()
	verdict, err := x.Judge(ctx, m, h)
	switch {
	case errors.Is(err, api.ErrNotFound):
		return nil
	case err == nil && verdict.TooOld:
		x.tooOldFor.Store(m.Node, true)
		x.OnTooOld(m)
		return ErrTooOld
	case err == nil:
		x.Restored.Store(false)
		if _, wasTooOld := x.tooOldFor.LoadAndDelete(m.Node); wasTooOld {
			x.OnCaughtUp() // another peer still had the rows, or this node has collected them too
		}
	}
	return err
}

// handOverPatience bounds the wait for the disk of the peer that has received the last changes.
const handOverPatience = 30 * time.Second

// HandOverStore returns when a peer has stored all that this node has written to a store, which no
// replica has open. It leaves out the runs that the peer has collected: their rows would count twice.
func (x *Exchange) HandOverStore(ctx context.Context, m membership.Member, cluster string, disk storage.Queries, h antientropy.History) error {
	h.Count = 0
	var deadline time.Time
	for ; ; task.Sleep(ctx, x.FlushInterval) {
		verdict, err := x.Judge(ctx, m, &h)
		if err != nil {
			return err
		}
		owed := slices.DeleteFunc(slices.Clone(h.Runs), func(r antientropy.RunHistory) bool {
			return r.Node != h.From || r.Collected || r.Seq <= verdict.Have[r.Origin]
		})
		if len(owed) == 0 {
			return nil
		}
		if !deadline.IsZero() {
			if time.Now().After(deadline) {
				return fmt.Errorf("%s does not store the last changes of this node", m.Name)
			}
			continue
		}
		for _, r := range owed {
			now := x.Now()
			head := antientropy.Page{
				Cluster: cluster, From: h.From, Clock: crdt.NewHLC(now.Wall, 0), Run: r.Run, Session: uint64(now.Wall), FromSeq: verdict.Have[r.Origin],
			}
			err := replication.HandOverStored(disk, head, r.Vector, func(page *antientropy.Page) error {
				_, err := x.Client.Merge(ctx, m, Frames(page)[0])
				return err
			})
			if err != nil {
				return err
			}
		}
		deadline = time.Now().Add(handOverPatience)
	}
}

// History implements api.PeerRecovery.
func (p Backend) History(_ context.Context, r api.PeerRequest, w io.Writer) error {
	if err := p.Started(); err != nil {
		return err
	}
	h, err := antientropy.DecodeHistory(r.Body)
	if err != nil {
		return peerError(err)
	}
	verdict, err := p.Replica.Peers.Judge(p.Now(), h)
	if err != nil {
		return peerError(err)
	}
	_, err = w.Write(verdict.Append(nil))
	return err
}
