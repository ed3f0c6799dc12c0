package clock

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
)

// The standings of a clock, as nodes send them.
const (
	Steady  = "steady"
	Started = "started" // doubtful, because the process is new
	Jumped  = "jumped"  // doubtful, because it has jumped, or is earlier than in the last process
)

const (
	// settling is how long a doubtful clock must run without a steady peer to become steady.
	settling = 10 * time.Minute
	// witnessLife is how long a steady peer counts as reachable after its last answer.
	witnessLife = 20 * time.Second
)

// doubt is the standing of this node's clock.
type doubt struct {
	standing  string
	until     time.Duration // elapsed time at which the doubt ends, unless the clock yields
	notBefore int64         // unix ms that this node had proven before the doubt
}

// witness is a steady peer.
type witness struct {
	atStart int64         // unix ms that its clock would have shown at the start of this process
	heard   time.Duration // elapsed time
}

// Reading is the answer of a peer's Describe.
type Reading struct {
	Node crdt.NodeID
	Mono int64 // of this node, in the middle of the round trip
	wire.PeerPulses
}

// offset returns the peer's trusted time minus this node's wall clock.
func (w witness) offset(m moment) time.Duration {
	return time.UnixMilli(w.atStart).Add(m.elapsed).Sub(m.wall)
}

// Describe returns what a peer needs for its own call of Follow.
func (c *Clock) Describe() wire.PeerPulses {
	m := c.lock()
	defer c.unlock(m)
	return wire.PeerPulses{
		NowMS: m.trusted(), ClockErrorMS: -m.correction.Milliseconds(),
		UnprovenSeconds: seconds(c.unprovenLocked(m)), Clock: c.doubt.standing,
	}
}

// Follow takes the clocks of the peers that have answered, and reports whether this clock is
// steady. complete states that no reachable peer is missing; only then can a doubt end without a
// witness.
func (c *Clock) Follow(peers []Reading, complete bool) (steady bool) {
	m := c.lock()
	defer c.unlock(m)
	startedAlike := false
	var mostUnproven time.Duration
	var proven []time.Duration // by each peer, minus this node's wall clock
	for _, p := range peers {
		w := witness{atStart: p.NowMS - time.Duration(p.Mono).Milliseconds(), heard: m.elapsed}
		delete(c.witnesses, p.Node)
		switch p.Clock {
		case Steady:
			c.witnesses[p.Node] = w
		case Started:
			agrees := p.ClockErrorMS == 0 && w.offset(m).Abs() <= MaxSkew
			startedAlike = startedAlike || (agrees && c.doubt.standing == Started)
		}
		unproven := time.Duration(p.UnprovenSeconds) * time.Second
		mostUnproven = max(mostUnproven, unproven)
		proven = append(proven, w.offset(m)-unproven)
	}
	c.decideLocked(m)
	hasSettled := startedAlike || m.elapsed >= c.doubt.until
	if complete && hasSettled && m.correction == 0 {
		c.doubt.standing = Steady
	}

	// Any peer may be the one with the right time, so nothing is deleted that it would keep.
	c.peerLag = 0
	for _, offset := range proven {
		if lag := m.correction - offset; lag > MaxSkew {
			c.peerLag = max(c.peerLag, lag)
		}
	}
	c.inheritLocked(m, min(mostUnproven, c.peerLag))
	return c.doubt.standing == Steady
}

// decideLocked chooses the correction of a doubtful clock.
func (c *Clock) decideLocked(m moment) {
	maps.DeleteFunc(c.witnesses, func(_ crdt.NodeID, w witness) bool { return m.elapsed-w.heard > witnessLife })
	if c.doubt.standing == Steady {
		return
	}
	offset, found := c.nearestWitnessLocked(m)
	switch {
	case !found:
		c.correctLocked(m, 0)
	case offset.Abs() <= MaxSkew:
		c.correctLocked(m, 0)
		c.doubt.standing = Steady
	default:
		c.doubt.until = max(c.doubt.until, m.elapsed+settling)
		if (offset - m.correction).Abs() >= minJump {
			c.correctLocked(m, offset)
		}
		if sumOf(c.jumps) == 0 { // a return to a wall clock that is ahead would be a jump of its own
			c.jumps = nil
		}
	}
}

// nearestWitnessLocked returns the offset of the steady peer that is closest to the wall clock. It
// passes over a peer that alone would turn back a time that this node has proven.
func (c *Clock) nearestWitnessLocked(m moment) (offset time.Duration, found bool) {
	isPast := func(offset time.Duration) bool { return m.wall.Add(offset+MaxSkew).UnixMilli() < c.doubt.notBefore }
	var offsets []time.Duration
	for _, w := range c.witnesses {
		if !isPast(w.offset(m)) || isPast(0) {
			offsets = append(offsets, w.offset(m))
		}
	}
	if len(offsets) == 0 {
		return 0, false
	}
	return slices.MinFunc(offsets, func(a, b time.Duration) int {
		return cmp.Or(cmp.Compare(a.Abs(), b.Abs()), cmp.Compare(a, b))
	}), true
}

// NeedsWitness reports whether a start should wait for slow peers, because its clock may be wrong.
func (c *Clock) NeedsWitness() bool {
	m := c.lock()
	defer c.unlock(m)
	return c.doubt.standing != Steady && len(c.witnesses) == 0 && len(c.jumps) > 0
}
