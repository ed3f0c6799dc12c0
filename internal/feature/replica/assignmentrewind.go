package replica

import (
	"bytes"
	"encoding/json"
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// An edit of a window rewrites the assignments that have periods of their own; see continueAssignments.
// A second edit in the opposite direction does not always lead back to their first sums. So the undo
// of an edit rewinds those rewrites, and makes no others.
//
// Suppose that a monthly budget becomes a daily one by mistake, and that this is undone two days later.
// An ordinary edit would let a customer with its own billing day go on with the sum of that day, and
// forget the rest of the month. Its earlier record leads to the sum of the month again.

// maxRewrites bounds the size of Rewrites. Agents with equal terms share one rewrite.
const maxRewrites = 500

// Rewrites is what some edits of one policy have done to its assignments.
type Rewrites struct {
	// Edits has the rewrites of each edit, the oldest edit first.
	Edits [][]Rewrite `json:"edits,omitempty"`
	// TooMany reports that Edits is incomplete. An undo then continues the sums like an ordinary edit.
	TooMany bool `json:"too_many,omitempty"`
}

// Rewrite has the JSON of some terms before and after an edit.
type Rewrite struct {
	Before json.RawMessage `json:"before"`
	After  json.RawMessage `json:"after"`
}

// RewritesOf returns what an applied edit has done to the assignments of a policy, by its GroupName.
func (d *Draft) RewritesOf(group string) Rewrites {
	var list []Rewrite
	for before, after := range d.rewritten {
		if before.Policy != group {
			continue
		}
		if len(list) == maxRewrites {
			return Rewrites{TooMany: true}
		}
		list = append(list, Rewrite{termsJSON(before), termsJSON(after)})
	}
	if len(list) == 0 {
		return Rewrites{}
	}
	slices.SortFunc(list, func(a, b Rewrite) int { return bytes.Compare(a.Before, b.Before) })
	return Rewrites{Edits: [][]Rewrite{list}}
}

// Then returns the rewrites of r, followed by later ones.
func (r Rewrites) Then(later Rewrites) Rewrites {
	return Rewrites{Edits: slices.Concat(r.Edits, later.Edits), TooMany: r.TooMany || later.TooMany}
}

// rewind returns the terms that an assignment had before the edits, or nil if they have not changed it.
func (r Rewrites) rewind(a *ratelimit.Assignment) *ratelimit.Assignment {
	if len(r.Edits) == 0 {
		return nil
	}
	present := termsJSON(a)
	terms := present
	for _, edit := range slices.Backward(r.Edits) {
		if i := slices.IndexFunc(edit, func(one Rewrite) bool { return bytes.Equal(one.After, terms) }); i >= 0 {
			terms = edit[i].Before
		}
	}
	earlier := new(ratelimit.Assignment)
	if bytes.Equal(terms, present) || json.Unmarshal(terms, earlier) != nil || earlier.Validate() != nil {
		return nil
	}
	return earlier
}

func termsJSON(a *ratelimit.Assignment) json.RawMessage {
	text, _ := json.Marshal(a) // it is a stored format
	return text
}
