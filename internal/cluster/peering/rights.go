package peering

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/peerqueue"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/core/rights"
)

const (
	// A request waits for other nodes twice as long as the slowest of their recent answers took, within these bounds.
	minRightsWait, maxRightsWait = 250 * time.Millisecond, time.Second
	// The node still takes an answer for eight times as long, within these bounds, and repeats a question whose answer is lost. The giver
	// has deducted the tokens, so a later answer loses them.
	minRightsTimeout, maxRightsTimeout = 3 * time.Second, 10 * time.Second
	rightsAttempts                     = 3
)

func (x *Exchange) rightsWait() time.Duration {
	return max(min(2*time.Duration(x.rightsRoundTrip.Load()), maxRightsWait), x.Client.Distances.TimeoutForAll(minRightsWait))
}

func (x *Exchange) rightsTimeout() time.Duration {
	return max(min(8*time.Duration(x.rightsRoundTrip.Load()), maxRightsTimeout), x.Client.Distances.TimeoutForAll(minRightsTimeout))
}

// Rights implements api.PeerBackend. The answer about a strict limit leaves when the deduction is on disk.
func (p Backend) Rights(ctx context.Context, r api.PeerRequest) ([]byte, error) {
	if err := p.Started(); err != nil {
		return nil, err
	}
	return AnswerJSON(ctx, r, new(rightsQuestion), p.answerRights)
}

func (p Backend) answerRights(ctx context.Context, q *rightsQuestion) (any, error) {
	if q.Pool != nil {
		return p.givePoolTokens(q.Pool)
	}
	if q.Hold != nil {
		return p.answerAboutHold(ctx, q.Hold)
	}
	if _, err := crdt.ParseBucketKey(string(q.Bucket)); err != nil {
		return nil, fmt.Errorf("%w: bucket: %w", api.ErrInvalid, err)
	}
	answer, wait, err := p.Replica.Buckets.GiveRights(p.Now(), q.Node, &q.Ask)
	if err != nil {
		return nil, peerError(err)
	}
	return answer, p.Wait(ctx, wait)
}

const rightsPath = "/v1/rights"

type rightsQuestion struct {
	Node crdt.NodeID `json:"node"`
	rights.Ask
	Pool *poolAsk                `json:"pool,omitempty"` // instead of Ask
	Hold *peerqueue.HoldQuestion `json:"hold,omitempty"` // instead of Ask
}

// Sender implements Question.
func (q *rightsQuestion) Sender() rendezvous.Member { return rendezvous.Member{Node: uint64(q.Node)} }

// Transfer asks the other nodes for rights, and passes what they give to the replica.
func (x *Exchange) Transfer(ctx context.Context, self crdt.NodeID, g *escrow.Transfer) {
	if x.Wait(ctx, g.After) != nil {
		x.Replica.Buckets.EndTransfer(x.Now(), g, nil)
		return
	}
	g.RoundTrip = x.Client.Distances.Farthest()
	members := x.Peers.Alive()
	nodes := make([]crdt.NodeID, len(members))
	for i := range members {
		nodes[i] = members[i].Node
	}
	began := x.Now().Mono
	var overdue []<-chan escrow.Question
	results := g.Collect(nodes, func(list []escrow.Question) {
		overdue = append(overdue, x.askRound(ctx, self, members, list)...)
	})
	x.Metrics.rightsSeconds.Observe(time.Duration(x.Now().Mono - began).Seconds())
	if len(overdue) == 0 {
		x.Replica.Buckets.EndTransfer(x.Now(), g, results)
		return
	}
	late := g.ExpectLate()
	x.Replica.Buckets.EndTransfer(x.Now(), g, results)
	results = nil
	for _, answer := range overdue {
		q := <-answer
		results = append(results, escrow.Result{Node: q.Node, Silent: !q.Answered, Answer: q.Answer})
	}
	x.Replica.Buckets.EndTransfer(x.Now(), late, results)
}

// askRound sends the questions of one round, and stores the answers for which a request can wait. It returns the other questions.
func (x *Exchange) askRound(
	ctx context.Context, self crdt.NodeID, members []membership.Member, list []escrow.Question,
) (overdue []<-chan escrow.Question) {
	answers := make([]chan escrow.Question, len(list))
	for i, q := range list {
		answers[i] = make(chan escrow.Question, 1)
		go func() { // the caller receives each answer
			ctx, cancel := context.WithTimeout(ctx, x.rightsTimeout())
			defer cancel()
			began := x.Now().Mono
			x.askRights(ctx, self, members, &q)
			if q.Answered {
				x.rightsRoundTrip.Store(max(x.Now().Mono-began, x.rightsRoundTrip.Load()/8*7))
			}
			answers[i] <- q
		}()
	}
	patience, cancel := context.WithTimeout(ctx, x.rightsWait())
	defer cancel()
	for i, answer := range answers {
		select {
		case list[i] = <-answer:
		case <-patience.Done():
			if len(answer) > 0 {
				list[i] = <-answer
			} else {
				overdue = append(overdue, answer)
			}
		}
	}
	return overdue
}

func (x *Exchange) askRights(ctx context.Context, self crdt.NodeID, members []membership.Member, q *escrow.Question) {
	for i := range members {
		if members[i].Node != q.Node {
			continue
		}
		q.Ask.ID = rand.Uint64() | 1
		question := rightsQuestion{Node: self, Ask: q.Ask}
		err := x.Client.askJSON(ctx, members[i], rightsPath, question, &q.Answer)
		for n := 1; n < rightsAttempts && q.Ask.Refund == 0 && answerLost(err) && ctx.Err() == nil; n++ {
			err = x.Client.askJSON(ctx, members[i], rightsPath, question, &q.Answer)
		}
		if err != nil || min(q.Answer.Given, q.Answer.Total, q.Answer.Left) < 0 {
			x.Metrics.rightsAsked.WithLabelValues("failed").Inc()
			return
		}
		q.Answered = true
		if q.Answer.Given > 0 {
			x.Metrics.rightsAsked.WithLabelValues("given").Inc()
		} else {
			x.Metrics.rightsAsked.WithLabelValues("empty").Inc()
		}
		return
	}
}

// answerLost reports whether a connection broke, so that the peer may have answered.
func answerLost(err error) bool {
	op, isNetwork := errors.AsType[*net.OpError](err)
	return isNetwork && op.Op != "dial" || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF)
}
