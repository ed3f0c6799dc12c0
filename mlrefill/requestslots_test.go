package mlrefill

import (
	"encoding/json"
	"testing"
	"time"
)

// evenService has workers and requests of equal work, so each duration follows from the open requests.
type evenService struct {
	RequestSlots
	workers int
	work    time.Duration
	now     int64
}

// end ends one of so many open requests.
func (e *evenService) end(open int, othersWait bool) {
	took := e.work * time.Duration(max(open, e.workers)) / time.Duration(e.workers)
	e.now += int64(took) / int64(open)
	e.End(e.now, took, open-1, othersWait)
}

// offer ends some requests while callers try to keep so many open. It returns the mean of the limit.
func (e *evenService) offer(wanted, ends int) (limit float64) {
	for range ends {
		open := wanted
		if e.Limit() > 0 {
			open = min(open, e.Limit())
		}
		e.end(open, open < wanted)
		limit += float64(e.Limit()) / float64(ends)
	}
	return limit
}

// usualService has four workers, of which three are busy.
func usualService() *evenService {
	e := &evenService{workers: 4, work: 400 * time.Millisecond, now: int64(time.Hour)}
	e.offer(3, 400)
	return e
}

func overloadedService() *evenService {
	e := usualService()
	e.offer(100, 1000)
	return e
}

func TestAHealthyServiceGetsOnlyACeiling(t *testing.T) {
	if fresh := new(RequestSlots); fresh.Limit() != 0 || fresh.Reason() != SlotsStarting {
		t.Errorf("without requests, the limit is %d (%s)", fresh.Limit(), fresh.Reason())
	}
	if e := usualService(); e.Limit() != 3*3+10 || e.Reason() != SlotsWatching {
		t.Errorf("with three open requests, the limit is %d (%s), want 19", e.Limit(), e.Reason())
	}
}

func TestASlowerDependencyRaisesTheCeiling(t *testing.T) {
	e := usualService()
	e.workers = 1000
	e.work *= 4
	e.offer(12, 1000)
	if e.Limit() < 3*12 || e.Reason() != SlotsWatching {
		t.Errorf("with twelve open requests, the limit is %d (%s)", e.Limit(), e.Reason())
	}
}

func TestTheSlotsFollowTheWorkersOfAnOverloadedService(t *testing.T) {
	e := overloadedService()
	for _, workers := range []int{4, 40, 10} {
		e.workers = workers
		e.offer(1000, 10_000)
		if each := e.offer(1000, 2000) / float64(workers); each < 1 || each > 1.5 {
			t.Errorf("%d workers get %.2f slots each, want 1 to 1.5", workers, each)
		}
	}
}

// One more request is open after every ten ends, as under 1.1 times the capacity.
func TestAMildOverloadDoesNotOutgrowTheCeiling(t *testing.T) {
	e := usualService()
	for ends := 0; e.Reason() == SlotsWatching; ends++ {
		open := 4 + ends/10
		if open > 60 {
			t.Fatalf("%d requests are open at four workers, and the limit is %d", open, e.Limit())
		}
		e.end(open, false)
	}
	if e.Limit() > 2*e.workers || e.Reason() != SlotsOverload {
		t.Errorf("the limit is %d (%s)", e.Limit(), e.Reason())
	}
}

func TestLearnedSlotsEndAfterAnHourOfCalm(t *testing.T) {
	e := overloadedService()
	const endsInAMinute = 450
	e.offer(3, 55*endsInAMinute)
	if e.Limit() > 6 {
		t.Errorf("after 55 minutes, the limit is already %d", e.Limit())
	}
	e.offer(3, 10*endsInAMinute)
	if e.Limit() != 19 || e.Reason() != SlotsWatching {
		t.Errorf("after 65 minutes, the limit is %d (%s), want the ceiling of 19", e.Limit(), e.Reason())
	}
}

func TestAnotherKeeperAdoptsOnlyNewerSlots(t *testing.T) {
	older, first := usualService().State(), overloadedService()
	var sent RequestSlotsState
	text, err := json.Marshal(first.State())
	if err == nil {
		err = json.Unmarshal(text, &sent)
	}
	if err != nil {
		t.Fatal(err)
	}
	next := &evenService{workers: first.workers, work: first.work, now: 1}
	next.Adopt(next.now, &sent)
	next.Adopt(next.now, &older)
	if next.Limit() != first.Limit() || next.Reason() != first.Reason() {
		t.Errorf("the next keeper has %+v, want %+v", next.State(), sent)
	}
	if limit := next.offer(100, 500); limit < 4 || limit > 6 {
		t.Errorf("the next keeper goes on with %.1f slots for four workers", limit)
	}
}
