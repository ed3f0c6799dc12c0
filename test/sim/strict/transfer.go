package strict

import (
	"iter"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// gather is a transfer of rights in progress. Transfer.Collect runs as a coroutine that yields each round.
type gather struct {
	*escrow.Transfer
	at      *machine
	next    func() ([]escrow.Question, bool)
	stop    func()
	round   []escrow.Question
	givers  []giver // by question
	results []escrow.Result
	late    *gather // has the requests whose responses were overdue
}

// giver is a process that has received a request for rights. It responds when a flush is durable.
type giver struct {
	*replica.Replica
	wait uint64
}

// transfer starts the new transfers of a machine, and advances one transfer of any machine.
func (w *world) transfer(m *machine) {
	for _, g := range m.Buckets.Requests.Transfers() {
		w.send(&gather{Transfer: g, at: m})
	}
	if len(w.gathers) == 0 {
		return
	}
	g := pick(w, w.gathers...)
	if !g.at.Runs() {
		return
	}
	waiting := false
	for i := range g.round {
		waiting = waiting || g.givers[i].Replica == nil
		if g.givers[i].Replica == nil || w.OneIn(10) {
			w.deliver(g, i)
		}
	}
	if !waiting || w.OneIn(3) {
		w.endRound(g)
	}
}

func (w *world) send(g *gather) {
	var nodes []crdt.NodeID
	for _, o := range w.Machines {
		if g.at.Reaches(o) && !slices.Contains(nodes, o.ID) {
			nodes = append(nodes, o.ID)
		}
	}
	g.next, g.stop = iter.Pull(func(yield func([]escrow.Question) bool) {
		alive := true
		g.results = g.Collect(nodes, func(round []escrow.Question) { alive = alive && yield(round) })
	})
	w.gathers = append(w.gathers, g)
	w.endRound(g)
}

// deliver passes a request for rights to its node, possibly for the second time.
func (w *world) deliver(g *gather, i int) {
	q := &g.round[i]
	for _, o := range w.Machines {
		if o.ID != q.Node || !g.at.Reaches(o) || w.OneIn(8) {
			continue
		}
		if q.Ask.ID == 0 && !w.OneIn(4) { // earlier versions send none
			q.Ask.ID = w.Rand.Uint64()
		}
		answer, wait, err := o.Buckets.GiveRights(w.Instant(o), g.at.ID, &q.Ask)
		w.Must(err)
		w.Logf("%v answers %v about %q: %+v", o, g.at, g.Bucket, answer)
		q.Answer, g.givers[i] = answer, giver{o.Replica, wait.Flush}
		if !wait.None() && !w.OneIn(3) {
			w.Flush(o)
		}
		return
	}
}

// postpone keeps a request open after its transfer has ended.
func (g *gather) postpone(i int) {
	if g.late == nil {
		late := &gather{at: g.at, stop: func() {}}
		late.next = func() ([]escrow.Question, bool) {
			for _, q := range late.round {
				late.results = append(late.results, escrow.Result{Node: q.Node, Silent: !q.Answered, Answer: q.Answer})
			}
			return nil, false
		}
		g.late = late
	}
	g.late.round, g.late.givers = append(g.late.round, g.round[i]), append(g.late.givers, g.givers[i])
}

// endRound takes the responses that were sent, and abandons the others.
func (w *world) endRound(g *gather) {
	for i, from := range g.givers {
		q := &g.round[i]
		if q.Answered = from.Replica != nil && from.Node.Durable() >= from.wait && !w.OneIn(12); q.Answered && q.Answer.Given > 0 {
			w.Note(g.at, "rights arrive")
		}
		if !q.Answered && w.OneIn(2) {
			g.postpone(i)
		}
	}
	var more bool
	if g.round, more = g.next(); more {
		g.givers = make([]giver, len(g.round))
		return
	}
	if g.late != nil {
		w.Note(g.at, "overdue response")
		g.late.Transfer = g.ExpectLate()
		w.gathers = append(w.gathers, g.late)
	}
	g.at.Buckets.EndTransfer(w.Instant(g.at), g.Transfer, g.results)
	w.gathers = slices.DeleteFunc(w.gathers, func(o *gather) bool { return o == g })
}
