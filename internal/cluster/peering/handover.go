package peering

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/antientropy"
	"github.com/openclaw/clawd/internal/platform/task"
	"github.com/openclaw/clawd/storage"
)

// At the end of a node, its last changes leave it without a queue.

// PushUnstored pushes all consumption that is not on the disk. It returns an error if there is
// such consumption and no peer accepts it. A failed store is not reported again: it has
// stopped the node.
func (x *Exchange) PushUnstored(ctx context.Context, cause error) error {
	pages := x.Replica.Peers.PublishAll(x.Now())
	have := 0
	if len(pages) > 0 {
		have = x.PushNow(ctx, pages)
	}
	switch {
	case len(pages) > 0 && have == 0:
		return fmt.Errorf("the last flush failed and no peer was in reach: the latest consumption is lost: %w", cause)
	case errors.Is(cause, storage.ErrFailed):
		return nil
	case have == 0:
		x.Log.Warn("the last flush failed: keys, policies and changes of holds that were not stored are lost", "error", cause)
		return nil
	}
	x.Log.Warn("the last flush failed: the peers have the consumption; keys, policies and changes of holds that were not stored are lost",
		"error", cause, "peers", have)
	return nil
}

// HandOver waits until a peer has stored everything that this node wrote, since nobody can pull from a node that has
// left permanently. One peer is enough, as the others pull from it. It returns an error if there is none.
func (x *Exchange) HandOver(ctx context.Context, reserved time.Duration) error {
	tx := x.Replica.Node.Read()
	former := x.Replica.Peers.Former(tx)
	tx.End()
	peers := slices.DeleteFunc(x.Membership.Others(), func(o membership.Member) bool {
		return o.Presence == membership.Left || slices.Contains(former, o.Node)
	})
	if len(peers) == 0 {
		return nil // it was alone
	}
	if deadline, ok := ctx.Deadline(); ok { // the rest is for saying goodbye
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, deadline.Add(-reserved))
		defer cancel()
	}
	have := receivers(ctx, peers, x.handOverTo, func(m membership.Member, err error) {
		x.Log.Warn("a peer has not acknowledged all that this node wrote", "peer", m.Name, "error", err)
	})
	if have == 0 {
		return errors.New("no peer has acknowledged the last changes of this node: they are in its data directory only")
	}
	return nil
}

// receivers calls give for all peers in parallel and returns how many succeeded. One is enough to
// survive the end of this node, but not the failure of that peer. So receivers waits for each live
// member, which takes one or two flushes, and for a failed member only if no live one has the data.
func receivers(
	ctx context.Context, peers []membership.Member, give func(context.Context, membership.Member) error, missed func(membership.Member, error),
) (have int) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	type result struct {
		to  membership.Member
		err error
	}
	results := make(chan result, len(peers))
	alive := 0
	for _, m := range peers {
		if m.Presence == membership.Alive {
			alive++
		}
		go func() { results <- result{m, give(ctx, m)} }()
	}
	for range peers { // every goroutine is waited for
		r := <-results
		if r.to.Presence == membership.Alive {
			alive--
		}
		if r.err != nil {
			missed(r.to, r.err)
		} else {
			have++
		}
		if alive == 0 && have > 0 {
			cancel()
		}
	}
	return have
}

// handOverTo pushes missing rows to a peer until it has stored them. The peer acknowledges them
// after its own flush, so there is a pause before each push.
func (x *Exchange) handOverTo(ctx context.Context, m membership.Member) (err error) {
	for asked := false; x.Replica.Peers.Owes(m.Node); asked = !asked {
		task.Sleep(ctx, x.FlushInterval)
		if ctx.Err() != nil {
			return errors.Join(ctx.Err(), err)
		}
		tell := func(page *antientropy.Page) error { return x.pushTo(ctx, m, Frames(page)[0]) }
		if asked { // and it was not there
			err = x.Replica.Peers.HandOver(x.Now(), m.Node, tell)
		} else {
			err = tell(x.Replica.Peers.IdlePage(x.Now()))
		}
	}
	return nil
}

// pushTo pushes framed pages to a peer and records its acknowledgement.
func (x *Exchange) pushTo(ctx context.Context, m membership.Member, body []byte) error {
	answer, err := x.Client.Merge(ctx, m, body)
	if err != nil {
		return err
	}
	ack, err := antientropy.DecodeAck(answer)
	if err == nil {
		err = AckOf(ack, &m)
	}
	if err == nil {
		x.Replica.Peers.NoteAck(x.Now(), ack)
	}
	return err
}

// PushNow pushes pages to all live peers, each once and without a queue, and returns
// how many accepted them. A peer that misses them pulls them after the restart.
func (x *Exchange) PushNow(ctx context.Context, pages []*antientropy.Page) (have int) {
	if len(pages) == 0 {
		pages = []*antientropy.Page{x.Replica.Peers.IdlePage(x.Now())}
	}
	bodies := Frames(pages...)
	var wg sync.WaitGroup
	var took atomic.Int64
	for _, m := range x.Membership.Alive() {
		wg.Go(func() {
			for _, body := range bodies {
				if _, err := x.Client.Merge(ctx, m, body); err != nil {
					x.Log.Debug("a peer missed the last push", "peer", m.Name, "error", err)
					return
				}
			}
			took.Add(1)
		})
	}
	wg.Wait()
	return int(took.Load())
}
