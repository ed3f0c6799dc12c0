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
type Restoration struct {
	// Earlier is the record to restore, and Later the record that the agent must still have. A nil
	// record is none.
	Earlier *ratelimit.Assignment `json:"earlier,omitempty"`
	Later   *ratelimit.Assignment `json:"later,omitempty"`
}

// ErrReassigned reports that an agent has neither record of a Restoration.
var ErrReassigned = errkind.New(errkind.Conflict, "the assignment has changed since")

// restore fills in the result of a restoration. out has the present record, and keeps it if that is
// the earlier one already.
func (r *Restoration) restore(table *ratelimit.Table, agent string, o *AssignOptions, out *Assigned) (err error) {
	out.After = out.Before
	if !isSameRecord(out.Before, r.Earlier) {
		if err := r.check(table, agent, o, out.Before); err != nil {
			return err
		}
		out.After = r.Earlier
	}
	out.reg, err = registerOf(out.After)
	return err
}

func (r *Restoration) check(table *ratelimit.Table, agent string, o *AssignOptions, have *ratelimit.Assignment) error {
	if !isSameRecord(have, r.Later) {
		return ErrReassigned
	}
	if r.Earlier == nil {
		return nil
	}
	if err := r.Earlier.Validate(); err != nil || r.Earlier.Ended {
		return err
	}
	if obstacle := Obstacle(table, agent, r.Earlier); obstacle != "" {
		return fmt.Errorf("%w: the earlier assignment of %q would have no effect, because %s", errkind.Conflict, agent, obstacle)
	}
	byName, _ := table.LookupWith(agent, nil)
	if o.Check == nil || table.ByGroup(r.Earlier.Policy) == byName {
		return nil
	}
	return o.Check(agent, byName)
}

func isSameRecord(a, b *ratelimit.Assignment) bool {
	first, errFirst := registerOf(a)
	second, errSecond := registerOf(b)
	return errFirst == nil && errSecond == nil && bytes.Equal(first.Value, second.Value)
}
