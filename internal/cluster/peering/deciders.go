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
	"github.com/openclaw/clawd/internal/cluster/deciding"
	"github.com/openclaw/clawd/internal/core/decider"
)

// Deciders reaches the deciding nodes.
type Deciders struct{ Exchange *Exchange }

var _ deciding.Cluster = Deciders{}

// Peers implements deciding.Cluster.
func (d Deciders) Peers() []decider.Member {
	t := d.Exchange.Peers
	t.Mu.RLock()
	defer t.Mu.RUnlock()
	peers := make([]decider.Member, 0, len(t.Live)+1) // callers add this node
	for _, p := range t.Live {
		if m := p.member.Load(); p.authentic.Load() {
			peers = append(peers, decider.Member{Node: uint64(m.Node), Run: uint64(m.Run)})
		}
	}
	return peers
}

// Ask implements deciding.Cluster.
func (d Deciders) Ask(ctx context.Context, to decider.Member, path string, question, answer any) error {
	m, alive := d.Exchange.Peers.Find(crdt.Origin(to.Run))
	if !alive {
		return deciding.ErrNotSent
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
		return fmt.Errorf("%w: %w", deciding.ErrNotSent, err)
	}
	return err
}

// Timeout implements deciding.Cluster.
func (d Deciders) Timeout(near time.Duration) time.Duration {
	return d.Exchange.Client.Distances.TimeoutForAll(near)
}
