package sidecar

import (
	"context"
	"time"

	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// HoldTTL is long enough for a slow answer. A hold that is never settled expires as its policy says.
const HoldTTL = time.Hour

// Limiter holds and settles the tokens of calls. The proxy calls it concurrently.
type Limiter interface {
	// Hold reserves the amounts of h and may set h.ID, or denies the call. Errors have the kinds of package api; an
	// api.FieldError about "tokens" means that the amount exceeds the capacity of the agent.
	Hold(ctx context.Context, h *Hold) (*Denial, error)
	// Settle ends a hold. The answer waits for it, so it must not wait for a disk or a network.
	Settle(h Hold, used Used)
}

// Hold is what a call may use until it is settled.
type Hold struct {
	Tenant, Agent string
	Tokens        int64 // 1 to ratelimit.MaxTokens
	Money         rating.Nano
	ID            string
}

// Used is what a call has used. The zero value means that the call did not take place.
type Used struct {
	Model string // a valid name; "" = the usage counts against limits, and is not billed
	rating.Usage
}

// Tokens returns what the call costs.
func (u *Used) Tokens() int64 {
	return int64(min(u.InputTokens+u.OutputTokens, uint64(ratelimit.MaxTokens)))
}

// Denial is why a call may not take place.
type Denial struct {
	Message string
	Wait    time.Duration // 0 = waiting does not help
}

// DenialOf describes the decision of a node. reason is set if an operator has stopped the agent.
func DenialOf(agent, reason string, wait time.Duration) *Denial {
	if wait == ratelimit.Never {
		wait = 0
	}
	if reason != "" {
		return &Denial{agent + " is stopped: " + reason, wait}
	}
	return &Denial{agent + " has used up its budget", wait}
}
