package storage

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
)

// quietSampling is how often a quietScheduler looks for work without a reason, as Pebble asks of
// every scheduler. Pebble's own scheduler looks ten times a second.
const quietSampling = 30 * time.Second

// quietScheduler implements pebble.CompactionScheduler for Options.Quiet. It runs one compaction at
// a time, and is also the handle of that compaction.
type quietScheduler struct {
	db      pebble.DBForCompaction
	busy    atomic.Bool
	wake    chan struct{}
	stop    chan struct{}
	granter sync.WaitGroup
}

func newQuietScheduler() *quietScheduler {
	return &quietScheduler{wake: make(chan struct{}, 1), stop: make(chan struct{})}
}

func (s *quietScheduler) Register(_ int, db pebble.DBForCompaction) {
	s.db = db
	s.granter.Go(func() {
		for {
			select {
			case <-s.stop:
				return
			case <-s.wake:
			case <-time.After(quietSampling):
			}
			s.grant()
		}
	})
}

func (s *quietScheduler) grant() {
	if s.busy.Load() || s.db.GetAllowedWithoutPermission() == 0 {
		return
	}
	s.busy.Store(true)
	if waits, _ := s.db.GetWaitingCompaction(); !waits || !s.db.Schedule(s) {
		s.busy.Store(false)
	}
}

func (s *quietScheduler) Unregister() {
	close(s.stop)
	s.granter.Wait()
}

// TrySchedule leaves each grant to the one goroutine, so that no two can overlap.
func (s *quietScheduler) TrySchedule() (bool, pebble.CompactionGrantHandle) {
	s.UpdateGetAllowedWithoutPermission()
	return false, nil
}

func (s *quietScheduler) UpdateGetAllowedWithoutPermission() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

func (s *quietScheduler) Done() {
	s.busy.Store(false)
	s.UpdateGetAllowedWithoutPermission()
}

func (*quietScheduler) Started()                                          {}
func (*quietScheduler) MeasureCPU(pebble.CompactionGoroutineKind)         {}
func (*quietScheduler) CumulativeStats(pebble.CompactionGrantHandleStats) {}
