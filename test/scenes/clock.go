package scenes

// clock runs functions in the order of their times. All times of this package are in seconds.
type clock struct {
	now    float64
	events []event // a binary heap; container/heap took a third of the time of a scene
	added  int
}

type event struct {
	at    float64
	order int
	run   func()
}

func (e *event) precedes(other *event) bool {
	return e.at < other.at || e.at == other.at && e.order < other.order
}

func (c *clock) after(seconds float64, run func()) {
	c.added++
	e := event{c.now + seconds, c.added, run}
	i := len(c.events)
	c.events = append(c.events, e)
	for ; i > 0 && e.precedes(&c.events[(i-1)/2]); i = (i - 1) / 2 {
		c.events[i] = c.events[(i-1)/2]
	}
	c.events[i] = e
}

func (c *clock) pop() event {
	n := len(c.events) - 1
	first, last := c.events[0], c.events[n]
	i := 0
	for child := 1; child < n; child = 2*i + 1 {
		if c.events[child+1].precedes(&c.events[child]) {
			child++
		}
		if !c.events[child].precedes(&last) {
			break
		}
		c.events[i] = c.events[child]
		i = child
	}
	c.events[i] = last
	c.events = c.events[:n]
	return first
}

func (c *clock) every(seconds float64, run func()) {
	var repeat func()
	repeat = func() {
		run()
		c.after(seconds, repeat)
	}
	c.after(seconds, repeat)
}

func (c *clock) runUntil(end float64) {
	for len(c.events) > 0 && c.events[0].at <= end {
		next := c.pop()
		c.now = max(c.now, next.at)
		next.run()
	}
}

// mono is the time as clawd reads it.
func (c *clock) mono() int64 { return int64((1 + c.now) * 1e9) }
