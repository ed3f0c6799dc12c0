package shadow

import (
	"fmt"
	"testing"

	"github.com/prometheus/client_golang/prometheus/testutil"
)

func TestAFloodOfNamesStaysBoundedAndKeepsTheWorstAgent(t *testing.T) {
	const names = 5 * maxAgents
	d := NewDenials(3)
	for i := range names {
		d.Add("t", "trial", "worst")
		d.Add("t", fmt.Sprint("limit-", i), fmt.Sprint("\xff", i))
	}
	if got := d.Of("t", "trial", "worst"); got != names || len(d.byAgent) != maxAgents {
		t.Errorf("%d calls of the worst agent, among %d agents", got, len(d.byAgent))
	}
	if series := testutil.CollectAndCount(d); series != maxLimits+1+3 {
		t.Errorf("%d series", series)
	}
	var sum uint64
	for _, n := range d.byLimit {
		sum += *n
	}
	if sum != 2*names {
		t.Errorf("the limits have %d calls", sum)
	}
}
