package operation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"time"
)

// Event is what happens to a machine. An event that does not fit its state has no effect.
type Event string

// The events.
const (
	Work       Event = "works"
	Start      Event = "starts or resumes" // empty, if it has no disk
	Stop       Event = "stops"
	Crash      Event = "crashes"
	Pause      Event = "pauses"
	LoseDisk   Event = "loses its disk"
	Damage     Event = "gets a damaged block"
	BackUp     Event = "writes a backup"
	Restore    Event = "restores its backup"
	WrongClock Event = "boots with a wrong clock"
)

// Step is one event on some machines at once, and the time until the next step.
type Step struct {
	Event    Event
	Machines []int
	Error    time.Duration // of a wrong clock; a time server corrects it within hours
	Then     time.Duration
}

func (s Step) String() string { return fmt.Sprintf("%v %s, and %v pass", s.Machines, s.Event, s.Then) }

const (
	day = 24 * time.Hour
	// longest keeps a history within the life of a bill.
	longest = 330 * day
)

// Draw returns the number of machines and the steps of a history. All machines begin without a disk.
func Draw(seed uint64, length int) (machines int, steps []Step) {
	random := rand.New(rand.NewPCG(seed, 0x09e7a7e))
	machines = []int{1, 2, 2, 3, 3, 3, 4, 5}[random.IntN(8)]
	events := slices.Repeat([]Event{Work, Start}, 4)
	for _, faults := range [][]Event{{Stop}, {Crash}, {Pause}, {LoseDisk}, {Damage}, {BackUp, Restore}, {WrongClock}} {
		events = append(events, slices.Repeat(faults, random.IntN(3))...)
	}
	pauses := []time.Duration{0, 0, time.Minute, time.Minute, time.Minute, 10 * time.Hour, 3 * day, 3 * day, 42 * day, 70 * day}
	errors := []time.Duration{-40 * day, 730 * day, -53 * 365 * day}
	left := longest
	for i := range length {
		s := Step{Event: events[random.IntN(len(events))], Error: errors[random.IntN(len(errors))]}
		s.Machines = random.Perm(machines)[:1+random.IntN(1+random.IntN(machines))]
		s.Then = min(pauses[random.IntN(len(pauses))], left)
		switch i {
		case 0:
			s.Event = Start
			s.Machines = random.Perm(machines)[:1+random.IntN(machines)]
		case 1:
			s.Event = Work
			s.Machines = steps[0].Machines
		}
		left -= s.Then
		steps = append(steps, s)
	}
	return machines, steps
}
