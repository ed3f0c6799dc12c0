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
	Session, Tag  string // optional
	// Call describes a call of a model, which the node prices. It is nil for a call of another service.
	Call *ratelimit.ModelCall
	// Tokens is the cost of a call of a service, or the sidecar's own estimate of Call: 1 to ratelimit.MaxTokens.
	Tokens int64
	Money  rating.Nano

	// The Limiter sets the remaining fields.
	ID string
	// MaxOutput is the maximum output per choice that the request must state before it is sent. 0 = the request stays as it is.
	MaxOutput int64
}

// Used is what a call has used. The zero value means that the call did not take place.
type Used struct {
	// Model is the name in the request, and AnswerModel the name in the answer. Each is valid or empty. The node bills the first
	// that has a price. Without either, the usage counts against limits, and is not billed.
	Model, AnswerModel string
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
