package waiting

import "time"

// cacheLife is the time after which providers drop an unused prompt from their cache.
const cacheLife = int64(5 * time.Minute)

// cacheUse is how much of an agent's recent prompts to a model was not cached. The sums fade.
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

// expectedInput returns the tokens of a call's input that are probably not cached.
func (c *call) expectedInput() float64 {
	u := &c.seat.cache
	if u.uncached >= u.sent || c.heard-u.at > cacheLife {
		return float64(c.input)
	}
	return float64(c.input) * u.uncached / u.sent
}
