package envoy

import (
	"context"
	"testing"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/test/accesstest"
)

func TestALargeMessageNeedsATurnEvenIfItIsMalformed(t *testing.T) {
	accesstest.ExpectTurn(t, func(ctx context.Context, caller *access.Caller) {
		c := call{in: make([]byte, 100<<10)}
		if c.parse(ctx, caller) == nil {
			t.Error("a message of zeros was accepted")
		}
	})
}
