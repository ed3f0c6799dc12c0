package clock

import (
	"math"
	"slices"
	"time"
)

const (
	// MinDowntime is the time between two processes from which it counts as a jump.
	MinDowntime = time.Hour
	// probation is how long a jump must last before anything is deleted because of it.
	probation = 24 * time.Hour
	// maxJumps bounds the jumps on probation. Further ones are added to the last.
	maxJumps = 32
)

// Jump is a change of the trusted time that is on probation.
type Jump struct {
	Size  int64 `json:"size_ms"`
	Until int64 `json:"until_ms"` // trusted time
}

// Note is what a process leaves to the next one.
type Note struct {
	Now   int64  `json:"now_ms"`
	Jumps []Jump `json:"jumps,omitempty"`
	// NewUntil is the end of the first day of a data directory.
	NewUntil int64 `json:"new_until_ms,omitempty"`
}

// Note returns the present note.
func (c *Clock) Note() Note {
	m := c.lock()
	defer c.unlock(m)
	return Note{Now: m.trusted(), Jumps: slices.Clone(c.jumps), NewUntil: c.newUntil}
}

// NoteOfBackup returns the note for the first start on a backup. Nobody knows how the clock of its
// machine relates to this one, so no time is proven for a day.
func NoteOfBackup() Note { return Note{Now: 1} }

// Resume continues from the note of the last process. A long downtime looks like a wrong clock, so
// it counts as a jump.
func (c *Clock) Resume(last Note) {
	m := c.lock()
	defer c.unlock(m)
	c.jumps = slices.Clone(last.Jumps[:min(len(last.Jumps), maxJumps)])
	c.newUntil = last.NewUntil
	c.doubt.notBefore = last.Now - sumOf(c.jumps).Milliseconds()
	downtime := m.wall.Sub(time.UnixMilli(last.Now))
	served := min(max(downtime, 0), MinDowntime) // nobody corrects the clock of a machine that is off
	c.postponeLocked(downtime - served)
	c.unprovenLocked(m)
	if downtime.Abs() >= MinDowntime {
		c.addJumpLocked(m, downtime)
	}
	switch {
	case downtime < -MaxSkew: // one of the two processes is certainly wrong
		c.doubt.standing = Jumped
		c.doubt.until = m.elapsed + probation
	case len(c.jumps) > 0:
		c.doubt.until = m.elapsed + settling
	}
}

// correctLocked changes the correction, and puts the resulting jump on probation.
func (c *Clock) correctLocked(m moment, correction time.Duration) {
	size := correction - m.correction
	m.correction = correction
	if size.Abs() < minJump {
		return
	}
	if correction == 0 {
		c.lastStep = step{size, m.elapsed}
	}
	c.postponeLocked(size)
	c.addJumpLocked(m, size)
}

// inheritLocked makes the doubt of the peers this node's own on its first day. The node has their
// data, has not seen their jumps, and may outlive them.
func (c *Clock) inheritLocked(m moment, unproven time.Duration) {
	more := unproven - c.unprovenLocked(m)
	if m.trusted() < c.newUntil && more >= MinDowntime && len(c.jumps) < maxJumps {
		c.jumps = append(c.jumps, Jump{Size: more.Milliseconds(), Until: m.trusted() + probation.Milliseconds()})
	}
}

// postponeLocked keeps a jump from counting as time that earlier jumps have lasted.
func (c *Clock) postponeLocked(by time.Duration) {
	c.newUntil += by.Milliseconds()
	for i := range c.jumps {
		c.jumps[i].Until += by.Milliseconds()
	}
}

func (c *Clock) addJumpLocked(m moment, size time.Duration) {
	m.jumped = m.trusted()
	undoesLast := len(c.jumps) > 0 && (c.jumps[len(c.jumps)-1].Size < 0) != (size < 0)
	if !undoesLast && len(c.jumps) < maxJumps {
		c.jumps = append(c.jumps, Jump{})
	}
	last := &c.jumps[len(c.jumps)-1]
	last.Size += size.Milliseconds()
	last.Until = m.trusted() + probation.Milliseconds()
}

// unprovenLocked ends the probations that are over, and returns the sum of the others. None ends
// while the wall clock contradicts it.
func (c *Clock) unprovenLocked(m moment) time.Duration {
	if m.correction <= 0 {
		c.jumps = slices.DeleteFunc(c.jumps, func(j Jump) bool { return j.Until <= m.trusted() })
	}
	return sumOf(c.jumps)
}

// sumOf returns how far the jumps have moved the time ahead.
func sumOf(jumps []Jump) (sum time.Duration) {
	for _, j := range jumps {
		sum += time.Duration(j.Size) * time.Millisecond
	}
	return max(sum, 0)
}

func seconds(d time.Duration) uint32 { return uint32(min(d/time.Second, math.MaxUint32)) }
