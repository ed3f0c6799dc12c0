package node

import (
	"fmt"
	"math"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"unsafe"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/peering"
	"github.com/openclaw/clawd/internal/task"
)

const (
	// minJump is how far the wall clock must depart from the elapsed time to count as a jump.
	minJump = 2 * time.Second
	// minDowntime is the same between two processes, which note their time only now and then.
	minDowntime = time.Hour
	// probation is how long a jump must last before anything is deleted because of it.
	probation = 24 * time.Hour
	// maxJumps bounds the jumps on probation. Further ones are added to the last.
	maxJumps = 32
)

// clock is the one home of a node's time. Its trusted time is the wall clock plus a correction:
//
//   - If the wall clocks of most members agree, the trusted time is their time.
//   - Otherwise, a time that such a majority has once confirmed goes on by the elapsed time.
//   - A node without a confirmation follows its wall clock.
//
// All clocks can be wrong together, so each jump of the trusted time is unproven for a day; see
// crdt.Instant.Proven. All methods are safe for concurrent use.
type clock struct {
	source func() time.Time
	uptime func() time.Duration // includes the sleep of the machine, which Go's clock leaves out
	epoch  time.Time
	jumped chan struct{} // signals that the wall clock has jumped
	state  atomic.Pointer[clockState]

	mu        sync.Mutex
	lead      time.Duration // of uptime over the monotonic time, as last seen
	confirmed bool
	jumps     []jump
	lastStep  step
}

// clockState is what each reading needs. It is immutable once it is published.
type clockState struct {
	origin     time.Duration // the wall clock minus the monotonic one, as last seen
	slept      time.Duration // since the start
	correction time.Duration
	unproven   uint32 // seconds
	jumped     int64  // the trusted time, in unix ms, after the last jump or at the start
}

// jump is a change of the trusted time that is on probation.
type jump struct {
	Size  int64 `json:"size_ms"`
	Until int64 `json:"until_ms"` // trusted time
}

// step is the last time that this process has followed a jump of its wall clock.
type step struct {
	size time.Duration
	at   time.Time
}

func newClock(source func() time.Time, uptime func() time.Duration) *clock {
	c := &clock{source: source, uptime: uptime, epoch: source(), lead: uptime(), jumped: make(chan struct{}, 1)}
	c.state.Store(&clockState{origin: time.Duration(c.epoch.UnixNano()), jumped: c.epoch.UnixMilli()})
	return c
}

