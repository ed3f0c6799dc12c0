package replica

import (
	"fmt"
	"math"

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
		if err = rk.buckets.LoadBudgets(tx, math.MaxInt64); err == nil {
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
