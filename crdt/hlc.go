package crdt

import (
	"errors"
	"fmt"
	"strconv"
	"strings"
	"sync/atomic"
	"time"
)

// ErrBadHLC reports a text that HLC.String cannot have written.
var ErrBadHLC = errors.New("crdt: expected a hybrid time: milliseconds, a dot and a logical count")

const (
	logicalBits = 16
	maxWallMS   = 1<<48 - 1
)

// MaxSkew is how far a peer's time may move a Clock ahead of the own wall clock. Without a bound, a
// node whose clock is a day ahead would win every register on all nodes for a day.
const MaxSkew = 5 * time.Second

// HLC is a hybrid logical time: 48 bits of unix milliseconds, and 16 bits that count events within
// a millisecond. Zero means "never". The numeric order is the order in time.
type HLC uint64

// NewHLC joins the two parts. It limits the milliseconds to the range of 48 bits.
func NewHLC(ms int64, logical uint16) HLC {
	return HLC(uint64(min(max(ms, 0), maxWallMS))<<logicalBits | uint64(logical))
}

// WallMS returns the unix milliseconds of t.
func (t HLC) WallMS() int64 { return int64(t >> logicalBits) }

// String returns milliseconds, a dot and the logical count: "1700000000000.3".
func (t HLC) String() string { return string(t.Append(nil)) }

// Append appends the result of String.
func (t HLC) Append(b []byte) []byte {
	return strconv.AppendUint(append(strconv.AppendInt(b, t.WallMS(), 10), '.'), uint64(uint16(t)), 10)
}

// ParseHLC reads what HLC.String wrote; anything else is ErrBadHLC.
func ParseHLC(s string) (HLC, error) {
	wall, logical, _ := strings.Cut(s, ".")
	ms, errMS := strconv.ParseUint(wall, 10, 64-logicalBits)
	n, errN := strconv.ParseUint(logical, 10, logicalBits)
	t := HLC(ms<<logicalBits | n)
	if errMS != nil || errN != nil || t.String() != s {
		return 0, fmt.Errorf("%w: %.40q", ErrBadHLC, s)
	}
	return t, nil
}

// MarshalText makes the time a JSON string: a JSON number loses digits past 2^53.
func (t HLC) MarshalText() ([]byte, error) { return []byte(t.String()), nil }

// UnmarshalText is the reverse of MarshalText.
func (t *HLC) UnmarshalText(b []byte) (err error) {
	*t, err = ParseHLC(string(b))
	return err
}

// next returns the smallest time after t. A full logical count carries into the milliseconds. The
// greatest time has no successor and stays; then the other fields of a Register decide.
func (t HLC) next() HLC { return max(t, t+1) }

// Clock issues the hybrid times of one node. The caller passes the wall time. All methods are safe
// for concurrent use.
type Clock struct{ last atomic.Uint64 }

// NewClock returns a clock that has issued and observed no time.
func NewClock() *Clock { return new(Clock) }

// Now returns a time later than any that Now returned before, even if wallMS does not advance or
// goes back, until Rewind is called. It never returns zero.
func (c *Clock) Now(wallMS int64) HLC { return c.NowAfter(wallMS, 0) }

// NowAfter is Now for a write that must be later than floor, the version that it replaces. So a
// register from a node whose clock is a day ahead can still be replaced today. The clock follows
// floor only within MaxSkew of wallMS, so that such a register does not affect others. Therefore,
// two calls with the same floor beyond MaxSkew return the same time: the caller must hold a lock
// from reading the version until storing the next one.
func (c *Clock) NowAfter(wallMS int64, floor HLC) HLC {
	for {
		last := c.last.Load()
		t := max(NewHLC(wallMS, 0), HLC(last).next())
		if t <= floor && withinSkew(floor, wallMS) {
			t = floor.next()
		}
		if c.last.CompareAndSwap(last, uint64(t)) {
			return max(t, floor.next())
		}
	}
}

// Observe moves the clock past the time of a peer, so that the next write of this node is later than
// what it has read. It ignores a time more than MaxSkew ahead of wallMS and returns within = false:
// one of the two clocks is wrong. That deserves an alert, but is no reason to reject data.
func (c *Clock) Observe(remote HLC, wallMS int64) (within bool) {
	if !withinSkew(remote, wallMS) {
		return false
	}
	for {
		last := c.last.Load()
		if last >= uint64(remote) || c.last.CompareAndSwap(last, uint64(remote)) {
			return true
		}
	}
}

// maxLead is how far a Clock may be ahead of the wall time before Rewind sets it back.
const maxLead = time.Minute

// Rewind sets the clock back after a wrong wall clock was corrected, as a restart would. Otherwise,
// all writes would be dated in the future. A write still follows the version that it replaces.
func (c *Clock) Rewind(wallMS int64) {
	for last := c.last.Load(); HLC(last).WallMS() > wallMS+maxLead.Milliseconds(); last = c.last.Load() {
		c.last.CompareAndSwap(last, uint64(NewHLC(wallMS, 0)))
	}
}

func withinSkew(t HLC, wallMS int64) bool {
	return t.WallMS() <= NewHLC(wallMS, 0).WallMS()+MaxSkew.Milliseconds()
}

// Instant is the present as the caller's two clocks show it.
type Instant struct {
	Wall int64 // unix milliseconds; may jump
	Mono int64 // nanoseconds of a clock that never goes back

	Micros uint16 // microseconds of the wall clock beyond Wall, below 1000

	// Unproven is the number of seconds by which Wall has lately jumped ahead of the elapsed time.
	Unproven uint32
}

// Proven returns the wall time without its recent jumps. Deletions go by this time, because the
// correction of a clock cannot undo them.
func (i Instant) Proven() int64 { return i.Wall - int64(i.Unproven)*1000 }

// Misdated reports whether a past event has a time, in unix ms, that only a wrong clock explains.
// Later events need not be dated after it.
func (i Instant) Misdated(ms int64) bool { return ms > i.Wall+time.Hour.Milliseconds() }
