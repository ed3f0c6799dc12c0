package node

import (
	"context"
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/format/shell"
	"github.com/openclaw/clawd/internal/platform/report"
)

// A departure cannot be undone: the cluster refuses the node's data afterwards. So the node checks
// twice that a member which stays has these data. Leave checks while the node serves, and can fail
// without any effect. depart checks again after the last request has ended.

const (
	leaveTimeout  = time.Minute
	departTimeout = 20 * time.Second
)

// Leave implements api.Cluster.
func (p *public) Leave(ctx context.Context) error {
	n := p.n
	if err := n.started(); err != nil {
		return err
	}
	if err := n.exchange.AwaitRecipient(ctx, leaveTimeout); err != nil {
		// After a 503, a client could repeat the request at another node.
		return fmt.Errorf("%w: this node stays, because %s; start or forget the stopped members, and repeat the command; "+
			"to give up what only this node has, stop it, and run 'clawd members forget %s' on another member",
			api.ErrConflict, report.OneLine(err), shell.Quote(n.Name()))
	}
	n.log.Info("leaving the cluster for good")
	n.leaving.Store(true)
	n.health.Advance(health.Draining)
	n.membership.Announce(n.health.Phase) // the next node that leaves must not count on this one
	n.finish()
	return nil
}

// depart cedes the rights of this node, and records its departure. The listeners for clients have
// stopped, and the loops still run. After an error, the node stops as after SIGTERM.
func (n *Node) depart(ctx context.Context) error {
	if err := n.exchange.AwaitRecipient(ctx, departTimeout); err != nil {
		n.leaving.Store(false)
		n.rights.LeaveRoster(ctx, false)
		return fmt.Errorf("this node remains a member, because %w: start it on the same data, and repeat 'clawd members leave'", err)
	}
	if n.replica.Peers.Members(n.now()).Members() == 1 {
		n.log.Warn("this node is the last member, so it only stops: its data remain, and it can start again", "data_dir", n.options.DataDir)
		n.leaving.Store(false)
		return nil
	}
	n.rights.LeaveRoster(ctx, true)
	n.rights.HandOver(true)
	flush, err := n.replica.Peers.Leave(n.now())
	if err := n.service.Durably(ctx, flush, err); err != nil {
		return err
	}
	return n.markForgotten()
}
