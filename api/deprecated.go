package api

import (
	"context"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/ratelimit"
)

// Earlier releases have exported the names in this file, so they stay. Decider has replaced them all,
// and no handler uses them.

// Impatient decided a call that may wait, if it did not have to.
//
// Deprecated: Use Decider.Admit with BlockBriefly.
type Impatient interface {
	ConsumeAtOnce(ctx context.Context, q *ratelimit.Request) (d Decision, decided bool, err error)
}

// Sharing told whether a call would wait.
//
// Deprecated: Use Decider.Admit with NoBlock.
type Sharing interface {
	DecidesFromMemory(q *ratelimit.Request) bool
}

// SharedHolds served shared requests.
//
// Deprecated: Use Decider.End with NoBlock.
type SharedHolds interface {
	Sharing
	SettleWithoutWaiting(id string, s *hold.Settlement) (answer wire.SettleResponse, flush uint64, err error)
}

// Waiting let calls wait for tokens.
//
// Deprecated: Use Call.Patience.
type Waiting interface {
	AwaitTokens(ctx context.Context, q *ratelimit.Request, patience time.Duration, decide func() (Decision, error)) (Decision, error)
}

// CallWaiting let the holds of model calls wait.
//
// Deprecated: Use Call.Patience.
type CallWaiting interface {
	AwaitCall(ctx context.Context, q *ratelimit.Request, patience time.Duration, decide func() (*HoldDecision, error)) error
}

// IsTentative returns false, because no context has such a mark any more.
//
// Deprecated: Use Call.Blocking.
func IsTentative(context.Context) bool { return false }
