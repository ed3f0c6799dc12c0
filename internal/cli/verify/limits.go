package verify

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cli/witness"
)

// boundsInterval is the pause between two requests for the bounds of a shared agent.
const boundsInterval = 250 * time.Millisecond

// bounds are the figures that the nodes published for an agent during the load.
type bounds struct {
	published int64         // maximum overshoot_bound
	stale     time.Duration // maximum staleness
	foreign   string        // existing policy that applied instead of the temporary one
}

// pollBounds reads the published bounds of the shared agents in turn while the load runs.
func (r *run) pollBounds(ctx context.Context) {
	var shared []agent
	for _, a := range r.agents() {
		if !a.single {
			shared = append(shared, a)
		}
	}
	r.observed = make(map[string]bounds)
	tick := time.NewTicker(boundsInterval)
	defer tick.Stop()
	for n := 0; ; n++ {
		select {
		case <-tick.C:
		case <-ctx.Done():
			return
		}
		a := shared[n%len(shared)]
		eachPeer(r.peers, func(p *peer) error {
			got, err := p.client.Agents.Get(ctx, a.name)
			if err != nil {
				return err // the load reports a node that does not respond
			}
			r.mu.Lock()
			defer r.mu.Unlock()
			s := r.observed[a.name]
			s.published = max(s.published, got.OvershootBound)
			s.stale = max(s.stale, time.Duration(got.StalenessMS)*time.Millisecond)
			if got.Policy.Name != a.policy.Name {
				s.foreign = got.Policy.Name
			}
			r.observed[a.name] = s
			return nil
		})
	}
}

// checkDecisions reports the requests without a decision.
func (r *run) checkDecisions() {
	var complaints []string
	for _, p := range r.peers {
		undecided := r.book.Answers(atNode(p), undecided)
		switch {
		case p.down != nil:
			when := ""
			if len(undecided) > 0 {
				when = fmt.Sprintf(", first %v after the start", rounded(undecided[0].Sent))
			}
			complaints = append(complaints, fmt.Sprintf("%s (%s) stopped answering%s: %s received no decision. It %s", p.name, p.url, when,
				countText(len(undecided), "request"), errorText(p.down)))
		case len(undecided) > 0:
			complaints = append(complaints, fmt.Sprintf("%s received no decision from %s, the first %v after the start: it %s",
				countText(len(undecided), "request"), p.name, rounded(undecided[0].Sent), errorText(undecided[0].Err)))
		}
	}
	all := r.book.Answers()
	r.report.addResult("decisions", strings.Join(complaints, "; "), "all of %s received one; the slowest took %v",
		countText(len(all), "request"), rounded(slowest(all)))
}

func slowest(answers []witness.Answer) (most time.Duration) {
	for _, a := range answers {
		most = max(most, a.Done-a.Sent)
	}
	return most
}

func atNode(p *peer) func(witness.Answer) bool {
	return func(a witness.Answer) bool { return a.Node == p.name }
}

// undecided selects requests without a decision.
func undecided(a witness.Answer) bool {
	return a.Verdict == witness.Unknown || a.Verdict == witness.Refused
}

// minIdealShare is the minimum fraction of the ideal consumption that the nodes must admit.
// Nodes deny a little more than the ideal, because they reserve tokens for peers without recent
// updates.
const minIdealShare = 0.8

// checkLimits compares the admitted tokens with those of one central bucket.
func (r *run) checkLimits() {
	for _, a := range r.agents() {
		answers := r.book.Answers(witness.Of(a.name))
		limit := witness.Limit{Capacity: a.policy.Capacity, PerSecond: a.perSecond()}
		sum := witness.Sum(answers)
		seen := r.observed[a.name]
		f := Agent{
			Agent: a.name, Nodes: len(r.peers), Capacity: a.policy.Capacity, PerSecond: a.perSecond(),
			Requests: sum.Requests, Errors: sum.Errors, Admitted: sum.Admitted,
			Ideal: limit.Ideal(answers), Overshoot: limit.Overshoot(answers),
			Published: seen.published, Bound: float64(seen.published),
		}
		if a.single {
			f.Nodes = 1
		}
		// A node's view is as old as the updates in transit; the sampling interval adds to it.
		news := seen.stale + r.store.longest + boundsInterval + slowest(answers)
		f.Bound = max(f.Bound, overshootBound(answers, limit, news))
		r.report.Agents = append(r.report.Agents, f)
		what := strings.TrimPrefix(a.name, r.report.Prefix+"-")
		r.report.add("limit "+what, f.status(seen.foreign, slowest(answers)), "%s", f.sentence(seen.foreign, news))
	}
}

// rounding is the maximum rounding error: a bucket admits a token when it lacks less than a
// millionth.
const rounding = 1

// status judges the admitted tokens. During a response time of up to slowest, a full bucket may
// have lost refilled tokens that the ideal bucket, which decides at once, had already spent.
func (f Agent) status(foreign string, slowest time.Duration) Status {
	missing := float64(f.Ideal-f.Admitted) - f.PerSecond*slowest.Seconds() - rounding
	switch {
	case foreign != "", f.Overshoot > f.Bound+rounding:
		return Fail
	case missing > (1-minIdealShare)*float64(f.Ideal) && f.Errors > 0:
		return Note // the admissions of a failed node are missing
	case missing > (1-minIdealShare)*float64(f.Ideal):
		return Fail
	}
	return Pass
}

