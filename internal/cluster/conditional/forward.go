package conditional

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/platform/task"
)

// answerTimeout is the time after which a deciding node counts as silent.
const answerTimeout = 4 * time.Second

// A request costs more than a write, so the writes that wait for one member share a question.
const (
	maxQuestions      = 2 // to one member at a time
	maxQuestionWrites = 128
	maxQuestionBytes  = 1 << 20 // of values and of replies, unless the question has one write
)

// outbox has the writes that wait for a question to one member.
type outbox struct {
	waiting []*forwarded
	senders int
}

type forwarded struct {
	write  *Write
	result chan Result
}

func (n *Node) send(ctx context.Context, to rendezvous.Member, w *Write) Result {
	if to == n.Self {
		a := n.decide(ctx, &Question{From: to, To: to, Writes: []*Write{w}})
		a.Results[0].Position = a.Position
		return a.Results[0]
	}
	f := &forwarded{write: w, result: make(chan Result, 1)}
	box := n.enqueue(to, f)
	for {
		select {
		case r := <-f.result:
			n.reachResult(ctx, to, &r)
			return r
		case <-time.After(answerTimeout):
		case <-ctx.Done():
		}
		if n.withdraw(box, f) {
			return Result{Verdict: Again}
		}
		if ctx.Err() != nil {
			r := unknown("the request has ended before the answer of the deciding node")
			r.AwaitEnd = func(ctx context.Context) {
				select {
				case late := <-f.result:
					n.reachResult(ctx, to, &late)
				case <-ctx.Done():
				}
			}
			return r
		}
	}
}

// reachResult waits a short time for the effect of a write. It does so even if the client has gone,
// because the next writes of other clients must follow that effect. If the effect does not arrive,
// the client's position still covers it.
func (n *Node) reachResult(ctx context.Context, from rendezvous.Member, r *Result) {
	if r.Verdict == Decided {
		n.Store.Reach(context.WithoutCancel(ctx), from, r.Position)
	}
}

// withdraw removes a write from its outbox. It reports false if the write was sent.
func (n *Node) withdraw(box *outbox, f *forwarded) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	i := slices.Index(box.waiting, f)
	if i >= 0 {
		box.waiting = slices.Delete(box.waiting, i, i+1)
	}
	return i >= 0
}

func (n *Node) enqueue(to rendezvous.Member, f *forwarded) *outbox {
	n.mu.Lock()
	defer n.mu.Unlock()
	box := n.outboxes[to]
	if box == nil {
		box = new(outbox)
		n.outboxes[to] = box
	}
	box.waiting = append(box.waiting, f)
	if box.senders < maxQuestions {
		box.senders++
		n.Go("conditional writes", func(ctx context.Context) error {
			for list := n.take(to, box); len(list) > 0; list = n.take(to, box) {
				n.ask(ctx, to, list)
			}
			return nil
		})
	}
	return box
}

// take returns the writes of the next question. Without any, the sender ends.
func (n *Node) take(to rendezvous.Member, box *outbox) (list []*forwarded) {
	n.mu.Lock()
	defer n.mu.Unlock()
	bytes := 0
	for _, f := range box.waiting {
		bytes += max(len(f.write.Value), f.write.ReplyBytes)
		isFull := len(list) == maxQuestionWrites || bytes > maxQuestionBytes
		if isFull && len(list) > 0 {
			break
		}
		list = append(list, f)
	}
	box.waiting = slices.Delete(box.waiting, 0, len(list))
	if len(list) == 0 {
		box.senders--
	}
	if box.senders == 0 {
		delete(n.outboxes, to)
	}
	return list
}

func (n *Node) ask(ctx context.Context, to rendezvous.Member, list []*forwarded) {
	q := &Question{From: n.Self, To: to}
	for _, f := range list {
		q.Writes = append(q.Writes, f.write)
	}
	a, err := n.exchange(ctx, q)
	stands := func(context.Context) bool { return n.epochOf(to) == q.Epoch }
	for i, f := range list {
		switch {
		case errors.Is(err, ErrNotSent):
			f.result <- Result{Verdict: skipped}
		case err != nil || len(a.Results) != len(list):
			f.result <- unknown("the deciding node has not answered")
		default:
			r := a.Results[i]
			r.Position = a.Position
			r.Stands = stands
			f.result <- r
		}
	}
}

// exchange sends a question with writes. When it returns, the receiver can no longer begin them,
// so the next write of their client gets a later version.
func (n *Node) exchange(ctx context.Context, q *Question) (a Answer, err error) {
	q.Epoch = n.epochOf(q.To)
	if q.Epoch == 0 {
		return a, ErrNotSent
	}
	asking, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	if err = n.Cluster.Ask(asking, q.To, Path, q, &a); err != nil {
		if fence := n.passOver(q.To); !errors.Is(err, ErrNotSent) {
			task.Sleep(ctx, fence)
		}
		return a, err
	}
	n.lock()
	defer n.mu.Unlock()
	n.table.NoteCandidacy(q.To, a.Candidacy)
	return a, nil
}

// epochOf returns 0 for a member that is passed over.
func (n *Node) epochOf(m rendezvous.Member) uint64 {
	n.lock()
	defer n.mu.Unlock()
	if n.table.IsSilent(m) {
		return 0
	}
	return n.table.Epoch(m)
}
