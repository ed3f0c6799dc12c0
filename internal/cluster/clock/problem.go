package clock

import (
	"fmt"
	"time"
)

// step is the last time that this process has followed a jump of its wall clock.
type step struct{ size, at time.Duration }

// stepReported is how long a jump that the node has followed degrades it.
const stepReported = 10 * time.Minute

// Problem returns what degrades the node, and else what deserves a warning.
func (c *Clock) Problem() (degraded, warning string) {
	m := c.lock()
	defer c.unlock(m)
	if m.correction != 0 {
		return fmt.Sprintf("the wall clock is %s; this node goes on with the time of its peers: correct the clock, "+
			"or their clocks if this one is right", aheadOrBehind(-m.correction)), ""
	}
	size := c.lastStep.size
	if size >= 0 && size <= MaxSkew {
		return "", ""
	}
	text := fmt.Sprintf("the wall clock has jumped, and is now %s; budgets follow it, and deletions wait for a day: check the clock",
		aheadOrBehind(size))
	switch age := m.elapsed - c.lastStep.at; {
	case age < stepReported:
		return text, ""
	case age < probation && c.unprovenLocked(m) > MinDowntime:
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
