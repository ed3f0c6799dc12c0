package replica

import (
	"fmt"
	"maps"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// In a new division, each node divides a budget minus the spending that it reads in the rows, and the
// nodes read at different times. A change of the rows in between is in the parts of only some nodes.
// No node can then return it without exceeding the budget, so it is lost. Suppose that a hold of $9
// ends at $1 after A has read the rows, and before B and C have: A's third of the $8 is gone.
//
// So the rows of strict budgets stand still while the nodes read them:
//
//   - The budgets stay closed until all nodes have counted.
//   - A hold can end, but its node books the difference only when the rest returns on all nodes.
//   - Refunds and usage events wait for that moment, too; see RowsStandStill.
//
// None of these rules is needed to keep the limit; withholdRests does that. All end after divisionTimeout,
// so that a node that fails, or that has an earlier release, cannot block the others.

// divisionTimeout is how long a node waits for the others in each phase of a new division.
const divisionTimeout = 10 * time.Second

// divisionPhase is the agreement on a division, or the time after it.
type divisionPhase struct {
	division uint64
	isAgreed bool
	until    int64 // mono ns: the end of divisionTimeout
}

// stillRows applies the rules above.
func (rk *Rights) stillRows(tx commit.Tx) {
	division, isAgreed := rk.buckets.Shares().Division()
	if rk.phase.division != division || rk.phase.isAgreed != isAgreed {
		rk.phase = divisionPhase{division, isAgreed, tx.Now.Mono + divisionTimeout.Nanoseconds()}
	}
	if isAgreed && rk.rosters.RestsReturnEverywhere() {
		rk.stillUntil.Store(0)
		rk.holds.table.Postpone(0, nil)
		return
	}
	rk.stillUntil.Store(rk.phase.until)
	rk.holds.table.Postpone(rk.phase.until, func(bucket string) bool {
		c := rk.buckets.Policies().Of(bucket)
		// A budget whose agent has just left its plan has no rule, but may have rights.
		return c.Limited && (c.Rule == nil || c.Strict && c.Rule.Budget != nil)
	})
	if isAgreed && tx.Now.Mono >= rk.phase.until {
		rk.rosters.AwaitCounts(division + 1)
	}
}

// RowsStandStill reports whether the nodes are reading the rows of strict budgets for a new division.
func (rk *Rights) RowsStandStill(now crdt.Instant) bool { return now.Mono < rk.stillUntil.Load() }

// countSpending reads all budgets after a new division, and decides which holds may return their rest; see rights.Rosters.Count. The
// caller puts the declaration under the same tx.
func (rk *Rights) countSpending(tx commit.Tx) (err error) {
	if rk.rosters.RestsReturnEverywhere() && !rk.buckets.WithholdsRests() {
		return nil
	}
	rk.holds.spendCharges(tx) // these holds have ended under the rule so far
	_, divided := rk.buckets.Shares().Division()
	if divided && !rk.rosters.HasCounted() && !rk.rosters.Suspended() && tx.Now.Mono >= rk.noCountUntil {
		rk.countedAt = tx.Now.Mono
		if err = rk.buckets.Handover.LoadBudgets(tx, math.MaxInt64); err == nil {
			rk.rosters.Count()
		} else {
			rk.noCountUntil = tx.Now.Mono + rebalancingPause.Nanoseconds()
			err = fmt.Errorf("the rest of the holds from before the new division of the strict budgets stays unusable: %w", err)
		}
	}
	rk.rosters.HearCounts()
	rk.withholdRests(tx)
	rk.stillRows(tx)
	rk.refreshShares(tx)
	return err
}

// withholdRests keeps the rest of the holds from before the last division, until the counts are final.
func (rk *Rights) withholdRests(tx commit.Tx) {
	openedUntil := rk.countedAt
	if _, divided := rk.buckets.Shares().Division(); !divided {
		openedUntil = math.MaxInt64
	}
	if rk.rosters.CountsAreFinal() {
		openedUntil = 0
	}
	rk.buckets.WithholdRests(tx, openedUntil)
}

// noteMissing records the most that the rows lack while the nodes agree on a new division. Rows are too low from the second settlement of
// a hold until its correction, whose row may arrive after its part.
func (rk *Rights) noteMissing(tx commit.Tx) {
	if _, divided := rk.buckets.Shares().Division(); divided || !rk.holds.table.Loaded() {
		return
	}
	for bucket, n := range rk.holds.table.Missing(tx.Now.Mono) {
		rk.missing[bucket] = max(rk.missing[bucket], n)
	}
}

// followDivision is for the instant at which the buckets get new shares. A page can bring a whole division, long before the next
// countSpending.
func (rk *Rights) followDivision(tx commit.Tx) {
	rk.stillRows(tx)
	_, divided := rk.buckets.Shares().Division()
	awaitsCount := !divided || !rk.rosters.HasCounted()
	if awaitsCount && rk.holds.table.Loaded() {
		rk.buckets.WithholdRests(tx, math.MaxInt64)
	}
	if !divided {
		return
	}
	for _, bucket := range slices.Sorted(maps.Keys(rk.missing)) {
		rk.holds.failIf(rk.buckets.Handover.CountMissing(tx, bucket, rk.missing[bucket]))
	}
	clear(rk.missing)
}
