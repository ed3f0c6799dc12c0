package deciding

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/core/decider"
	"github.com/openclaw/clawd/internal/task"
)

const (
	// answerTimeout is the time after which a deciding node counts as silent.
	answerTimeout = 4 * time.Second
	// searchPatience is how long a write follows a key from node to node. The rows of a failed node
	// are relayed only after 3 s.
	searchPatience = 5 * time.Second
	searchPause    = 10 * time.Millisecond
)

// Write has the deciding node of its key execute a write. The verdict is Decided or Undecided.
func (n *Node) Write(ctx context.Context, w *Write) Result {
	doubtful := false
	for began := n.Mono(); n.Mono()-began < searchPatience.Nanoseconds() && ctx.Err() == nil; task.Sleep(ctx, searchPause) {
		members, all := n.Cluster.Peers()
		if !all {
			break // a node of an earlier release decides every key by itself
		}
		members = append(members, n.Self)
		decider.Sort(members, w.name())
		var r Result
		for _, m := range members {
			r = n.send(ctx, m, w)
			doubtful = doubtful || r.Doubtful
			if r.Verdict != skipped {
				break
			}
		}
		if r.Verdict == Decided {
			r.Doubtful = doubtful && r.Failure != nil
			return r
		}
		if r.Verdict != Again {
			break
		}
	}
	return Result{Verdict: Undecided}
}

// A request costs more than a write, so the writes that wait for one member share a question.
const (
	maxQuestions      = 2 // to one member at a time
	maxQuestionWrites = 128
	maxQuestionBytes  = 1 << 20 // of values, after the first one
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

func (n *Node) send(ctx context.Context, to decider.Member, w *Write) Result {
	if to == n.Self {
		a := n.decide(ctx, []*Write{w})
		a.Results[0].Position = a.Position
		return a.Results[0]
	}
	f := &forwarded{write: w, result: make(chan Result, 1)}
	box := n.enqueue(to, f)
	timeout := time.NewTimer(answerTimeout)
	defer timeout.Stop()
	select {
	case r := <-f.result:
		if r.Verdict == Decided {
			n.Store.Reach(ctx, r.Position) // if this fails, the client's position still covers the result
		}
		return r
	case <-timeout.C:
	case <-ctx.Done():
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	box.waiting = slices.DeleteFunc(box.waiting, func(other *forwarded) bool { return other == f })
	return Result{Verdict: Undecided}
}

func (n *Node) enqueue(to decider.Member, f *forwarded) *outbox {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.outboxes == nil {
		n.outboxes = make(map[decider.Member]*outbox)
	}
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
func (n *Node) take(to decider.Member, box *outbox) (list []*forwarded) {
	n.mu.Lock()
	defer n.mu.Unlock()
	bytes := 0
	for _, f := range box.waiting {
		if len(list) == maxQuestionWrites || bytes >= maxQuestionBytes {
			break
		}
		list = append(list, f)
		bytes += len(f.write.Value)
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

func (n *Node) ask(ctx context.Context, to decider.Member, list []*forwarded) {
	ctx, cancel := context.WithTimeout(ctx, answerTimeout)
	defer cancel()
	q := Question{From: n.Self, To: to}
	for _, f := range list {
		q.Writes = append(q.Writes, f.write)
	}
	var a Answer
	err := n.Cluster.Ask(ctx, to, Path, &q, &a)
	for i, f := range list {
		switch {
		case errors.Is(err, ErrDown):
			f.result <- Result{Verdict: skipped}
		case errors.Is(err, ErrBroken):
			f.result <- Result{Verdict: skipped, Doubtful: true}
		case err != nil || len(a.Results) != len(list):
			f.result <- Result{Verdict: Undecided}
		default:
			a.Results[i].Position = a.Position
			f.result <- a.Results[i]
		}
	}
}
