package node

import (
	"context"
	"errors"
	"time"

	"github.com/openclaw/clawd/internal/cluster/health"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/storage"
)

// prepareStop lets load balancers and model calls get ready for the stop. It returns how much of
// Options.DrainTimeout that has taken.
func (n *Node) prepareStop(ctx context.Context) time.Duration {
	if n.sidecar != nil && !n.hasAlternative() {
		paused := n.pauseModelCalls(ctx)
		return paused + n.announceStop(ctx)
	}
	notice := n.announceStop(ctx)
	n.awaitModelCalls(ctx)
	return notice
}

// pauseModelCalls waits until a lone node has no open model call; see sidecar.Server.Pause. The node
// stays ready meanwhile, because a load balancer has no other node for its calls. Open calls get as
// much time as on any other node: the drain timeout of the sidecar, and half of the node's. The
// result is the part of the node's timeout that has passed.
func (n *Node) pauseModelCalls(ctx context.Context) time.Duration {
	began := time.Now()
	ofSidecar, ofNode := n.options.Gateways.Sidecar.DrainTimeout, n.options.DrainTimeout
	if deadline, ok := ctx.Deadline(); ok {
		ofNode = min(ofNode, time.Until(deadline))
	}
	patience := ofSidecar + ofNode/2
	ctx, cancel := n.whileWorking(ctx, patience)
	defer cancel()
	n.log.Info("no other node takes model calls: serving until the open ones have ended, if any", "at_most", patience.String())
	n.sidecar.Pause(ctx, ofSidecar/2)
	return max(time.Since(began)-ofSidecar, 0)
}

// whileWorking returns a context that ends after a time, or when the node fails. A failed node does
// not wait for model calls, because it could not record them.
func (n *Node) whileWorking(ctx context.Context, patience time.Duration) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	forget := context.AfterFunc(n.group.Context(), cancel)
	return ctx, func() {
		forget()
		cancel()
	}
}

// announceStop reports that the node is not ready, and serves on while load balancers notice that.
// It returns how long it has waited.
func (n *Node) announceStop(ctx context.Context) (notice time.Duration) {
	if n.sidecar != nil {
		n.sidecar.AnnounceStop()
	}
	n.health.Advance(health.Draining)
	if n.edge == nil {
		n.membership.Announce(n.health.Phase)
	}
	if n.edge != nil || len(n.membership.Alive()) > 0 || len(n.home.Contacts(n.now())) > 0 {
		notice = n.options.tuning.drainNotice
	}
	task.Sleep(ctx, notice)
	return notice
}

// awaitModelCalls serves the calls that load balancers still send, and lets the open ones end. The
// node still replicates and transfers rights meanwhile.
func (n *Node) awaitModelCalls(ctx context.Context) {
	patience := n.options.Gateways.Sidecar.DrainTimeout
	if n.sidecar == nil || patience == 0 {
		return
	}
	ctx, cancel := n.whileWorking(ctx, patience)
	defer cancel()
	if !n.interrupted.Load() {
		notice := n.options.Gateways.Sidecar.notice()
		n.log.Info("serving model calls until load balancers have noticed the stop", "at_least", notice.least.String())
		notice.await(ctx, n.sidecar.LateCalls, n.hasAlternative)
	}
	n.log.Info("waiting for open model calls, if any", "at_most", patience.String())
	n.sidecar.Drain(ctx)
}

// lastFlush makes everything durable and sends the peers the last pages, after the loops have ended. If the disk does not
// take the flush, the peers get everything that they may have without it.
func (n *Node) lastFlush(ctx context.Context) error {
	if n.started() != nil {
		return nil
	}
	defer n.waiters.Close()
	handed := n.group.Err() == nil && !n.stalled() && n.handOver()
	pages, err := n.flusher.Last(ctx, n.group.Err())
	if err != nil {
		return n.exchange.PushUnstored(ctx, err)
	}
	n.exchange.PushNow(ctx, pages)
	if n.leaving.Load() {
		return n.exchange.HandOver(ctx, n.options.DrainTimeout/4)
	}
	if handed {
		ctx, cancel := context.WithTimeout(ctx, min(n.client.Distances.TimeoutForAll(handOverTimeout), n.options.DrainTimeout/4))
		defer cancel()
		if err := n.exchange.HandOver(ctx, 0); err != nil {
			n.log.Warn("the others may lack this node's last writes and its part of the strict budgets and pools until it returns", "error", err)
		}
	}
	return nil
}

// handOver gives up, with the last flush, what the others would miss while this node is down: its part of the strict budgets and of
// the pools, its vote and its place among the replicas. It reports whether there is anything that a peer must receive.
func (n *Node) handOver() bool {
	var recipients []uint64
	for _, m := range n.membership.Alive() {
		if m.Phase == health.Ready.String() {
			recipients = append(recipients, uint64(m.Node))
		}
	}
	budgets, pools := n.rights.HandOver(false), n.handOverPools(recipients)
	stated, err := n.replica.Peers.Stop(n.now())
	if err != nil {
		n.log.Warn("cannot record that this node stops in order: it counts for majorities until it is forgotten", "error", err)
	}
	return len(recipients) > 0 && (budgets || pools || stated)
}

func (n *Node) handOverPools(recipients []uint64) bool {
	writes := n.refill.Stop(n.now().Mono, recipients)
	n.newPlanner().publish(n.now(), writes)
	return len(writes) > 0
}

// handOverTimeout bounds the wait for peers, which may be stopping, too.
const handOverTimeout = 2 * time.Second

// stalled reports whether a flush is in progress that the disk has not finished.
func (n *Node) stalled() bool { return n.started() == nil && n.replica.Peers.Flushing() }

// closeStore closes the store. This is impossible while a commit does not return: then the process
// ends as in a crash, which loses nothing that was stored.
func (n *Node) closeStore(context.Context) error {
	if n.store == nil || n.stalled() {
		return nil
	}
	err := n.store.Close()
	if errors.Is(err, storage.ErrFailed) && (n.store.Full() || n.group != nil && errors.Is(n.group.Err(), storage.ErrFailed)) {
		n.log.Debug("the store was left as after a crash", "error", err) // its cause was reported before
		return nil
	}
	return err
}

// leaveGossip announces that this node stops, so that the others release its share at once,
// and ends gossip. Serf writes a file in the data directory: if the disk stalls, leaveGossip
// waits for half of the remaining time only.
func (n *Node) leaveGossip(ctx context.Context) error {
	if !n.stalled() {
		return endGossip(ctx, n.membership)
	}
	if deadline, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, time.Until(deadline)/2)
		defer cancel()
	}
	ended := make(chan error, 1)
	go func() { ended <- endGossip(ctx, n.membership) }()
	select {
	case err := <-ended:
		return err
	case <-ctx.Done():
		return nil
	}
}

func endGossip(ctx context.Context, m *membership.Membership) error {
	var err error
	if len(m.Alive()) > 0 && ctx.Err() == nil {
		err = m.Leave()
	}
	return errors.Join(err, m.Close())
}
