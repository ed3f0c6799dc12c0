package modelcall

import (
	"slices"

	"github.com/openclaw/clawd/internal/format/jsonlex"
	"github.com/openclaw/clawd/rating"
)

const (
	// lengthStep divides the lengths above which Anthropic, whose answers have runs, charges more.
	lengthStep = 100_000
	// longestName is the longest name of a model that a node accepts.
	longestName = 128
)

// Runs are the runs of models in one call. Those of one model and of similar length share an element.
type Runs []rating.Run

func lengthOf(u *rating.Usage) uint64 {
	return (max(u.InputTokens, 1) - 1) / max(u.Requests, 1) / lengthStep
}

// Add adds a run. If the list is full, the run counts in its last element.
func (r *Runs) Add(model []byte, u rating.Usage) {
	model = model[:min(len(model), longestName)]
	at := slices.IndexFunc(*r, func(run rating.Run) bool { return run.Model == string(model) && lengthOf(&run.Usage) == lengthOf(&u) })
	if at < 0 {
		if len(*r) < rating.MaxRuns {
			*r = append(*r, rating.Run{Model: string(model)})
		}
		at = len(*r) - 1
	}
	addUsage(&(*r)[at].Usage, &u)
	(*r)[at].Requests++
}

// Sum returns the usage of all runs, without their requests.
func (r *Runs) Sum() (sum rating.Usage) {
	for i := range *r {
		addUsage(&sum, &(*r)[i].Usage)
	}
	return sum
}

// IfSeveral returns the value for rating.ToolUse. The usage of a call describes a single run well enough.
func (r *Runs) IfSeveral() *[]rating.Run {
	if len(*r) == 0 || len(*r) == 1 && (*r)[0].Requests == 1 {
		return nil
	}
	return new([]rating.Run(*r))
}

func addUsage(sum, u *rating.Usage) {
	parts := quantities(u)
	for i, total := range quantities(sum) {
		*total = min(*total+*parts[i], rating.MaxQuantity)
	}
	sum.Clamp()
}

// readIterations reads the runs in Anthropic's usage, whose totals leave out compactions and advisors.
func readIterations(s *jsonlex.Scanner) (runs Runs) {
	s.Array(func() {
		var t tokens
		var model []byte
		s.Object(func(name []byte) {
			if string(name) == "model" {
				model = s.Text()
			} else {
				t.readMember(s, name)
			}
		})
		runs.Add(model, t.usage())
	})
	return runs
}

// DropCommonModel gives runs that all name one model the model of their call, which may be an alias with a price of its own.
func (r *Runs) DropCommonModel() {
	if slices.ContainsFunc(*r, func(run rating.Run) bool { return run.Model != (*r)[0].Model }) {
		return
	}
	for i := range *r {
		(*r)[i].Model = ""
	}
}

// AddResult adds a line of the results of a batch, and returns false if it does not tell what its request has cost.
func (r *Runs) AddResult(line []byte) bool {
	var kind []byte
	var a Answer
	s := &jsonlex.Scanner{Data: line}
	s.Object(func(name []byte) {
		if string(name) != "result" {
			return
		}
		s.Object(func(name []byte) {
			switch string(name) {
			case "type":
				kind = s.Text()
			case "message":
				a = ParseAnswer(s.Skip())
			}
		})
	})
	if a.Stated {
		r.Add(a.Model, a.Usage)
	}
	return a.Stated || slices.Contains([]string{"errored", "canceled", "expired"}, string(kind))
}
