package whole

import (
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/openclaw/clawd/test/virtual"
)

func TestASteadyCallerOfAStrictRateRarelyWaits(t *testing.T) {
	for _, limit := range []struct{ rate, capacity int }{{10, 20}, {50, 50}} {
		t.Run(fmt.Sprint(limit.rate, "-of-", limit.capacity), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				ap := newWorld(t, 0).cluster("us1", "eu1", "ap1")[2]
				ap.must("PUT /v1/policies/bot", fmt.Sprintf(
					`{"match":"bot","mode":"strict","capacity":%d,"refill_rate":%d,"interval_seconds":1}`, limit.capacity, limit.rate))
				pass(time.Duration(5+limit.capacity/limit.rate) * time.Second)
				var calls, waited, denied atomic.Int64
				paced(limit.rate*8/10, time.Minute, func(int) {
					began := time.Now()
					calls.Add(1)
					if !ap.consume("bot", 1) {
						denied.Add(1)
					} else if time.Since(began) > 50*time.Millisecond {
						waited.Add(1)
					}
				})
				t.Logf("of %d calls, %d waited, and %d were denied", calls.Load(), waited.Load(), denied.Load())
				if waited.Load()+denied.Load() > calls.Load()/10 {
					t.Error("that is more than a tenth")
				}
			})
		})
	}
}

func TestAPoolFollowsItsLoadAcrossRegions(t *testing.T) {
	for _, names := range []string{"eu1-ap1", "eu1-ap1-us1"} {
		t.Run(names, func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				sites := newWorld(t, 0).cluster(strings.Split(names, "-")...)
				sites[0].createPool()
				var calls, denied, waited atomic.Int64
				for turn := range 6 {
					paced(20, 12*time.Second, func(int) {
						began := time.Now()
						calls.Add(1)
						if !sites[turn%len(sites)].consume("bot", 7) {
							denied.Add(1)
							return
						}
						waited.Add(int64(time.Since(began)))
					})
				}
				t.Logf("%d of %d calls were denied; the mean wait is %v", denied.Load(), calls.Load(), time.Duration(waited.Load()/calls.Load()))
				if denied.Load() > calls.Load()*3/100 {
					t.Error("that is more than 3 %")
				}
			})
		})
	}
}

func TestAnOverloadedPoolAdmitsItsCapacityAcrossRegions(t *testing.T) {
	virtual.Test(t, func(t *testing.T) {
		sites := newWorld(t, 0).cluster("us1", "eu1", "ap1")
		sites[0].createPool()
		var admitted atomic.Int64
		began := time.Now()
		paced(60, 30*time.Second, func(i int) {
			if sites[i%len(sites)].consume("bot", 7) {
				admitted.Add(7)
			}
		})
		rate := float64(admitted.Load()) / time.Since(began).Seconds()
		t.Logf("%.0f tokens per second", rate)
		if rate < 180 || rate > 203 {
			t.Error("the capacity is 200")
		}
	})
}

func (s *site) createPool() {
	s.must("PUT /v1/pools/search", `{"capacity_per_second":200,"max_queue_delay_ms":200}`)
	s.must("PUT /v1/policies/bot", `{"match":"bot","capacity":1000,"refill_rate":20,"interval_seconds":1,"pool":"search"}`)
	pass(6 * time.Second)
}

func TestAFloodGetsMostOfAStrictRate(t *testing.T) {
	for _, flooded := range []int{1, 3} {
		t.Run(fmt.Sprint(flooded, "-regions"), func(t *testing.T) {
			virtual.Test(t, func(t *testing.T) {
				sites := newWorld(t, 0).cluster("ap1", "eu1", "us1")
				sites[0].must("PUT /v1/policies/bot", `{"match":"bot","mode":"strict","capacity":30,"refill_rate":15,"interval_seconds":1}`)
				pass(5 * time.Second)
				var admitted atomic.Int64
				began := time.Now()
				paced(45, 30*time.Second, func(i int) {
					if sites[i%flooded].consume("bot", 1) {
						admitted.Add(1)
					}
				})
				part := float64(admitted.Load()) / (30 + 15*time.Since(began).Seconds())
				t.Logf("the nodes admitted %.2f of the limit", part)
				if part < 0.75 || part > 1 {
					t.Fail()
				}
			})
		})
	}
}
