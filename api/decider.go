package api

import (
	"context"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/platform/errkind"
)

// Decider is the one path that calls take through a node, whichever way they have come.
type Decider interface {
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
