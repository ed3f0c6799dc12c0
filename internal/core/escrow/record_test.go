package escrow

import (
	"reflect"
	"testing"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/storage"
)

// Later versions read these marks.
func TestStrictRecordFormat(t *testing.T) {
	const last = ^crdt.NodeID(0)
	var budget, places Account
	budget.readAllowance([]storage.Mark{
		{Node: last - 4, Mark: 1}, {Node: last - 5, Mark: 2}, {Node: last - 6, Mark: 3}, {Node: last - 7, Mark: 4}, {Node: 9, Mark: 10}, {Node: 9, Mark: 30},
	})
	if budget.kind != Periodic || !reflect.DeepEqual(budget.budgetRights, budgetRights{before: 2, paused: true, pausedAt: 3}) || budget.allowance.Carried != 4 || budget.Left(0) != 23 {
		t.Errorf("a budget is read as %+v", budget)
	}
	budget.readAllowance([]storage.Mark{
		{Node: last - 15, Mark: 5},
		{Node: last - 16, Mark: 9},
		{Node: last - 17, Mark: 6},
		{Node: last - 18, Mark: 7},
		{Node: last - 19, Mark: 8},
		{Node: last - 20, Mark: 2},
		{Node: last - 21, Mark: 3},
	})
	owed := owedRefunds{amount: 5, claimed: 3, peers: []refundPeer{{node: 9, accepted: 6, sending: rights.NumberedRefund{Number: 7, Amount: 8, Claimed: 2}}}}
	if !reflect.DeepEqual(budget.owed, owed) {
		t.Errorf("owed refunds are read as %+v", budget.owed)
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
