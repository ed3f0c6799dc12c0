package replica

import (
	"bytes"
	"fmt"

	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// Restoration takes an assignment back to an earlier record, with its sums and its kept credit.
//
// Assigning the earlier policy again would not do that. Suppose that a customer on a plan with $5 of
// starting credit is moved by mistake to a plan with $50. An agent keeps the starting credit of its
// earlier plans, so the customer would still have $50 after being moved back.
//
// The earlier sums are right only while the agent still has the later record. A renewal, a later edit
// of a window or the deletion of the agent gives it other sums under the same terms. A restoration then
// assigns the earlier terms in the ordinary way, which continues the present sums.
type Restoration struct {
	// Earlier and Later are the records before and after a change. A nil record is none.
	Earlier *ratelimit.Assignment `json:"earlier,omitempty"`
	Later   *ratelimit.Assignment `json:"later,omitempty"`
}

// ErrReassigned reports that an agent has the terms of neither record of a Restoration.
var ErrReassigned = errkind.New(errkind.Conflict, "the assignment has changed since")

// restore sets out.After for a request with a Restoration. out.Before has the present record. If the
// sums cannot be restored, restore returns the ordinary request to make instead.
func restore(table *ratelimit.Table, in *Assign, o *AssignOptions, out *Assigned) (instead *Assign, err error) {
	r, have := in.Restores, out.Before
	isExact := isSameRecord(have, r.Later) && !isSameRecord(have, r.Earlier)
	switch {
	case !isExact && hasTermsOf(have, r.Earlier):
		out.After = have
		return nil, nil
	case !hasTermsOf(have, r.Later):
		return nil, ErrReassigned
	case o.AwaitsPolicies:
		out.After = r.Earlier
		return nil, nil
	}
	if err := checkEarlier(table, in.Agent, r.Earlier, o); err != nil {
		return nil, err
	}
	if isExact {
		out.After = r.Earlier
		return nil, nil
	}
	instead = &Assign{Agent: in.Agent}
	if r.Earlier != nil && !r.Earlier.Ended {
		p := &table.ByGroup(r.Earlier.Policy).Policy
		instead.Policy = p.Name
		instead.Amounts = r.Earlier.AmountsIn(p)
		instead.MonthStart = r.Earlier.MonthStart
	}
	return instead, nil
}

// checkEarlier applies the rules for a new assignment to a restored one.
func checkEarlier(table *ratelimit.Table, agent string, earlier *ratelimit.Assignment, o *AssignOptions) error {
	if earlier == nil {
		return nil
	}
	if err := earlier.Validate(); err != nil || earlier.Ended {
		return err
	}
	if obstacle := Obstacle(table, agent, earlier); obstacle != "" {
		return fmt.Errorf("%w: the earlier assignment of %q would have no effect, because %s", errkind.Conflict, agent, obstacle)
	}
	byName, _ := table.LookupWith(agent, nil)
	if o.Check == nil || table.ByGroup(earlier.Policy) == byName {
		return nil
	}
	return o.Check(agent, byName)
}

// hasTermsOf is statesTheSame for two records that may both be nil.
func hasTermsOf(have, other *ratelimit.Assignment) bool {
	if other == nil {
		return have == nil || have.Ended
	}
	return statesTheSame(have, other)
}

func isSameRecord(a, b *ratelimit.Assignment) bool {
	first, errFirst := registerOf(a)
	second, errSecond := registerOf(b)
	return errFirst == nil && errSecond == nil && bytes.Equal(first.Value, second.Value)
}
