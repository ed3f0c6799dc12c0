package refillsim

import (
	"time"

	"github.com/openclaw/clawd/internal/core/refill"
)

// The client for peers adds questionTrips to a timeout, and measures at most longestRoundTrip.
const (
	questionTrips    = 4
	longestRoundTrip = time.Second
)

// startTransfer begins the transfer that the pool wants, unless another one is running.
func (n *Node[R]) startTransfer(now int64) {
	if t := n.nextTransfer; t != nil && !n.transferring {
		n.nextTransfer = nil
		n.transferring = true
		n.stepTransfer(now, t)
	}
}

// stepTransfer sends the questions of one round, which lasts until the last answer or the deadline.
// A node that answers too late has given its tokens nevertheless.
func (n *Node[R]) stepTransfer(now int64, t *refill.Transfer) {
	questions := n.Pool.Step(func() int64 { return now }, t)
	if len(questions) == 0 {
		n.resume(now)
		n.transferring = false
		n.startTransfer(now)
		return
	}
	network := n.cluster.opts.Network
	end := now
	deadline := now + int64(t.Timeout+questionTrips*n.cluster.opts.RoundTrip)
	for i := range questions {
		q := &questions[i]
		giver, ask := n.cluster.Nodes[q.Node-1], q.Ask
		there := now + network.Delay()
		back := there + network.Delay()
		n.cluster.Questions++
		network.Schedule(there, func(now int64) {
			answer := giver.Pool.Give(now, ask)
			if back <= deadline {
				q.Answer = &answer
			}
		})
		end = max(end, min(back, deadline))
	}
	network.Schedule(end, func(now int64) { n.stepTransfer(now, t) })
}

// resume repeats the requests whose tickets are decided.
func (n *Node[R]) resume(now int64) {
	waiting := n.waiting
	n.waiting = nil
	for _, r := range waiting {
		if r.ticket.Decided() {
			n.decide(now, r)
		} else {
			n.waiting = append(n.waiting, r)
		}
	}
}
