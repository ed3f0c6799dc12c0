package peerqueue

import (
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/refill"
)

// This file has the three kinds of requests that a decision can make of other nodes:
//
//   - A transfer of rights. It fetches rights, or forwards a refund to the nodes that have spent
//     them.
//   - A transfer of tokens of a pool.
//   - A question about a hold.
//
// A decision holds locks, so it only adds its request, and its caller waits afterwards. The node
// takes the requests of each kind, sends them, and ends each exactly once. The invariant is that
// q.open counts the requests between add and release. It bounds the callers that wait; see
// Available.

// Start adds a transfer of rights.
func (q *Queue) Start(g *escrow.Transfer) commit.Wait {
	g.Start()
	add(q, &q.rights, g)
	return commit.Wait{Peers: g.Ended()}
}

// StartRefund adds the transfer of a refund, and does not block. While MaxOpenRefunds requests are
// open, the refund stays in q.refunds, and each release starts the oldest one.
func (q *Queue) StartRefund(g *escrow.Transfer) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.refunds.Add(g)
	q.startRefundLocked()
}

func (q *Queue) startRefundLocked() {
	if q.open >= MaxOpenRefunds {
		return
	}
	if g := q.refunds.Take(); g != nil {
		g.Start()
		addLocked(q, &q.rights, g)
	}
}

// Transfers returns the transfers to send. The caller passes their results to the table of buckets.
func (q *Queue) Transfers() []*escrow.Transfer { return takeAll(q, &q.rights) }

// EndTransfer wakes the callers that wait for a transfer. A transfer that was never started has no
// callers, and does not count as open.
func (q *Queue) EndTransfer(g *escrow.Transfer) {
	if g.Started() {
		q.release()
		g.Wake()
	}
}

// PoolTransfer collects tokens of a pool from other nodes. The calls that wait for a pool share a
// transfer, and each has a refill.Ticket in it.
type PoolTransfer struct {
	*refill.Pool
	Transfer *refill.Transfer

	ended chan struct{}
}

// StartPool adds the transfer of a pool, and returns a channel that is closed at its end.
func (q *Queue) StartPool(p *refill.Pool, x *refill.Transfer) <-chan struct{} {
	g := &PoolTransfer{Pool: p, Transfer: x, ended: make(chan struct{})}
	add(q, &q.pools, g)
	return g.ended
}

// PoolTransfers returns the transfers to run. The caller runs each with CollectPool.
func (q *Queue) PoolTransfers() []*PoolTransfer { return takeAll(q, &q.pools) }

// CollectPool runs the transfer of a pool and wakes its requests; see [refill.Pool.Collect].
func (q *Queue) CollectPool(g *PoolTransfer, now func() crdt.Instant, ask func([]refill.Question)) {
	g.Collect(g.Transfer, func() int64 { return now().Mono }, ask)
	q.release()
	close(g.ended)
}

// HoldQuestion is about a hold under a strict limit of concurrency. With a TTL, it asks the opener
// to extend it. Without one, it asks all nodes to answer when they know that the hold has ended.
type HoldQuestion struct {
	Tenant string        `json:"tenant"`
	ID     string        `json:"id"`
	TTL    time.Duration `json:"ttl,omitempty"`

	Opener crdt.NodeID `json:"-"`
	Err    error       `json:"-"` // of the opener; it is set when the wait is over

	ended chan struct{}
}

// AskAboutHold adds a question. ok is false if too many requests are open.
func (q *Queue) AskAboutHold(question *HoldQuestion) (wait commit.Wait, ok bool) {
	if !q.Available() {
		return wait, false
	}
	question.ended = make(chan struct{})
	add(q, &q.holds, question)
	return commit.Wait{Peers: question.ended}, true
}

// HoldQuestions returns the questions to send. The caller ends each with EndHoldQuestion.
func (q *Queue) HoldQuestions() []*HoldQuestion { return takeAll(q, &q.holds) }

// EndHoldQuestion wakes the caller of AskAboutHold.
func (q *Queue) EndHoldQuestion(question *HoldQuestion) {
	q.release()
	close(question.ended)
}
