package node

import (
	"net/http"
	"testing"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

func TestAWaitingCallGetsTheRightsOfOtherNodes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		nodes := trio(t)
		putStrict(t, nodes[0], 90, nodes...)
		status, d := call[wire.Decision](t, http.MethodPost, nodes[0].HTTPAddr(), "/v1/agents/a/consume?tokens=80&wait_ms=20000", nil)
		if status != http.StatusOK {
			t.Errorf("80 of 90 tokens: %d %+v", status, d)
		}
	})
}
