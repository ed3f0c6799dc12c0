package replica

import (
	"fmt"
	"maps"
	"math"
	"slices"

	"github.com/openclaw/clawd/internal/core/commit"
)

// countSpending reads all budgets after a new division, and decides which holds may return their rest; see rights.Rosters.Count. The
// caller puts the statement under the same tx.
func (rk *Rights) countSpending(tx commit.Tx) (err error) {
	if rk.rosters.CountsAreFinal() && !rk.buckets.WithholdsRests() {
		return nil
	}
	rk.holds.spendCharges(tx) // these holds have ended under the rule so far
	_, divided := rk.buckets.Shares().Division()
	if divided && !rk.rosters.HasCounted() && !rk.rosters.Suspended() && tx.Now.Mono >= rk.noCountUntil {
		rk.countedAt = tx.Now.Mono
		if err = rk.buckets.Handover.LoadBudgets(tx, math.MaxInt64); err == nil {
			rk.rosters.Count()
		} else {
			rk.noCountUntil = tx.Now.Mono + giftPause.Nanoseconds()
			err = fmt.Errorf("the rest of the holds from before the new division of the strict budgets stays unusable: %w", err)
		}
	}
	rk.rosters.HearCounts()
	rk.withholdRests(tx)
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
