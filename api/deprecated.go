package api

import (
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
)

// Earlier releases have exported these names. A backend had to implement them for calls that must not
// wait, and for those that may. Decider replaces them all, and no handler asks for them.

// SharedHolds served shared requests.
//
// Deprecated: Use Decider.End with NoBlock.
type SharedHolds interface {
	Sharing
	SettleWithoutWaiting(id string, s *hold.Settlement) (answer wire.SettleResponse, flush uint64, err error)
}
