package conditional

import (
	"context"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/core/rendezvous"
)

const (
	// greetingTimeout is how long a member may take to answer a greeting.
	greetingTimeout = 3 * time.Second
	// maxRounds bounds one attempt while the members keep changing.
	maxRounds = 6
)

// greet returns the last round of an attempt to get a lease, or nil if ctx ends first. The attempt
// begins after the call.
func (n *Node) greet(ctx context.Context) *rendezvous.Round {
	return n.greetings.join(n.Go, "greeting", n.runRounds).wait(ctx)
}

// greetSoon starts an attempt, unless one is running.
func (n *Node) greetSoon() { n.greetings.start(n.Go, "greeting", n.runRounds) }

func (n *Node) runRounds(ctx context.Context) (round *rendezvous.Round) {
	for range maxRounds {
		now := n.lock()
		round = n.table.BeginRound(now)
		n.mu.Unlock()
		if n.runRound(ctx, round) || ctx.Err() != nil {
			break
		}
	}
	return round
}

// runRound reports false if the round is outdated at its end.
func (n *Node) runRound(ctx context.Context, round *rendezvous.Round) bool {
	answers := make([]Answer, len(round.With))
	n.withEach(round.With, func(i int, m rendezvous.Member) (err error) {
		answers[i], err = n.askBriefly(ctx, &Question{To: m, Greeting: round.Greeting})
		if err == nil {
			n.lock()
			defer n.mu.Unlock()
			n.table.NoteReply(round, m, answers[i].Reply)
		}
		return err
	})
	if current := n.judge(round); !current || !round.Claims() {
		return current
	}
	if !round.Renewal {
		n.withEach(round.With, func(i int, m rendezvous.Member) error { return n.catchUp(ctx, m, &answers[i]) })
	}
	now := n.lock()
	defer n.mu.Unlock()
	n.table.Grant(round)
	return n.table.Lease(now) != nil
}

// judge lets this node rest while its rounds are not accepted. It reports whether the round is
// still current after that.
func (n *Node) judge(round *rendezvous.Round) bool {
	now := n.lock()
	defer n.mu.Unlock()
	if n.table.IsCurrent(round) {
		n.refused = !n.table.IsAccepted(now, round)
		n.updateCandidacyLocked(now)
	}
	return n.table.IsCurrent(round)
}

// withEach calls all members at once, and passes over the members whose call fails.
func (n *Node) withEach(members []rendezvous.Member, call func(int, rendezvous.Member) error) {
	var calls sync.WaitGroup
	for i, m := range members {
		calls.Go(func() {
			if call(i, m) != nil {
				n.PassOver(m)
			}
		})
	}
	calls.Wait()
}

// askBriefly sends a question without writes.
func (n *Node) askBriefly(ctx context.Context, q *Question) (a Answer, err error) {
	ctx, cancel := context.WithTimeout(ctx, greetingTimeout)
	defer cancel()
	q.From = n.Self
	err = n.Cluster.Ask(ctx, q.To, Path, q, &a)
	return a, err
}

func (n *Node) catchUp(ctx context.Context, m rendezvous.Member, a *Answer) error {
	if a.Position == "" {
		return nil // the member is still loading its store
	}
	return n.Store.CatchUp(ctx, m, a.Position)
}

// hear answers a greeting or a probe.
func (n *Node) hear(ctx context.Context, q *Question) (a Answer, err error) {
	now := n.lock()
	if !q.Probe {
		a.Reply = n.table.Hear(now, q.From, q.Greeting)
	}
	a.Candidacy = n.candidacyLocked(q)
	refusesSilent := a.Refused && q.Claims() && n.table.IsSilent(q.From)
	n.mu.Unlock()
	if refusesSilent {
		n.greetSoon() // this node may be the one that reaches nobody
	}
	if !q.Renewal {
		err = n.saveDecisions(ctx)
	}
	a.Position = n.Store.Position()
	return a, err
}

// candidacyLocked returns the candidacy of the process that a question is meant for.
func (n *Node) candidacyLocked(q *Question) rendezvous.Candidacy {
	candidacy := n.table.Candidacy()
	if q.To != n.Self {
		candidacy.Phase = rendezvous.Stopped // that process had this address before
	}
	return candidacy
}

// saveDecisions returns when all decisions that have begun are on disk.
func (n *Node) saveDecisions(ctx context.Context) error {
	n.running.Lock()
	n.running.Unlock() //nolint:staticcheck // the lock is a barrier
	return n.Store.Save(ctx)
}
