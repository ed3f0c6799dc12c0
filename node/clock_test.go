package node

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/internal/cluster/peering"
)

const oneDay = 24 * time.Hour

// machine is the source of a clock in a test.
type machine struct {
	*clock
	start                time.Time
	awake, asleep, wrong time.Duration
}

func newMachine(wrong time.Duration) *machine {
	m := &machine{start: time.Now(), wrong: wrong}
	m.boot()
	return m
}

func (m *machine) boot() {
	m.clock = newClock(func() time.Time { return shiftWall(m.start.Add(m.awake), m.asleep+m.wrong) }, func() time.Duration { return m.awake + m.asleep })
}

func (m *machine) restartAfter(downtime time.Duration) {
	note := m.note()
	m.awake += downtime
	m.boot()
	m.resume(note)
}

func (m *machine) trueTime() int64 { return m.start.Add(m.awake + m.asleep).UnixMilli() }

// hear compares the clock with peers whose clocks have some errors.
func (m *machine) hear(members int, unproven time.Duration, errs ...time.Duration) {
	var readings []peering.ClockReading
	for _, wrong := range errs {
		atStart := m.trueTime() + wrong.Milliseconds() - m.instant().Mono/1e6
		readings = append(readings, peering.ClockReading{WallAtStart: atStart, Unproven: unproven})
	}
	m.follow(readings, members)
}

// expect checks the errors of the trusted and of the proven time.
func (m *machine) expect(t *testing.T, trusted, proven time.Duration, degraded bool) {
	t.Helper()
	errorOf := func(ms int64) time.Duration {
		return (time.Duration(ms-m.trueTime()) * time.Millisecond).Round(4 * time.Second)
	}
	now := m.instant()
	problem, _ := m.problem()
	if errorOf(now.Wall) != trusted || errorOf(m.now().UnixMilli()) != trusted || errorOf(now.Proven()) != proven || (problem != "") != degraded {
		t.Errorf("the time is wrong by %v, and the proven time by %v, want %v and %v; problem: %q",
			errorOf(now.Wall), errorOf(now.Proven()), trusted, proven, problem)
	}
}

func TestACorrectionKeepsTheMonotonicReading(t *testing.T) {
	now := time.Now()
	if shifted := shiftWall(now, -oneDay); shifted.Sub(now) != 0 || shifted.Unix() != now.Unix()-86400 {
		t.Errorf("%v became %v", now, shifted)
	}
	if plain := now.Round(0); shiftWall(plain, oneDay).Sub(plain) != oneDay {
		t.Error("a time without a monotonic reading was not moved")
	}
}

func TestOneWrongClockIsOutvoted(t *testing.T) {
	for _, wrong := range []time.Duration{40 * oneDay, -8 * time.Hour, 20 * time.Second} {
		m := newMachine(0)
		m.hear(3, 0, 0, 0)
		m.wrong = wrong
		m.expect(t, 0, 0, true) // before any peer has answered
		m.hear(3, 0)
		m.hear(3, 0, 0)
		m.expect(t, 0, 0, true)
		m.restartAfter(0)
		m.hear(3, 0, 0, 0)
		m.expect(t, 0, 0, true)
		m.wrong = 0
		m.expect(t, 0, 0, false)
		m.hear(3, 0, 0, wrong)
		m.expect(t, 0, 0, false)
	}
}

func TestAJumpOfAllClocksIsFollowedButUnprovenForADay(t *testing.T) {
	const wrong = 730 * oneDay
	m := newMachine(0)
	m.hear(3, 0, 0, 0)
	m.wrong = wrong
	m.hear(3, wrong, wrong, wrong)
	m.expect(t, wrong, 0, true)
	m.restartAfter(time.Minute)
	m.expect(t, wrong, 0, false)
	m.awake += oneDay
	m.hear(3, 0, wrong, wrong)
	m.expect(t, wrong, wrong, false)

	added := newMachine(wrong)
	added.hear(4, wrong, wrong, wrong, wrong)
	added.expect(t, wrong, 0, false)
}

func TestALoneNodeFollowsItsClockInBothDirections(t *testing.T) {
	m := newMachine(0)
	for range 2 * maxJumps {
		m.hear(1, 0)
		m.wrong += 40 * oneDay
		m.expect(t, m.wrong, 0, true)
	}
	m.wrong = -oneDay
	m.expect(t, -oneDay, -oneDay, true)
	m.wrong = 0
	m.expect(t, 0, 0, true)
	m.awake += stepReported
	m.expect(t, 0, 0, false)
}

func TestDowntimeIsProvenByPeersOrByTheNextDay(t *testing.T) {
	m := newMachine(0)
	for range 3 {
		m.restartAfter(7 * oneDay)
		m.expect(t, 0, -7*oneDay, false)
	}
	m.hear(3, 0, 0, 0)
	m.expect(t, 0, 0, false)
}

func TestSleepCountsAsElapsedTime(t *testing.T) {
	m := newMachine(0)
	m.hear(3, 0, 0, 0)
	m.asleep = 5 * time.Hour
	if got := time.Duration(m.instant().Mono - 1); got != m.asleep {
		t.Errorf("%v have elapsed, want %v", got, m.asleep)
	}
	m.expect(t, 0, 0, false)
}

func TestOnlyAStartWithADoubtfulClockWaitsForSlowPeers(t *testing.T) {
	for downtime, want := range map[time.Duration]int{time.Minute: 1, 48 * time.Hour: 3} {
		m, attempts := newMachine(0), 0
		m.restartAfter(downtime)
		m.clock.insist(func() bool {
			attempts++
			if attempts == 3 {
				m.hear(3, 0, 0)
			}
			return true
		})
		if attempts != want {
			t.Errorf("after a downtime of %v, the start asks %d times, want %d", downtime, attempts, want)
		}
	}
}
