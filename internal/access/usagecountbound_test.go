package access

import (
	"fmt"
	"testing"
)

func TestARecountBeyondItsBoundIsCorrectedByTheNext(t *testing.T) {
	var count UsageCount
	const keys = maxChanged + 10
	key := func(i int) string { return fmt.Sprintf("%07d", i) }
	count.BeginRecount()
	for i := range keys {
		count.Change(key(i), 0, 1)
	}
	count.EndRecount()
	if got := count.Size(); got < maxChanged || got > keys {
		t.Errorf("the recount has %d of %d keys", got, keys)
	}
	count.BeginRecount()
	for i := range keys {
		count.Recount(key(i), 1)
	}
	count.EndRecount()
	if got := count.Size(); got != keys {
		t.Errorf("the next recount has %d of %d keys", got, keys)
	}
}
