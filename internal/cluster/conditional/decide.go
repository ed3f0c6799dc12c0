package conditional

import (
	"context"
	"slices"
	"time"

	"github.com/openclaw/clawd/internal/core/rendezvous"
	"github.com/openclaw/clawd/internal/platform/task"
)

// handOverTimeout is how long a question waits for greetings and positions.
const handOverTimeout = 2 * time.Second

// decision is the work on the writes of one question.
type decision struct {
	*Node
	question *Question
	batch    Batch
	greeted  bool
	lease    *rendezvous.Lease // of the first executed write
}

// decide executes the writes whose keys this node decides.
func (n *Node) decide(ctx context.Context, q *Question) Answer {
	d := &decision{Node: n, question: q, batch: n.Store.Begin(ctx)}
	a := Answer{Results: make([]Result, len(q.Writes))}
	patience, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	for i, w := range q.Writes {
		a.Results[i].Verdict = d.decideOne(patience, w, &a.Results[i])
	}
	a.Position = d.batch.Finish()
	stands := d.stands(ctx)
	for i := range a.Results {
		r := &a.Results[i]
		r.Stands = d.stands
		if !stands && r.Verdict == Decided && r.Failure == nil {
			*r = unknown("the other nodes may have passed over the deciding node during the write")
		}
	}
	if slices.ContainsFunc(a.Results, Result.isUnknown) {
		task.Sleep(ctx, rendezvous.Skew) // no position orders the client's next write after this one
	}
	n.lock()
	defer n.mu.Unlock()
	a.Candidacy = n.candidacyLocked(q)
	return a
}

// stands reports whether each later deciding node sees what the peers have received until now.
func (d *decision) stands(ctx context.Context) bool {
	if d.lease == nil || d.Now().Mono < d.lease.Until() {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, 2*greetingTimeout)
	defer cancel()
	round := d.greet(ctx)
	return round != nil && d.lease.LastsUntil(round)
}

func (d *decision) decideOne(ctx context.Context, w *Write, r *Result) Verdict {
	verdict := d.abstention()
	if verdict == refused && d.greetOnce(ctx) {
		verdict = d.abstention()
	}
	if verdict != "" {
		return verdict
	}
	if !d.Store.Reach(ctx, d.question.From, w.After) || ctx.Err() != nil {
		d.greetSoon() // this node may be the one that reaches nobody
		return Again
	}
	verdict = d.applyIfFirst(w, r)
	if verdict != Decided && d.greetOnce(ctx) {
		verdict = d.applyIfFirst(w, r)
	}
	return verdict
}

// greetOnce reports false if the question has had its greeting, or if ctx ends.
func (d *decision) greetOnce(ctx context.Context) bool {
	if d.greeted {
		return false
	}
	d.greeted = true
	return d.greet(ctx) != nil
}

// abstention returns why this node leaves all keys to the next one, or "".
func (d *decision) abstention() Verdict {
	now := d.lock()
	defer d.mu.Unlock()
	switch {
	case d.candidacyLocked(d.question).Phase != rendezvous.Deciding:
		return skipped
	case !d.canStoreLocked(now):
		return unable
	case d.refused:
		return refused
	}
	return ""
}

// applyIfFirst executes a write if this node decides its key.
func (d *decision) applyIfFirst(w *Write, r *Result) Verdict {
	d.running.RLock()
	defer d.running.RUnlock()
	lease, verdict := d.leaseFor(w)
	if lease == nil {
		return verdict
	}
	if !d.Store.Suffice(lease.Grantors(), w) {
		return Again
	}
	if !d.batch.Apply(w, r, func() bool { return d.Now().Mono < lease.Until() }) {
		return Again
	}
	if d.lease == nil {
		d.lease = lease
	}
	return Decided
}

// leaseFor returns the lease under which this node may execute a write, or else a verdict.
func (d *decision) leaseFor(w *Write) (*rendezvous.Lease, Verdict) {
	now := d.lock()
	defer d.mu.Unlock()
	if !d.table.Candidacy().Claims() {
		return nil, refused
	}
	lease := d.table.Lease(now)
	if lease == nil || !lease.Admits(d.question.From, d.question.Epoch) || !d.table.IsFirst(w.name()) {
		return nil, Again
	}
	if lease.Until()-now < rendezvous.Term/2 {
		d.greetSoon()
	}
	return lease, Decided
}
