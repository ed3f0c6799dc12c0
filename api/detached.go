package api

import (
	"context"
	"time"
)

// detachedGrace is how long a call may go on after its client has ended the connection.
const detachedGrace = 30 * time.Second

// detached returns the context of a call that has to complete. net/http cancels the context of a request when the client
// ends its half of the connection, but such a client may still read the response, and a change that was applied must not be
// reported as cancelled. So the call goes on for detachedGrace. Call release when it has returned.
func detached(ctx context.Context) (_ context.Context, release func()) {
	outliving, cancel := context.WithCancel(context.WithValue(context.WithoutCancel(ctx), clientKey{}, ctx))
	stop := context.AfterFunc(ctx, func() {
		timer := time.NewTimer(detachedGrace)
		defer timer.Stop()
		select {
		case <-timer.C:
			cancel()
		case <-outliving.Done():
		}
	})
	return outliving, func() {
		stop()
		cancel()
	}
}
