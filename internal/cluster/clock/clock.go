package clock

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/task"
)

const (
	// MaxSkew is the difference up to which two clocks agree.
	MaxSkew = 10 * time.Second
	// minJump is how far the wall clock must depart from the elapsed time to count as a jump.
	minJump = 2 * time.Second
)

// Source reads the clocks of a machine.
type Source struct {
	// Read returns the wall clock, and the monotonic time since the start of the process.
	Read func() (wall time.Time, mono time.Duration)
	// Uptime includes the sleep of the machine, which the monotonic time leaves out.
	Uptime func() time.Duration
}

// System returns the source of this machine. The times of now have a monotonic reading.
func System(now func() time.Time) Source {
	start := now()
	read := func() (time.Time, time.Duration) {
		wall := now()
		return wall, wall.Sub(start)
	}
	return Source{Read: read, Uptime: uptime}
}

// Clock has the trusted time of a node: its wall clock plus a correction.
type Clock struct {
	source Source
	jumped chan struct{}
	state  atomic.Pointer[state]

	mu        sync.Mutex
	lead      time.Duration // of the uptime over the monotonic time, as last seen
	doubt     doubt
	witnesses map[crdt.NodeID]witness
	jumps     []Jump
	newUntil  int64         // see Note
	peerLag   time.Duration // of the earliest time that a peer has proven
	lastStep  step
}

// state is what each reading needs. It is immutable once it is published.
type state struct {
	origin     time.Duration // the wall clock minus the monotonic one, as last seen
	slept      time.Duration // since the start
	correction time.Duration
	unproven   uint32 // seconds
	jumped     int64  // the trusted time, in unix ms, after the last jump or at the start
}

// moment is a reading with the state that will be published next.
type moment struct {
	*state
	wall    time.Time
	elapsed time.Duration // since the start, with sleep
}

func (m moment) trusted() int64 { return m.wall.Add(m.correction).UnixMilli() }

// New returns the clock of a process that has just started.
func New(source Source) *Clock {
	wall, mono := source.Read()
	c := &Clock{
		source: source, lead: source.Uptime() - mono, jumped: make(chan struct{}, 1),
		newUntil: wall.Add(probation).UnixMilli(),
		doubt:    doubt{standing: Started}, witnesses: make(map[crdt.NodeID]witness),
	}
	c.state.Store(&state{origin: time.Duration(wall.UnixNano()) - mono, jumped: wall.UnixMilli()})
	return c
}

// read takes no lock unless the wall clock has jumped.
func (c *Clock) read() moment {
	wall, mono := c.source.Read()
	s := c.state.Load()
	if (time.Duration(wall.UnixNano()) - mono - s.origin).Abs() < minJump {
		return moment{s, wall, mono + s.slept}
	}
	m := c.lock()
	c.unlock(m)
	return m
}

// Instant returns the trusted time. Its monotonic part starts at 1, since 0 means never.
func (c *Clock) Instant() crdt.Instant {
	m := c.read()
	micros := m.wall.UnixMicro() + m.correction.Microseconds()
	return crdt.Instant{Wall: micros / 1000, Mono: int64(m.elapsed) + 1, Micros: uint16(micros % 1000), Unproven: m.unproven}
}

// Date returns the trusted time. It has no monotonic reading, so it does not suit deadlines.
func (c *Clock) Date() time.Time {
	m := c.read()
	return m.wall.Round(0).Add(m.correction)
}

// Correction returns the trusted time minus the wall clock, as of the last reading.
func (c *Clock) Correction() time.Duration { return c.state.Load().correction }

// LastJump returns the trusted time, in unix ms, after the last jump or at the start.
func (c *Clock) LastJump() int64 { return c.state.Load().jumped }

// Jumped signals that the wall clock has jumped.
func (c *Clock) Jumped() <-chan struct{} { return c.jumped }

// lock reads the source, and accounts for sleep and for a jump.
func (c *Clock) lock() moment {
	c.mu.Lock()
	wall, mono := c.source.Read()
	s := new(*c.state.Load())
	moved := time.Duration(wall.UnixNano()) - mono - s.origin
	s.origin += moved
	lead := c.source.Uptime() - mono
	sleep := min(lead-c.lead, moved)
	c.lead = lead
	if sleep >= minJump/2 {
		s.slept += sleep
		moved -= sleep
	}
	m := moment{s, wall, mono + s.slept}
	if moved.Abs() < minJump {
		return m
	}
	s.correction -= moved // the trusted time goes on, until decideLocked has chosen
	c.doubt = doubt{standing: Jumped, until: m.elapsed + settling, notBefore: m.trusted() - int64(s.unproven)*1000}
	c.decideLocked(m)
	task.Signal(c.jumped)
	return m
}

// unlock publishes the state.
func (c *Clock) unlock(m moment) {
	m.unproven = seconds(max(c.unprovenLocked(m), c.peerLag))
	c.state.Store(m.state)
	c.mu.Unlock()
}
