package waiting

import "time"

// cacheLife is the time after which providers drop an unused prompt from their cache.
const cacheLife = int64(5 * time.Minute)

// cacheUse is how much of some recent prompts to a model was not cached. The sums fade.
type cacheUse struct {
	sent, uncached float64 // tokens
	at             int64
}

func (u *cacheUse) add(now, sent, uncached int64) {
	const kept = 0.7
	u.sent = kept*u.sent + float64(sent)
	u.uncached = kept*u.uncached + float64(uncached)
	u.at = now
}

func (u *cacheUse) isCold(now int64) bool { return u.sent == 0 || now-u.at > cacheLife }

// noteInput learns from a call that has ended. The first prompt of an agent can be cached, too, if
// agents share its beginning.
func (c *call) noteInput(now, uncached int64) {
	if c.inLane.cache.isCold(c.started) {
		c.lane.firstPrompts.add(now, c.input, uncached)
	}
	c.inLane.cache.add(now, c.input, uncached)
}

// expectedInput returns the tokens of a call's input that are probably not cached.
func (c *call) expectedInput() float64 {
	u := &c.inLane.cache
	if u.isCold(c.heard) {
		u = &c.lane.firstPrompts
	}
	if u.uncached >= u.sent || u.isCold(c.heard) {
		return float64(c.input)
	}
	return float64(c.input) * u.uncached / u.sent
}
