package waiting

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestCallsLeavePlacesForOtherTenants(t *testing.T) {
	const perTenant = 4096
	l := Lines{PerLine: 256, PerTenant: perTenant}
	for _, tenant := range []string{"a", "b", "c"} {
		joined := 0
		for i := range 3 * perTenant {
			if l.join(Line{Tenant: tenant, Agent: string(rune('a' + i%100))}, 1) != nil {
				joined++
			}
		}
		if joined < perTenant/4 || joined > perTenant {
			t.Errorf("tenant %s got %d places", tenant, joined)
		}
	}
}

func TestCallsReachTheFrontInTheirOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Lines
		line := Line{Tenant: "default", Agent: "a"}
		open := make(chan struct{})
		ahead := make(chan int64, 3)
		served := make(chan int64, 3)
		for _, tokens := range []int64{1, 2, 4} {
			arrives := true
			go func() {
				_ = l.Wait(t.Context(), line, tokens, func(p Place) (time.Duration, bool) {
					if arrives {
						ahead <- p.Ahead
						arrives = false
					}
					if !p.First {
						return time.Hour, true
					}
					<-open
					served <- tokens
					return 0, false
				})
			}()
			synctest.Wait()
		}
		began := time.Now()
		close(open)
		if got := []int64{<-served, <-served, <-served}; !slices.Equal(got, []int64{1, 2, 4}) || time.Since(began) > 0 {
			t.Errorf("the calls were served in the order %v, after %v", got, time.Since(began))
		}
		if got := []int64{<-ahead, <-ahead, <-ahead}; !slices.Equal(got, []int64{0, 1, 3}) {
			t.Errorf("the calls saw %v tokens ahead of them", got)
		}
		synctest.Wait()
		if len(l.waiters) > 0 {
			t.Errorf("%d lines are left", len(l.waiters))
		}
	})
}
