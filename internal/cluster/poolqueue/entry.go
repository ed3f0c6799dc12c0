package poolqueue

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/cluster/conditional"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/mlrefill"
)

// Path is the route of the peer listener that takes a Question.
const Path = "/v1/queue"

// Pool names a pool.
type Pool struct {
	Tenant string `json:"tenant"`
	Name   string `json:"name"`
}

// Question has the state of a call, or news for the receiver's calls. With neither, it asks for the
// status, unless it has Standby.
type Question struct {
	From    rendezvous.Member `json:"from"`
	Pool    Pool              `json:"pool"`
	Agent   string            `json:"agent,omitempty"`
	Turn    *wire.Turn        `json:"turn,omitempty"`
	Learned waiting.Learned   `json:"learned,omitzero"`
	News    []waiting.CallID  `json:"news,omitempty"`
	Top     int               `json:"top,omitempty"`
	// Standby marks a question of the deciding node, which only exchanges Learned.
	Standby bool `json:"standby,omitempty"`
}

// Sender returns who asks.
func (q *Question) Sender() rendezvous.Member { return q.From }

// Answer answers a Question.
type Answer struct {
	Turn    wire.TurnAnswer `json:"turn,omitzero"`
	Learned waiting.Learned `json:"learned,omitzero"`
	Status  *wire.PoolQueue `json:"status,omitempty"`
}

// Members is the record of silent members that pools share with conditional writes.
type Members interface {
	// Candidates returns this node and the members that answer, in their order for a name.
	Candidates(name string) []rendezvous.Member
	// PassOver removes a member from the candidates until it answers again.
	PassOver(rendezvous.Member)
}

// Node is the part of one node in the queues. Set its fields before the first call.
type Node struct {
	Self    rendezvous.Member
	Name    func() string
	Cluster conditional.Cluster // nil = this node keeps all queues
	Members Members             // required with Cluster
	// Bounds returns what a pool states, or false if it has no queue.
	Bounds func(Pool) (waiting.Bounds, bool)
	// Shares returns the teams of an agent, the outermost one first, and then the agent.
	Shares func(pool Pool, agent string) []waiting.Share
	Model  *mlrefill.Model
	Mono   func() int64
	Go     func(name string, task func(context.Context) error)

	mu      sync.Mutex
	queues  map[Pool]*keptQueue
	learned map[Pool]waiting.Learned
	waiters map[waiter]chan struct{}
}

type waiter struct {
	pool Pool
	call waiting.CallID
}

// answerTimeout is the time after which a deciding node is passed over.
const answerTimeout = 2 * time.Second

// Take passes on the state of a call, and returns its state in the queue.
func (n *Node) Take(ctx context.Context, pool Pool, agent string, t *wire.Turn) wire.TurnAnswer {
	q := &Question{Pool: pool, Agent: agent, Turn: t}
	if t.State != wire.TurnWaiting || t.Wait == 0 {
		return n.ask(ctx, q).Turn
	}
	news, leave := n.listen(waiter{pool, waiting.CallID{Agent: agent, ID: t.ID}})
	defer leave()
	a := n.ask(ctx, q).Turn
	if a.State != wire.TurnWaiting {
		return a
	}
	renewal := time.NewTimer(t.Wait)
	defer renewal.Stop()
	select {
	case <-news:
		return n.ask(ctx, q).Turn
	case <-renewal.C:
	case <-ctx.Done():
	}
	return a
}

func (n *Node) listen(w waiter) (news chan struct{}, leave func()) {
	news = make(chan struct{}, 1)
	n.mu.Lock()
	defer n.mu.Unlock()
	n.initLocked()
	n.waiters[w] = news
	return news, func() {
		n.mu.Lock()
		defer n.mu.Unlock()
		if n.waiters[w] == news {
			delete(n.waiters, w)
		}
	}
}

func (n *Node) initLocked() {
	if n.queues == nil {
		n.queues = make(map[Pool]*keptQueue)
		n.learned = make(map[Pool]waiting.Learned)
		n.waiters = make(map[waiter]chan struct{})
	}
}

// Status returns the state of a queue with up to top agents, or nil if the pool has none.
func (n *Node) Status(ctx context.Context, pool Pool, top int) *wire.PoolQueue {
	return n.ask(ctx, &Question{Pool: pool, Top: top}).Status
}

// ask sends a question to the first member that answers, which is this node at the latest.
func (n *Node) ask(ctx context.Context, q *Question) Answer {
	q.From = n.Self
	before := n.membersBefore(q.Pool)
	n.mu.Lock()
	q.Learned = n.learned[q.Pool]
	n.mu.Unlock()
	for _, m := range before {
		if a, answered := n.askPeer(ctx, m, q); answered {
			return a
		}
	}
	return n.answer(q)
}

// membersBefore returns the members that keep the queue of a pool rather than this node, in their order.
func (n *Node) membersBefore(pool Pool) []rendezvous.Member {
	if n.Cluster == nil {
		return nil
	}
	members := n.candidates(pool)
	return members[:slices.Index(members, n.Self)]
}

func (n *Node) candidates(pool Pool) []rendezvous.Member {
	return n.Members.Candidates(pool.Tenant + "\x00" + pool.Name)
}

func (n *Node) askPeer(ctx context.Context, m rendezvous.Member, q *Question) (a Answer, answered bool) {
	// The question goes on without its caller, whose next question must not overtake it.
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), n.Cluster.Timeout(answerTimeout))
	defer cancel()
	if err := n.Cluster.Ask(ctx, m, Path, q, &a); err != nil {
		if !errors.Is(err, errkind.Unavailable) { // a member that starts or stops declines at once
			n.Members.PassOver(m)
		}
		return a, false
	}
	if a.Turn.State == wire.TurnNoPool { // a new pool may not have reached that member yet
		return a, false
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.initLocked()
	n.learned[q.Pool] = a.Learned
	return a, true
}
