// Package accesstest checks that a listener shares the processors among tenants.
package accesstest

import (
	"context"
	"crypto/rand"
	"math"
	"testing"
	"testing/synctest"
	"time"

	"github.com/openclaw/clawd/internal/access"
)

// ExpectTurn fails unless work waits while its tenant has no free turn, and ends the turn that it gets.
func ExpectTurn(t *testing.T, work func(context.Context, *access.Caller)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		caller := callerOfSecondTenant(t)
		turns := takeFreeTurns(t.Context(), caller)
		done := make(chan struct{}, 1)
		go func() {
			work(t.Context(), caller)
			done <- struct{}{}
		}()
		synctest.Wait()
		if len(done) > 0 {
			t.Fatal("the work did not wait for a turn")
		}
		turns[0].End()
		<-done
		if free := takeFreeTurns(t.Context(), caller); len(free) != 1 {
			t.Errorf("%d turns are free after the work, want 1", len(free))
		}
	})
}

func takeFreeTurns(ctx context.Context, caller *access.Caller) (turns []access.Turn) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for {
		var turn access.Turn
		if turn.Take(ctx, caller, math.MaxInt) != nil {
			return turns
		}
		turns = append(turns, turn)
	}
}

func callerOfSecondTenant(t *testing.T) *access.Caller {
	t.Helper()
	guard := access.NewGuard(access.Options{})
	guard.Load(func() {})
	key, err := access.NewSecret(rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	record := access.KeyRecord{Role: access.Admin, Tenant: "second", Hash: access.HashText(key.Hash()), Created: 1}
	if err := guard.Learn(key.ID(), record.Encode(), false); err != nil {
		t.Fatal(err)
	}
	caller, verdict := guard.Identify([]byte(key.Reveal()), access.Remote, record.Created+1)
	if verdict != access.Admitted {
		t.Fatalf("the verdict is %v", verdict)
	}
	return caller
}
