package whole

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/test/virtual"
)

// settleOne reserves and bills a call, and returns how long the settlement has taken.
func (s *site) settleOne(i int) time.Duration {
	call := decode[wire.Hold](s, s.must(fmt.Sprintf("POST /v1/agents/bot-%d/reservations", i), `{"tokens":2}`))
	began := time.Now()
	s.must("POST /v1/reservations/"+call.ID+"/settle", `{"usage":{"model":"m","input_tokens":1}}`)
	return time.Since(began)
}

var flushCount = regexp.MustCompile(`clawd_flush_duration_seconds_count (\d+)`)

func (s *site) flushes() int {
	n, err := strconv.Atoi(flushCount.FindStringSubmatch(s.must("GET /metrics", ""))[1])
	check(s.t, err)
	return n
}

// roundTrip returns the time of a request that waits for nothing.
func (s *site) roundTrip() time.Duration {
	s.consume("first", 1) // opens the connection
	began := time.Now()
	s.consume("second", 1)
	return time.Since(began)
}

func TestSettlementsThatArriveAtRandomShareFlushes(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		s := newWorld(t, 0).cluster("us1")[0]
		roundTrip, before := s.roundTrip(), s.flushes()
		const count = 1000
		random := rand.New(rand.NewPCG(1, 1))
		var calls sync.WaitGroup
		for i := range count {
			calls.Go(func() {
				if waited := s.settleOne(i) - roundTrip; waited > 21*time.Millisecond {
					t.Errorf("a settlement has waited %v for the disk", waited)
				}
			})
			if i%200 == 199 {
				calls.Go(func() {
					began := time.Now()
					s.must("PUT /v1/kv/key", "value")
					if waited := time.Since(began) - roundTrip; waited > 3*time.Millisecond {
						t.Errorf("a write to the store has waited %v for the disk", waited)
					}
				})
			}
			pass(time.Duration(random.ExpFloat64() * float64(2*time.Millisecond)))
		}
		calls.Wait()
		if flushes := s.flushes() - before; flushes > count/4 {
			t.Errorf("%d settlements have needed %d flushes", count, flushes)
		}
	})
}

func TestCallersThatAwaitEachAnswerAreNotSlowedDown(t *testing.T) {
	for _, callers := range []int{1, 4} {
		t.Run(fmt.Sprint(callers), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				s := newWorld(t, 0).cluster("us1")[0]
				roundTrip := s.roundTrip()
				const count = 400
				var calls sync.WaitGroup
				for caller := range callers {
					calls.Go(func() {
						delayed := 0
						for i := range count {
							if s.settleOne(caller*count+i)-roundTrip > 2*time.Millisecond {
								delayed++
							}
							pass(time.Millisecond)
						}
						if delayed > count/40 {
							t.Errorf("%d of %d settlements have waited for company", delayed, count)
						}
					})
				}
				calls.Wait()
			})
		})
	}
}
