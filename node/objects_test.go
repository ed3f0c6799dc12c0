package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/test/virtual"
)

// Each record is a conditional write, so the IDs meet all three deciding nodes.
func TestTheOwnersOfObjectsReachAllNodesAndExpire(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		expectOwner := func(id, want string) {
			t.Helper()
			for _, n := range nodes {
				if got, err := n.public().ObjectOwner(t.Context(), id); got != want || err != nil {
					t.Fatalf("at %s, the owner of %s is %q, want %q: %v", n.Name(), id, got, want, err)
				}
			}
		}
		for i := range 12 {
			id := fmt.Sprint("file-", i)
			if err := nodes[0].public().RecordObject(t.Context(), id, "acme", 10*time.Second); err != nil {
				t.Fatal(err)
			}
			expectOwner(id, "acme")
		}
		agree(t, nodes...)

		<-time.After(20 * time.Second)
		expectOwner("file-0", api.DefaultTenant)
		consume(t, nodes[0], "bot", 5)
		agree(t, nodes...)
		if got := consumed(t, nodes[2], "bot"); got != 5 {
			t.Errorf("a peer knows of %d tokens that were consumed afterwards, want 5", got)
		}
	})
}
