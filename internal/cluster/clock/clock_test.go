package clock

import (
	"testing"
	"time"

	"github.com/openclaw/clawd/crdt"
)

const oneDay = 24 * time.Hour

// site has machines and their true time.
type site struct {
	*testing.T
	now time.Time
	ids crdt.NodeID
}

type machine struct {
	*Clock
	site          *site
	id            crdt.NodeID
	asleep, wrong time.Duration
}

func threeMachines(t *testing.T) (s *site, a, b, c *machine) {
	s = &site{T: t, now: time.Unix(1_800_000_000, 0)}
	a, b, c = s.add(0), s.add(0), s.add(0)
	s.run(0, a, b, c)
	return s, a, b, c
}

func (s *site) add(wrong time.Duration) *machine {
	s.ids++
	m := &machine{site: s, id: s.ids}
	m.boot(wrong)
	return m
}

func (m *machine) boot(wrong time.Duration) {
	booted := m.site.now
	m.wrong = wrong
	uptime := func() time.Duration { return m.site.now.Sub(booted) }
	m.Clock = New(Source{Uptime: uptime, Read: func() (time.Time, time.Duration) { return m.site.now.Add(m.wrong), uptime() - m.asleep }})
}

// reboot switches machines off for a time, and starts each with the error of its clock.
func (s *site) reboot(downtime time.Duration, wrong map[*machine]time.Duration) {
	notes := map[*machine]Note{}
	for m := range wrong {
		notes[m] = m.Note()
	}
	s.now = s.now.Add(downtime)
	for m, note := range notes {
		m.boot(wrong[m])
		m.Resume(note)
	}
}

// run lets a time pass, and then some machines compare their clocks.
func (s *site) run(d time.Duration, machines ...*machine) {
	s.now = s.now.Add(d)
	for range 2 {
		for _, m := range machines {
			var readings []Reading
			for _, peer := range machines {
				if peer != m {
					readings = append(readings, Reading{Node: peer.id, Mono: m.Instant().Mono, PeerPulses: peer.Describe()})
				}
			}
			m.Follow(readings, true)
		}
	}
}

// expect checks the errors of the trusted and of the proven time.
func (m *machine) expect(trusted, proven time.Duration, degraded bool) {
	m.site.Helper()
	errorOf := func(ms int64) time.Duration { return time.UnixMilli(ms).Sub(m.site.now) }
	now := m.Instant()
	problem, _ := m.Problem()
	rightTimes := errorOf(now.Wall) == trusted && m.Date().UnixMilli() == now.Wall && errorOf(now.Proven()) == proven
	if !rightTimes || (problem != "") != degraded {
		m.site.Errorf("the time is wrong by %v, and the proven time by %v, want %v and %v; problem: %q",
			errorOf(now.Wall), errorOf(now.Proven()), trusted, proven, problem)
	}
}

func TestAClockThatJumpsYieldsToSteadyPeers(t *testing.T) {
	for _, wrong := range []time.Duration{40 * oneDay, -8 * time.Hour, 20 * time.Second} {
		s, a, b, c := threeMachines(t)
		a.wrong = wrong
		a.expect(0, 0, true) // before any peer has answered
		s.run(time.Second, a)
		a.expect(0, 0, true)
		s.run(9*oneDay, a, b)
		s.reboot(0, map[*machine]time.Duration{a: wrong})
		s.run(0, a, b, c)
		a.expect(0, 0, true)
		a.wrong = 0
		a.expect(0, 0, false)
	}
}

func TestRebootedMachinesDoNotMoveASteadyClock(t *testing.T) {
	for _, wrong := range []time.Duration{-57 * 365 * oneDay, 730 * oneDay} {
		s, a, b, c := threeMachines(t)
		s.reboot(0, map[*machine]time.Duration{b: wrong, c: wrong})
		s.run(0, b, c, a)
		a.expect(0, 0, false)
		b.expect(0, 0, true)
	}
}

func TestAColdStartFindsTheOneWrongClock(t *testing.T) {
	s, a, b, c := threeMachines(t)
	s.reboot(oneDay, map[*machine]time.Duration{a: 730 * oneDay, b: 0, c: 0})
	s.run(0, a)
	s.run(time.Minute, a, b, c)
	a.expect(0, -oneDay, true)
	b.expect(0, -oneDay, false)
}

func TestANewMachineWithAWrongClockCostsNoData(t *testing.T) {
	for wrong, trusted := range map[time.Duration]time.Duration{-40 * oneDay: 0, 730 * oneDay: 730 * oneDay} {
		s, a, _, _ := threeMachines(t)
		added := s.add(wrong)
		s.run(0, added)
		s.reboot(0, map[*machine]time.Duration{a: 0})
		s.run(0, a, added)
		s.run(9*oneDay, a, added)
		a.expect(trusted, min(wrong, 0), trusted != 0)
		added.expect(wrong, min(wrong, 0), false)
	}
}

func TestASurvivorFollowsItsCorrectedClock(t *testing.T) {
	s, a, _, _ := threeMachines(t)
	a.wrong = 2 * oneDay
	s.run(time.Minute, a)
	a.expect(2*oneDay, 0, true)
}

func TestAJumpOfAllClocksIsFollowedButUnprovenForADay(t *testing.T) {
	const wrong = 730 * oneDay
	s, a, b, _ := threeMachines(t)
	s.run(time.Minute, a, b)
	a.wrong, b.wrong = wrong, wrong
	s.run(0, a, b)
	a.expect(wrong, 0, true)
	s.reboot(time.Minute, map[*machine]time.Duration{a: wrong})
	added := s.add(wrong)
	s.run(0, a, b, added)
	a.expect(wrong, 0, false)
	s.run(time.Hour, added)
	added.expect(wrong, 0, false)
	s.run(oneDay, a, b)
	a.expect(wrong, wrong, false)
}

func TestALoneNodeFollowsItsClockInBothDirections(t *testing.T) {
	s, m, _, _ := threeMachines(t)
	s.run(time.Minute, m)
	for range 2 * maxJumps {
		m.wrong += 40 * oneDay
		m.expect(m.wrong, 0, true)
	}
	m.wrong = -oneDay
	m.expect(-oneDay, -oneDay, true)
	m.wrong = 0
	m.expect(0, 0, true)
	s.run(stepReported, m)
	m.expect(0, 0, false)
}

func TestDowntimeIsProvenByTheNextDay(t *testing.T) {
	s, m, _, _ := threeMachines(t)
	for i := range time.Duration(3) {
		s.reboot(7*oneDay, map[*machine]time.Duration{m: 0})
		m.expect(0, -7*oneDay*(i+1), false)
	}
	s.run(oneDay, m)
	m.expect(0, 0, false)
}

func TestSleepCountsAsElapsedTime(t *testing.T) {
	s, m, _, _ := threeMachines(t)
	m.asleep = 5 * time.Hour
	s.run(m.asleep)
	if got := time.Duration(m.Instant().Mono - 1); got != m.asleep {
		t.Errorf("%v have elapsed, want %v", got, m.asleep)
	}
	m.expect(0, 0, false)
}

func TestOnlyAStartAfterALongTimeWaitsForSlowPeers(t *testing.T) {
	for downtime, want := range map[time.Duration]bool{time.Minute: false, 2 * oneDay: true} {
		s, a, b, _ := threeMachines(t)
		s.reboot(downtime, map[*machine]time.Duration{a: 0})
		before := a.NeedsWitness()
		s.run(0, a, b)
		if before != want || a.NeedsWitness() {
			t.Errorf("after %v, the start waits: %v, and after an answer: %v", downtime, before, a.NeedsWitness())
		}
	}
}
