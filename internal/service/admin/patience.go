package admin

import (
	"context"
	"errors"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
)

var errOutOfPatience = errors.New("the caller does not wait for the usage")

// withPatience calls find, which reads the usage of many agents. If the caller's patience ends
// first, it returns errOutOfPatience, because a sum over some of the agents would mislead.
func withPatience[T any](ctx context.Context, call api.ChangeCall, find func(context.Context) (T, error)) (T, error) {
	if call.Patience == 0 {
		return find(ctx)
	}
	ctx, cancel := context.WithTimeoutCause(ctx, call.Patience, errOutOfPatience)
	defer cancel()
	found, err := find(ctx)
	if ctx.Err() != nil && errors.Is(err, context.DeadlineExceeded) {
		err = context.Cause(ctx)
	}
	return found, err
}

// notShown stands for the effects that need more patience.
func notShown(subject string) wire.Effect {
	return effectf(wire.EffectNotShown, "", "The node needs more time to find %s.", subject)
}