func (f Agent) sentence(foreign string, news time.Duration) string {
	if foreign != "" {
		return fmt.Sprintf("the existing policy %q applied to the temporary agent instead of its own", foreign)
	}
	s := fmt.Sprintf("%d tokens admitted, one central bucket admits %d (%.2f); at most %.1f tokens above the limit, ",
		f.Admitted, f.Ideal, f.Ratio(), f.Overshoot)
	if f.Nodes == 1 {
		return s + "a single node must be exact"
	}
	return s + fmt.Sprintf("allowed are %.0f with updates up to %v old", f.Bound, rounded(news))
}

// overshootBound returns the maximum number of tokens that the nodes together can admit above a
// limit. A node decides by its own view, so the excess is at most what clients requested from
// the other nodes within the time τ that updates take:
//
//	Σ_{j≠i} min(requested from j within τ, C + r·τ),
//
// where i is the node of the request; the result is the maximum over all requests.
func overshootBound(answers []witness.Answer, l witness.Limit, news time.Duration) (worst float64) {
	most := float64(l.Capacity) + l.PerSecond*news.Seconds()
	recent := map[string]float64{} // by node, in the window that ends with the request
	first := 0
	for _, a := range answers {
		recent[a.Node] += float64(a.Tokens)
		for answers[first].Sent < a.Sent-news {
			recent[answers[first].Node] -= float64(answers[first].Tokens)
			first++
		}
		sum := 0.0
		for node, offered := range recent {
			if node != a.Node {
				sum += min(offered, most)
			}
		}
		worst = max(worst, sum)
	}
	return worst
}

// checkTotals waits until every node counts exactly the granted tokens of each agent.
func (r *run) checkTotals(ctx context.Context) {
	peers := r.up()
	if len(peers) == 0 {
		return
	}
	took, err := until(ctx, r.o.Within, func(ctx context.Context) error {
		return mergeErrors(peers, eachPeer(peers, func(p *peer) error { return r.checkTotalsOf(ctx, p) }))
	})
	if err != nil {
		r.report.add("totals", Fail, "after %v, the nodes do not count the granted tokens: %s%s", r.o.Within, oneLine(err),
			r.findLosses(ctx, peers))
		return
	}
	r.report.ConvergedMS = millis(took)
	granted := witness.Sum(r.book.Answers()).Admitted
	switch len(peers) {
	case 1:
		r.report.add("totals", Pass, "%s counts exactly the %d granted tokens", peers[0].name, granted)
	default:
		r.report.add("totals", Pass, "all nodes count exactly the %d granted tokens, %v after the last response", granted, rounded(took))
	}
}

// checkTotalsOf returns nil if a node counts the granted tokens of every agent. It allows for
// consumption that a failed node has lost, or counted without a response.
func (r *run) checkTotalsOf(ctx context.Context, p *peer) error {
	for _, a := range r.agents() {
		got, err := p.client.Agents.Get(ctx, a.name)
		if err != nil {
			return fmt.Errorf("it %s", errorText(err))
		}
		account := witness.AccountOf(r.book.Answers(witness.Of(a.name)), int64(got.Consumed)-int64(got.Refunded))
		if err := account.Check(r.allowedLoss(a.name), 0); err != nil {
			return fmt.Errorf("%s: %w", a.name, err)
		}
	}
	return nil
}

// mergeErrors joins the errors of several nodes, or returns one if all are equal.
func mergeErrors(peers []*peer, errs []error) error {
	first := errs[0]
	if first != nil && !slices.ContainsFunc(errs, func(err error) bool { return err == nil || err.Error() != first.Error() }) {
		return first
	}
	var all []error
	for i, err := range errs {
		if err != nil {
			all = append(all, fmt.Errorf("%s: %w", peers[i].name, err))
		}
	}
	return errors.Join(all...)
}

// flushDelay is the time before a failure within which a node may lose acknowledged
// consumption: a flush interval and the time for a commit.
const flushDelay = time.Second

func (r *run) allowedLoss(agent string) (tokens int64) {
	for _, p := range r.peers {
		if undecided := r.book.Answers(atNode(p), undecided); len(undecided) > 0 {
			// The node failed while this request was open, and may have answered later requests first.
			first := undecided[0]
			mayBeLost := witness.AckedIn(p.name, first.Sent-flushDelay, first.Done)
			tokens += witness.Sum(r.book.Answers(witness.Of(agent), mayBeLost)).Admitted
		}
	}
	return tokens
}

// findLosses names the nodes whose own row contains less than they granted.
func (r *run) findLosses(ctx context.Context, peers []*peer) string {
	var all []string
	for _, p := range peers {
		for _, a := range r.agents() {
			granted := witness.Sum(r.book.Answers(witness.Of(a.name), atNode(p))).Admitted
			got, err := p.client.Agents.Get(ctx, a.name)
			if err != nil {
				continue
			}
			own := int64(0)
			for _, o := range got.Origins {
				if o.Node == p.name {
					own += int64(o.Consumed)
				}
			}
			if own < granted {
				all = append(all, fmt.Sprintf("%s granted %d tokens of %s, but its own row has %d", p.url, granted, a.name, own))
				break
			}
		}
	}
	if len(all) == 0 {
		return ""
	}
	return ". " + strings.Join(slices.Compact(all), "; ") + ": it lost them, or a proxy responds in its place"
}
