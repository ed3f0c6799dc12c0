package node

import (
	"context"
	"fmt"
	"net"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/net/network"
	"github.com/openclaw/clawd/internal/platform/task"
)

// ErrInterrupted is a cause for the end of the context of Run: a person waits at a terminal, so a
// gateway does not wait for load balancers.
var ErrInterrupted = fmt.Errorf("interrupted: %w", context.Canceled)

// The times that load balancers need to notice an unready node.
const (
	localNotice   = 8 * time.Second  // HAProxy: three checks, 2 s apart
	remoteNotice  = 35 * time.Second // AWS: three checks, 10 s apart
	longestNotice = 2 * time.Minute  // AWS: until a deregistered target gets no new connections
)

// notice says how long an unready gateway accepts new calls.
type notice struct{ least, most time.Duration }

// notice leaves most of the drain timeout to the calls that it accepts.
func (s *SidecarGateway) notice() notice {
	least := remoteNotice
	if host, _, _ := net.SplitHostPort(s.Addr); network.IsLoopback(host) {
		least = localNotice
	}
	return notice{least: min(least, s.DrainTimeout/10), most: min(longestNotice, s.DrainTimeout/5)}
}

// await returns when the balancers have had their time and send no more calls, or have no other
// node to send them to.
func (t notice) await(ctx context.Context, calls func() uint64, hasAlternative func() bool) {
	ctx, cancel := context.WithTimeout(ctx, t.most)
	defer cancel()
	end, seen := time.Now().Add(t.least), calls()
	for ctx.Err() == nil && time.Now().Before(end) && hasAlternative() {
		task.Sleep(ctx, 100*time.Millisecond)
		count, quiet := calls(), time.Now().Add(localNotice)
		if count != seen && quiet.After(end) {
			end = quiet
		}
		seen = count
	}
}

// hasAlternative reports whether another node may take the calls of this one. An edge node does not
// know the others.
func (n *Node) hasAlternative() bool {
	isReady := func(m membership.Member) bool { return m.Phase == health.Ready.String() }
	return n.edge != nil || slices.ContainsFunc(n.membership.Alive(), isReady) || len(n.home.Contacts(n.now())) > 0
}
