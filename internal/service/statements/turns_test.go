package statements

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/openclaw/clawd/api"
)

func TestATenantWithManyStatementsDelaysNoOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all turns
		served, ends := make(chan string, 10), make(chan func(), 10)
		for _, tenant := range []string{"a", "a", "a", "b", "b", "c"} {
			go func() {
				ends <- must(all.take(t.Context(), tenant))
				served <- tenant
			}()
			synctest.Wait()
		}
		var order []string
		for range 6 {
			if len(ends) > turnsAtOnce {
				t.Fatalf("%d statements run at once", len(ends))
			}
			order = append(order, <-served)
			(<-ends)()
			synctest.Wait()
		}
		if want := []string{"a", "b", "c", "a", "b", "a"}; !slices.Equal(order, want) || len(all.long.tenants) > 0 {
			t.Errorf("the order is %v, want %v; %d tenants are left", order, want, len(all.long.tenants))
		}
	})
}

func TestWaitingStatementsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var all turns
		ctx, cancel := context.WithCancel(t.Context())
		end := must(all.take(ctx, "a"))
		for range maxTurnsAwaited {
			go func() { _, _ = all.take(ctx, "a") }()
		}
		synctest.Wait()
		if _, err := all.take(ctx, "a"); !errors.Is(err, api.ErrThrottled) {
			t.Errorf("one more statement gets %v", err)
		}
		cancel()
		synctest.Wait()
		end()
		if len(all.long.tenants) > 0 {
			t.Error("callers that have left still count")
		}
	})
}

func must(end func(), err error) func() {
	if err != nil {
		panic(err)
	}
	return end
}
