package api

import (
	"context"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// Decider is the one path that calls take through a node, whichever way they have come.
type Decider interface {
	// Admit allows or denies a call, and fills in its answer. The policy's durability determines whether
	// the call is on disk when Admit returns. Errors: ErrInvalid (more tokens than the capacity, …),
	// ErrForbidden (the model), ErrConflict (too many inline limits of one agent), ErrUnavailable. An
	// invalid request of a batch is named by InvalidCheck. After an error, nothing was taken.
	Admit(ctx context.Context, c *Call) error
	// End settles or cancels a hold, and fills in the answer of e. Errors: ErrNotFound, ErrConflict (the
	// hold was ended in another way), ErrGone (it expired long ago), ErrInvalid (less than was reported
	// before), ErrUnavailable (the hold may not have reached this node yet), and with usage those of
	// RecordUsage. A settlement that names its agent needs no open hold.
	End(ctx context.Context, e *Ending) error
	// FindHold returns a hold, which another node may have opened. Errors: ErrNotFound, ErrUnavailable.
	FindHold(ctx context.Context, tenant, id string, b Blocking) (wire.Hold, error)
	HoldWithdrawer
}

// Blocking says for what the caller of a Decider can wait. If a call needs more, it gets ErrWouldBlock.
//
// A caller that does not use MayBlock has a slower way, on which it repeats the call after any error.
// A refusal therefore counts only with MayBlock.
type Blocking uint8

const (
	// MayBlock waits for all that a call needs.
	MayBlock Blocking = iota
	// BlockBriefly waits for the disk and for the answers of peers, but neither for a limit nor for a
	// hold that is on its way from another node. It is for the fast path, which does not notice when
	// its client disconnects.
	BlockBriefly
	// NoBlock waits for nothing. It is for a caller that serves many unrelated calls in one goroutine.
	NoBlock
)

// ErrWouldBlock reports that a call would have to wait for longer than its Blocking permits. The
// call has had no effect.
var ErrWouldBlock = errkind.New(ErrPostponed, "the call would have to wait")

// Call is a call on its way through a node, with its answer. It has a Request, a Batch or a Hold.
type Call struct {
	Request *ratelimit.Request
	Batch   []ratelimit.Request
	Atomic  bool // the batch takes nothing unless all of its requests pass
	Hold    *hold.Request

	// Purpose applies to a Request without Once and Patience.
	Purpose Purpose
	// Refusal is the error that has denied a call whose Purpose is IsDenied, or nil.
	Refusal error

	Once     *Once // nil without an idempotency key
	Blocking Blocking
	// IsTentative states that the caller asks again if the call is refused, so a refusal does not count.
	IsTentative bool
	// StaysAtEdge states that the caller could not forward the call, and has found out beforehand that
	// an edge node may decide it.
	StaysAtEdge bool

	// Patience is how long the call may wait for its limits. A batch does not wait.
	Patience time.Duration
	// Stated is what the caller of a model call has said about its own patience.
	Stated StatedPatience
	// TurnCounts is wire.HeaderTurnCounts.
	TurnCounts bool
	// Abandoned ends that wait with context.Canceled. Default: the end of the context.
	Abandoned <-chan struct{}
	// Recheck, if set, precedes each attempt of a call that waits. Its error ends the call.
	Recheck func() error

	// Answer is the answer to a Hold. A Request gets only its Decision.
	Answer HoldDecision
	// Decisions receives the answers to a Batch, and must have its length. If an atomic batch is denied,
	// no decision is Allowed, and those that would have passed alone have RetryAfter 0.
	Decisions []Decision
	// Binding is the index of the denied request of a Batch that can pass last, or -1.
	Binding int
}

// Purpose says what a call wants of its limits.
type Purpose uint8

const (
	// Takes is the usual call, which takes its amounts if it passes.
	Takes Purpose = iota
	// Asks passes if the limits have its amounts, and takes nothing, because its cost is reported afterwards.
	Asks
	// UsesUp takes what a denied call has left of a window. It does not count, because that call has.
	UsesUp
	// IsDenied asks no limit, and only counts. Its caller has put the denial into Call.Answer.
	IsDenied
)

// StatedPatience is wire.HeaderPatience. The zero value states nothing.
type StatedPatience struct {
	IsStated bool
	ForRates time.Duration
}

// TentativePatience keeps a sidecar's tentative call behind those that wait. The sidecar states its
// real patience when it comes back.
var TentativePatience = StatedPatience{IsStated: true, ForRates: maxWait}

// Ending is a settlement or a cancellation on its way through a node, with its answer.
type Ending struct {
	ID string
	// Settlement gets the parsed ID. A cancellation needs only its tenant.
	Settlement *hold.Settlement
	Cancels    bool
	Blocking   Blocking

	// Answer is set as soon as the change has been made, so it can accompany an error about the disk.
	Answer wire.SettleResponse
	// Flush is set with NoBlock: the answer may leave when AwaitFlush has returned nil for it. The
	// caller decides whether to request that flush.
	Flush uint64
}

// HasCounted reports whether the change has been made.
func (e *Ending) HasCounted() bool { return e.Answer.ID != "" }
