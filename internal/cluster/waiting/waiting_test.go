package waiting

import (
	"slices"
	"sync"
	"sync/atomic"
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
			if l.join(Line{Tenant: tenant, Agent: string(rune('a' + i%100))}) != nil {
				joined++
			}
		}
		if joined < perTenant/4 || joined > perTenant {
			t.Errorf("tenant %s got %d places", tenant, joined)
		}
	}
}

func TestCallsReachTheFrontOfTheirLimitInTheirOrderOfArrival(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Lines
		line := Line{Tenant: "default", Agent: "a"}
		var open sync.Map // the names of the limits that let calls pass
		served := make(chan int64, 4)
		for i, name := range []string{"x", "x", "y", "x"} {
			need := &Need{Limit: Limit{Name: name}, Amount: int64(i)}
			go l.Wait(nil, line, func(p Position) (*Need, time.Duration) {
				if _, isOpen := open.Load(name); !isOpen || p.IsBehind(need.Limit) {
					return need, time.Hour
				}
				served <- need.Amount
				return nil, 0
			})
			synctest.Wait()
		}
		began := time.Now()
		for _, name := range []string{"y", "x"} {
			open.Store(name, true)
			l.Wake(line)
			synctest.Wait()
		}
		if got := []int64{<-served, <-served, <-served, <-served}; !slices.Equal(got, []int64{2, 0, 1, 3}) || time.Since(began) > 0 {
			t.Errorf("the calls were served in the order %v, after %v", got, time.Since(began))
		}
		if len(l.waiters) > 0 {
			t.Errorf("%d lines are left", len(l.waiters))
		}
	})
}

// The first call leaves while the second one, in its first step, still takes it for being ahead.
func TestACallNoticesThatTheCallAheadHasLeftDuringItsStep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Lines
		need, abandoned := new(Need), make(chan struct{})
		go l.Wait(abandoned, Line{}, func(Position) (*Need, time.Duration) { return need, time.Hour })
		synctest.Wait()
		began := time.Now()
		l.Wait(nil, Line{}, func(p Position) (*Need, time.Duration) {
			if !p.IsBehind(need.Limit) {
				return nil, 0
			}
			close(abandoned)
			synctest.Wait()
			return need, time.Hour
		})
		if took := time.Since(began); took > 0 {
			t.Errorf("the call has slept for %v", took)
		}
	})
}

// Three calls wait. During a step of the last one, the first passes, and the second begins a step in
// which it may take its amount at any moment.
func TestAnAmountThatMayHaveBeenTakenIsNoLongerAhead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var l Lines
		var isOpen atomic.Bool
		secondMayEnd := make(chan struct{})
		for _, amount := range []int64{1, 10, 100} {
			go l.Wait(nil, Line{}, func(Position) (*Need, time.Duration) {
				if !isOpen.Load() {
					return &Need{Amount: amount}, time.Hour
				}
				if amount == 10 {
					<-secondMayEnd
				}
				return nil, 0
			})
			synctest.Wait()
		}
		l.Wait(nil, Line{}, func(p Position) (*Need, time.Duration) {
			before := p.AmountAhead(Limit{})
			isOpen.Store(true)
			l.Wake(Line{})
			synctest.Wait()
			if after := p.AmountAhead(Limit{}); before != 111 || after != 100 {
				t.Errorf("%d are ahead at first and %d later, want 111 and 100", before, after)
			}
			return nil, 0
		})
		close(secondMayEnd)
	})
}