// read returns the wall clock, the monotonic time since the start, and the state for both.
func (c *clock) read() (wall time.Time, mono time.Duration, s *clockState) {
	wall = c.source()
	mono = wall.Sub(c.epoch)
	s = c.state.Load()
	if (time.Duration(wall.UnixNano()) - mono - s.origin).Abs() < minJump {
		return wall, mono, s
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, s = c.observeLocked()
	c.state.Store(s)
	return wall, wall.Sub(c.epoch), s
}

// instant returns the trusted time. Its monotonic part starts at 1, since 0 means never.
func (c *clock) instant() crdt.Instant {
	wall, mono, s := c.read()
	micros := wall.UnixMicro() + s.correction.Microseconds()
	return crdt.Instant{Wall: micros / 1000, Mono: int64(mono+s.slept) + 1, Micros: uint16(micros % 1000), Unproven: s.unproven}
}

// now returns the trusted time with Go's monotonic reading.
func (c *clock) now() time.Time {
	wall, _, s := c.read()
	return shiftWall(wall, s.correction)
}

// socketTime is now for a caller that also derives the deadlines of sockets from the result.
func (c *clock) socketTime() time.Time { return shiftWall(time.Now(), c.state.Load().correction) }

// shiftWall moves the wall reading of t and keeps its monotonic reading, on which deadlines and
// rates depend. Package time can only move both, so shiftWall copies the reading back.
func shiftWall(t time.Time, by time.Duration) time.Time {
	if by == 0 {
		return t
	}
	type readings struct{ wall, mono uint64 }
	both := t.Add(by)
	shifted := both
	(*readings)(unsafe.Pointer(&shifted)).mono = (*readings)(unsafe.Pointer(&t)).mono //nolint:gosec // the result is checked below
	if shifted.UnixNano() != both.UnixNano() {                                        // t has no monotonic reading
		return both
	}
	return shifted
}

// observeLocked reads the source, and returns a new state that accounts for sleep and for a jump.
// The caller holds mu, and publishes the state.
func (c *clock) observeLocked() (time.Time, *clockState) {
	wall, s := c.source(), new(*c.state.Load())
	moved := time.Duration(wall.UnixNano()) - wall.Sub(c.epoch) - s.origin
	s.origin += moved
	lead := c.uptime() - wall.Sub(c.epoch)
	sleep := min(lead-c.lead, moved)
	c.lead = lead
	if sleep >= minJump/2 {
		s.slept += sleep
		moved -= sleep
	}
	if moved.Abs() < minJump {
		return wall, s
	}
	s.correction -= moved
	if !c.confirmed || s.correction.Abs() < minJump {
		c.correctLocked(s, wall, 0)
	}
	task.Signal(c.jumped)
	return wall, s
}

// correctLocked changes the correction, and puts the resulting jump on probation.
func (c *clock) correctLocked(s *clockState, wall time.Time, correction time.Duration) {
	size := correction - s.correction
	s.correction = correction
	if size.Abs() < minJump {
		return
	}
	if correction == 0 {
		c.lastStep = step{size, wall}
	}
	c.postponeLocked(size)
	c.addJumpLocked(s, wall, size)
}

// postponeLocked keeps a jump from counting as time that earlier jumps have lasted.
func (c *clock) postponeLocked(by time.Duration) {
	for i := range c.jumps {
		c.jumps[i].Until += by.Milliseconds()
	}
}

func (c *clock) addJumpLocked(s *clockState, wall time.Time, size time.Duration) {
	s.jumped = wall.Add(s.correction).UnixMilli()
	undoesLast := len(c.jumps) > 0 && (c.jumps[len(c.jumps)-1].Size < 0) != (size < 0)
	if !undoesLast && len(c.jumps) < maxJumps {
		c.jumps = append(c.jumps, jump{})
	}
	last := &c.jumps[len(c.jumps)-1]
	last.Size += size.Milliseconds()
	last.Until = wall.Add(s.correction + probation).UnixMilli()
	s.unproven = c.unprovenLocked(s, wall)
}

// unprovenLocked ends the probations that are over, and returns the sum of the others in seconds.
func (c *clock) unprovenLocked(s *clockState, wall time.Time) uint32 {
	now := wall.Add(s.correction).UnixMilli()
	c.jumps = slices.DeleteFunc(c.jumps, func(j jump) bool { return j.Until <= now })
	var sum int64
	for _, j := range c.jumps {
		sum += j.Size
	}
	return uint32(min(max(sum/1000, 0), math.MaxUint32))
}

// follow takes the clocks of the peers that have answered. members includes this node. The result
// reports whether this node's wall clock is alone, or agrees with a majority.
func (c *clock) follow(peers []peering.ClockReading, members int) (settled bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, s := c.observeLocked()
	defer c.state.Store(s)

	own := wall.UnixMilli() - (wall.Sub(c.epoch) + s.slept).Milliseconds()
	offsets := []time.Duration{0}
	for _, p := range peers {
		offsets = append(offsets, time.Duration(p.WallAtStart-own)*time.Millisecond)
	}
	tolerance := peering.MaxSkew
	if s.correction != 0 {
		tolerance /= 2 // so that a clock at the limit does not switch back and forth
	}
	majority := max(members, len(offsets))/2 + 1
	offset, agreed := commonOffset(offsets, majority, tolerance)
	if agreed {
		c.confirmed = majority > 1
		if offset == 0 || (offset-s.correction).Abs() >= minJump {
			c.correctLocked(s, wall, offset)
		}
	}

	// The peers have seen the time pass for which this node was down, and a new node has not seen
	// the jumps of its peers. So the time that most members have proven counts.
	s.unproven = c.unprovenLocked(s, wall)
	unproven := []uint32{s.unproven}
	for i, p := range peers {
		lead := s.correction - (offsets[i+1] - p.Unproven)
		if lead <= peering.MaxSkew {
			lead = 0
		}
		unproven = append(unproven, uint32(min(lead/time.Second, math.MaxUint32)))
	}
	if len(unproven) >= majority {
		slices.Sort(unproven)
		s.unproven = unproven[majority-1]
	}
	return agreed && offset == 0
}

// insist repeats a comparison that peers have answered too slowly, while the time is in doubt.
func (c *clock) insist(compare func() (mayRepeat bool)) {
	const attempts = 20
	inDoubt := func() bool {
		c.mu.Lock()
		defer c.mu.Unlock()
		return !c.confirmed && len(c.jumps) > 0
	}
	for range attempts {
		if !compare() || !inDoubt() {
			return
		}
	}
}

// commonOffset returns the smallest offset that belongs to a majority within the tolerance.
func commonOffset(offsets []time.Duration, majority int, tolerance time.Duration) (common time.Duration, found bool) {
	sorted := slices.Sorted(slices.Values(offsets))
	for ; len(sorted) >= majority; sorted = sorted[1:] {
		if sorted[majority-1] > sorted[0]+tolerance {
			continue
		}
		for _, offset := range sorted[:majority] {
			if !found || offset.Abs() < common.Abs() {
				common, found = offset, true
			}
		}
	}
	return common, found
}

// describe returns what a peer needs for its own call of follow.
func (c *clock) describe() wire.PeerPulses {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, s := c.observeLocked()
	c.state.Store(s)
	return wire.PeerPulses{
		NowMS: wall.Add(s.correction).UnixMilli(), ClockErrorMS: -s.correction.Milliseconds(), UnprovenSeconds: c.unprovenLocked(s, wall),
	}
}

// clockNote is what a process leaves to the next one.
type clockNote struct {
	Now   int64  `json:"now_ms"`
	Jumps []jump `json:"jumps,omitempty"`
}

func (c *clock) note() clockNote {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, s := c.observeLocked()
	c.state.Store(s)
	return clockNote{Now: wall.Add(s.correction).UnixMilli(), Jumps: slices.Clone(c.jumps)}
}

// resume continues from the note of the last process. A long downtime looks like a wrong clock, so
// it counts as a jump.
func (c *clock) resume(last clockNote) {
	c.mu.Lock()
	defer c.mu.Unlock()
	wall, s := c.observeLocked()
	c.jumps = last.Jumps[:min(len(last.Jumps), maxJumps)]
	downtime := wall.Sub(time.UnixMilli(last.Now))
	c.postponeLocked(min(downtime, 0))
	s.unproven = c.unprovenLocked(s, wall)
	if downtime.Abs() >= minDowntime {
		c.addJumpLocked(s, wall, downtime)
	}
	c.state.Store(s)
}

// stepReported is how long a jump that the node has followed degrades it.
const stepReported = 10 * time.Minute

// problem returns what degrades the node, and else what deserves a warning.
func (c *clock) problem() (degraded, warning string) {
	wall, _, s := c.read()
	c.mu.Lock()
	defer c.mu.Unlock()
	if s.correction != 0 {
		return fmt.Sprintf("the wall clock is %s; this node goes on with the time of the cluster: correct the clock, "+
			"or restart the node if the clock is right", aheadOrBehind(-s.correction)), ""
	}
	size, age := c.lastStep.size, wall.Sub(c.lastStep.at)
	if size >= 0 && size <= peering.MaxSkew {
		return "", ""
	}
	text := fmt.Sprintf("the wall clock has jumped, and is now %s; budgets follow it, and deletions wait for a day: check the clock",
		aheadOrBehind(size))
	switch {
	case age < stepReported:
		return text, ""
	case age < probation && s.unproven > uint32(minDowntime.Seconds()):
		return "", text
	}
	return "", ""
}

func aheadOrBehind(d time.Duration) string {
	if d < 0 {
		return (-d).Round(time.Second).String() + " behind"
	}
	return d.Round(time.Second).String() + " ahead"
}
