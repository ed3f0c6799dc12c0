package api

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

func TestACallOutlastsTheEndOfItsClientForAWhile(t *testing.T) {
	type key struct{}
	synctest.Test(t, func(t *testing.T) {
		client, leave := context.WithCancel(context.WithValue(t.Context(), key{}, 1))
		ctx, release := detached(client)
		defer release()
		if ctx.Value(key{}) != 1 {
			t.Error("the values are lost")
		}
		leave()
		time.Sleep(detachedGrace - time.Second) //nolint:forbidigo // virtual time
		synctest.Wait()
		if ctx.Err() != nil {
			t.Errorf("%v while the call may go on", ctx.Err())
		}
		time.Sleep(2 * time.Second) //nolint:forbidigo // virtual time
		synctest.Wait()
		if ctx.Err() == nil {
			t.Error("the call may go on for ever")
		}
	})
}
