package mlrefill

import "math"

// climb is the search of Slots for calls without a stream. An epoch measures the tokens a second of
// some calls that began under one limit. The limit then moves on while that does not cost tokens
// (down) or while it gains tokens (up), and otherwise returns and rests.
type climb struct {
	epoch           int
	size            int // of the epoch, in calls
	begun, ended    int
	open            float64 // sums over the calls of the epoch
	tokens, seconds float64

	best         float64 // the most tokens a second of one call; it fades
	previous     measured
	rest         int // epochs until the next step
	lastWentDown bool
}

// measured is the result of the epoch before a step.
type measured struct {
	limit       int
	open, speed float64 // the speed is in tokens a second for each call
}

const (
	leastEpoch = 16 // calls
	climbStep  = 1.5
	restEpochs = 6
	// slowCalls is the part of the best speed below which calls may wait at the server.
	slowCalls = 0.7
)

// Begin notes a call that makes so many open calls. It returns the argument for End.
func (s *Slots) Begin(open int) (epoch int) {
	s.usual.patience--
	c := &s.climb
	if c.begun == 0 {
		c.size = max(leastEpoch, open)
	}
	if c.begun == c.size {
		return -1
	}
	c.begun++
	c.open += float64(open)
	return c.epoch
}

// End takes the generated tokens and the duration of a call. A call that failed has no tokens.
func (s *Slots) End(epoch int, tokens, seconds float64) {
	c := &s.climb
	if epoch != c.epoch {
		return
	}
	c.ended++
	if tokens > 0 && seconds > 0 {
		c.tokens += tokens
		c.seconds += seconds
		c.best = max(c.best, tokens/seconds)
	}
	if c.ended < c.size {
		return
	}
	if c.tokens > 0 {
		s.step(measured{s.limit, c.open / float64(c.size), c.tokens / c.seconds})
	}
	*c = climb{epoch: c.epoch + 1, best: 0.99 * c.best, previous: c.previous, rest: c.rest, lastWentDown: c.lastWentDown}
}

func (s *Slots) step(now measured) {
	c := &s.climb
	before := c.previous
	c.previous = measured{}
	mayGoUp := now.open >= float64(s.Limit()-1)
	mayGoDown := now.speed < slowCalls*c.best && s.Limit() > 1 && now.open > 2
	switch {
	case before.open != 0:
		// With a gain of 1, the tokens a second follow the open calls. With 0, they stay the same.
		gain := 1 + math.Log(now.speed/before.speed)/math.Log(now.open/before.open)
		if (gain > 0.4) == c.lastWentDown {
			s.Set(before.limit)
			c.rest = restEpochs
			return
		}
	case c.rest > 0:
		c.rest--
		return
	default:
		c.lastWentDown = mayGoDown && !(c.lastWentDown && mayGoUp)
	}
	switch {
	case c.lastWentDown && mayGoDown:
		s.Set(max(int(min(now.open, float64(s.Limit()))/climbStep), 1))
	case !c.lastWentDown && mayGoUp:
		s.Set(int(math.Ceil(float64(s.Limit()) * climbStep)))
	default:
		return
	}
	c.previous = now
}
