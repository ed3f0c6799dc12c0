package terms

import (
	"slices"

	"github.com/openclaw/clawd/rating"
)

// recentCalls is enough to see the main conversation among the side questions of an agent.
const recentCalls = 6

// Cost is what a call has cost, and what its prompt alone had to hold.
type Cost struct{ Charge, Prompt rating.Nano }

// Recent has the costs of the last calls of a run, the oldest first.
type Recent []Cost

// With returns the costs after a further call.
func (r Recent) With(c Cost) Recent { return append(r[max(len(r)+1-recentCalls, 0):], c) }

// NextHold returns what the next call must hold beside its output. A cache can miss, so a call
// holds its whole prompt at the highest price, even if the call will cost far less.
func (r Recent) NextHold() (most rating.Nano) {
	for _, c := range r {
		most = max(most, c.Prompt)
	}
	return most
}

// Step returns how much of the usable money a usual call takes: its charge, and the growth of the
// next hold. The first call is left out, because it fills the cache.
func (r Recent) Step() rating.Nano {
	var steps []rating.Nano
	for i := 1; i < len(r); i++ {
		steps = append(steps, r[i].Charge+max(r[i].Prompt-r[:i].NextHold(), 0))
	}
	if len(steps) < 2 {
		return 0
	}
	slices.Sort(steps)
	return steps[(len(steps)-1)/2]
}
