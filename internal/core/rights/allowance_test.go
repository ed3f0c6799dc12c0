package rights

import "testing"

func TestARebalancingAddsNothingToTheRollover(t *testing.T) {
	const nodes = 3
	for size := range int64(14) {
		for rollover := range int64(14) {
			split := func(amount int64) Split {
				return Split{Kept: partAt(0, nodes, amount, 1, 1).amount, Given: partAt(1, nodes, amount, 1, 1).amount}
			}
			budget, carry := split(size), split(rollover)
			most := carry.Kept + carry.Given
			for carried := range most + 1 {
				giver, taker := Allowance{Carried: carried}, Allowance{}
				taker.Inherit(giver.Divide(budget, carry, 1))
				giver.Carry(&Allowance{}, rollover, carry.Kept)
				taker.Carry(&Allowance{}, rollover, carry.Given)
				got := giver.Left(budget.Kept) + taker.Left(0)
				if want := budget.Kept + budget.Given + most; got != want {
					t.Fatalf("size %d, rollover %d, carried %d: both nodes have %d, want %d", size, rollover, carried, got, want)
				}
			}
		}
	}
}
