package hold

import "testing"

// Otherwise, two nodes that receive both states in different orders would keep different ones.
func TestOfTwoDifferentStatesOfAPartExactlyOneIsLater(t *testing.T) {
	states := []Part{
		{}, {Version: 1}, {Settled: true}, {Cancelled: true}, {Late: true}, {Expires: 1}, {Used: Amount{Tokens: 1}}, {Booked: Amount{Tokens: 1}},
	}
	for i := range states {
		for j := range states[:i] {
			if a, b := &states[i], &states[j]; a.After(b) == b.After(a) {
				t.Errorf("%+v and %+v have no order", *a, *b)
			}
		}
	}
}
