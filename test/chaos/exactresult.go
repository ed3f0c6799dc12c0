package chaos

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/openclaw/clawd/client"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/test/cluster"
)

// ExactResult compares calls that must count exactly once with what the cluster counts.
type ExactResult struct {
	Calls int // requests, repetitions included

	Holds  int
	Lost   int   // lost responses to attempts to open a hold
	Leaked int   // open, although they expired or were closed
	Wanted int64 // tokens of the holds according to the responses
	Held   int64 // tokens that the cluster counts for them

	Events int
	Used   int64 // tokens of all events
	Billed int64 // tokens on the bill

	Keys     int
	Asked    int64 // tokens of all keys
	Consumed int64

	// Unsure counts tokens of calls that were never answered, and UnsureHolds those that holds may count in addition,
	// because the response to one of two settlements was lost.
	Unsure, UnsureHolds int64

	twins bool // see Fault
	odd   []string
}

// mostSettle is the time after the last call by which all results must be correct: the lease of the last hold, plus the
// allowance for clocks that differ.
const mostSettle = leaseSeconds*time.Second + 5*time.Second + mostConverge

// checkExactCalls waits until every node counts the exact calls correctly. The result contains what is still wrong at the
// deadline.
func (t *trial) checkExactCalls(ctx context.Context, twins bool) ExactResult {
	d, deadline := t.exact.sum(), time.Now().Add(mostSettle)
	if !t.scale.Exact {
		deadline = deadline.Add(patience)
	}
	d.twins = twins
	for {
		seen, err := t.look(ctx, d)
		if err == nil {
			return seen
		}
		if !time.Now().Before(deadline) || pause(ctx, time.Second/4) != nil {
			seen.odd = append(seen.odd, err.Error())
			return seen
		}
	}
}

// look asks every node once and returns the first wrong result.
func (t *trial) look(ctx context.Context, d ExactResult) (ExactResult, error) {
	seen := d
	for _, n := range t.nodes {
		seen = d
		if err := seen.ask(ctx, n); err != nil {
			return seen, err
		}
		if wrong := seen.wrong(); len(wrong) > 0 {
			return seen, fmt.Errorf("%s: %s", n.Name, wrong[0])
		}
	}
	return seen, t.agreeOnHolds(ctx)
}

// sum returns the expected result.
func (d *exactCalls) sum() ExactResult {
	d.mu.Lock()
	defer d.mu.Unlock()
	s := ExactResult{
		Calls: d.calls, Holds: len(d.holds), odd: d.odd,
		Events: d.events.number, Used: d.events.tokens, Keys: d.keys.number, Asked: d.keys.tokens,
		Unsure: d.events.unsure + d.keys.unsure, UnsureHolds: d.unsure, Lost: d.lost,
	}
	for _, h := range d.holds {
		s.Wanted += h.wants
	}
	return s
}

// ask adds the counts of a node.
func (d *ExactResult) ask(ctx context.Context, n *cluster.Node) (err error) {
	if d.Held, err = n.Consumed(ctx, heldAgent); err != nil {
		return err
	}
	if d.Consumed, err = n.Consumed(ctx, keyedAgent); err != nil {
		return err
	}
	open, err := n.Client.Holds.List(ctx, heldAgent, client.ListOptions{Limit: 1000})
	if err != nil {
		return err
	}
	d.Leaked = len(open.Holds)
	d.Billed = 0
	for _, agent := range []string{billedAgent, heldAgent} {
		bill, err := n.Client.Usage.Statement(ctx, agent, client.StatementOptions{})
		if err != nil {
			return err
		}
		d.Billed += int64(bill.Total / rating.Unit) // a token costs 1
	}
	return nil
}

// wrong lists the counts that are wrong.
func (d *ExactResult) wrong() (all []string) {
	between := func(what string, counted, wanted, unsure int64) {
		if counted < wanted || counted > wanted+unsure {
			all = append(all, fmt.Sprintf("%s: counted %d tokens, want %d (plus at most %d without a response)", what, counted, wanted, unsure))
		}
	}
	if d.Leaked > 0 {
		all = append(all, fmt.Sprintf("%d holds are open after their expiry", d.Leaked))
	}
	if !d.twins {
		between("holds", d.Held, d.Wanted, d.UnsureHolds)
	}
	between("the bill", d.Billed, d.Used, d.Unsure)
	between("idempotent calls", d.Consumed, d.Asked, d.Unsure)
	return all
}

// agreeOnHolds returns an error unless every node reports every hold as the responses to its clients did.
func (t *trial) agreeOnHolds(ctx context.Context) error {
	for _, h := range t.exact.holds {
		for _, n := range t.nodes {
			got, err := n.Client.Holds.Get(ctx, h.id)
			if err != nil {
				return fmt.Errorf("%s: hold %s: %w", n.Name, h.id, err)
			}
			if got.Charged != h.wants && !slices.Contains(h.may, got.Charged) {
				return fmt.Errorf("%s: hold %s is %s and charged %d, want %d", n.Name, h.id, got.State, got.Charged, h.wants)
			}
		}
	}
	return nil
}
