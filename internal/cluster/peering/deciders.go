package peering

import (
	"context"
	"errors"
	"fmt"
	"net/http/httptrace"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/conditional"
	"github.com/openclaw/clawd/internal/core/rendezvous"
)

// Deciders reaches the deciding nodes.
type Deciders struct{ Exchange *Exchange }

var _ conditional.Cluster = Deciders{}

// Peers implements conditional.Cluster.
func (d Deciders) Peers() []rendezvous.Member {
	t := d.Exchange.Peers
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	peers := make([]rendezvous.Member, 0, len(t.Live)+1) // callers add this node
	for _, p := range t.Live {
		if m := p.member.Load(); p.authentic.Load() {
			peers = append(peers, rendezvous.Member{Node: uint64(m.Node), Run: uint64(m.Run)})
		}
	}
	return peers
}

// Ask implements conditional.Cluster.
func (d Deciders) Ask(ctx context.Context, to rendezvous.Member, path string, question, answer any) error {
	m, alive := d.Exchange.Peers.Find(crdt.Origin(to.Run))
	if !alive {
		return conditional.ErrNotSent
	}
	// The transport asks for a second connection only if it has written nothing to the first one.
	var connected atomic.Bool
	ctx = httptrace.WithClientTrace(ctx, &httptrace.ClientTrace{
		GetConn: func(string) { connected.Store(false) },
		GotConn: func(httptrace.GotConnInfo) { connected.Store(true) },
	})
	err := d.Exchange.Client.askJSON(ctx, m, path, question, answer)
	switch {
	case err == nil:
		return nil
	case !connected.Load(), errors.Is(err, api.ErrUnavailable), errors.Is(err, api.ErrForbidden):
		return fmt.Errorf("%w: %w", conditional.ErrNotSent, err)
	}
	return err
}

// Timeout implements conditional.Cluster.
func (d Deciders) Timeout(near time.Duration) time.Duration {
	return d.Exchange.Client.Distances.TimeoutForAll(near)
}
