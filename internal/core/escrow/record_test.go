package escrow

import (
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/storage"
)

// Later versions read these marks.
func TestStrictRecordFormat(t *testing.T) {
	const last = ^crdt.NodeID(0)
	var budget, places Account
	budget.readAllowance([]storage.Mark{
		{Node: last - 4, Mark: 1}, {Node: last - 5, Mark: 2}, {Node: last - 6, Mark: 3}, {Node: last - 7, Mark: 4}, {Node: 9, Mark: 10}, {Node: 9, Mark: 30},
	})
	if budget.kind != Periodic || budget.budgetRights != (budgetRights{before: 2, paused: true, pausedAt: 3}) || budget.allowance.Carried != 4 || budget.Left(0) != 23 {
		t.Errorf("a budget is read as %+v", budget)
	}
	budget.readAllowance([]storage.Mark{{Node: last - 12, Mark: 1}, {Node: last - 13, Mark: 1}})
	if budget.unit != 1 || !budget.dormant {
		t.Errorf("a dormant budget of money is read as %+v", budget)
	}
	places.readAllowance([]storage.Mark{{Node: last - 8, Mark: 7}})
	if places.kind != Concurrent || places.roster != 7 {
		t.Errorf("a limit of concurrency is read as %+v", places)
	}
}
