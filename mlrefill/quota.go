package mlrefill

import (
	"math"
	"time"
)

// Quota follows what a provider allows in a minute, of tokens or of requests. It learns from the
// provider's headers, or else from its rejections. The zero value allows everything.
type Quota struct {
	perMinute float64 // 0 = unknown
	level     float64
	at        int64   // of the level, ns
	drawn     float64 // by all calls so far
	margin    float64 // part of the quota that stays unused, because the provider counts differently

	guessedAt int64 // when perMinute was derived from a rejection; 0 = it was stated
	learnedAt int64 // the start of the newest call that has changed the level
	accepted  [60]float64
	second    int64 // the newest in accepted
}

// Draw is what one call has taken.
type Draw struct {
	at            int64
	amount, after float64
}

const (
	leastMargin, mostMargin = 0.01, 0.3
	// A guess falls by guessCut with each rejection. It then grows, slowly at first, and has doubled
	// after guessDoubles. So a rejection that had another cause does not slow a pool for long.
	guessCut     = 0.9
	guessDoubles = 150 * time.Second
	guessLife    = 10 * time.Minute
	// guessBurst is the part of a guessed quota that may be used at once.
	guessBurst = 0.05
)

// PerMinute returns the quota, or 0 if it is unknown.
func (q *Quota) PerMinute(now int64) float64 {
	if q.guessedAt == 0 {
		return q.perMinute
	}
	age := time.Duration(now - q.guessedAt)
	if age > guessLife {
		return 0
	}
	return q.perMinute * (1 + math.Pow(age.Seconds()/guessDoubles.Seconds(), 3))
}

// Stated reports whether the quota is known, and no guess.
func (q *Quota) Stated() bool { return q.perMinute > 0 && q.guessedAt == 0 }

// State sets the quota; 0 removes it. The first one begins full.
func (q *Quota) State(perMinute float64) {
	if !q.Stated() {
		q.level = perMinute
	}
	q.perMinute = perMinute
	q.guessedAt = 0
}

func (q *Quota) advance(now int64) (burst float64) {
	perMinute := q.PerMinute(now)
	burst = perMinute
	if q.guessedAt != 0 {
		burst *= guessBurst
	}
	q.level = min(q.level+perMinute*time.Duration(max(now-q.at, 0)).Minutes(), burst)
	q.at = max(q.at, now)
	second := q.at / int64(time.Second)
	for s := max(q.second, second-60) + 1; s <= second; s++ {
		q.accepted[s%60] = 0
	}
	q.second = second
	return burst
}

// Allows reports whether a call fits. A call that is larger than the quota fits when all is unused.
func (q *Quota) Allows(now int64, amount float64) bool {
	burst := q.advance(now)
	return burst == 0 || q.level >= min(amount+q.margin*burst, burst)
}

// Take draws the expected amount of a call.
func (q *Quota) Take(now int64, amount float64) Draw {
	q.advance(now)
	q.level -= amount
	q.drawn += amount
	q.accepted[q.second%60] += amount
	return Draw{at: q.at, amount: amount, after: q.drawn}
}

// Settle corrects a draw by what its call has used.
func (q *Quota) Settle(now int64, d Draw, used float64) {
	q.advance(now)
	if d.at > q.learnedAt { // else the provider has told the level since
		q.level += d.amount - used
	}
	if second := d.at / int64(time.Second); q.second-second < 60 {
		q.accepted[second%60] += used - d.amount
	}
}

// Hear takes the headers of the answer to a call: the quota, and what that call has left of it.
func (q *Quota) Hear(now int64, d Draw, perMinute, remaining float64) {
	if d.at < q.learnedAt && q.Stated() {
		return
	}
	q.State(perMinute)
	q.advance(now)
	q.learnedAt = d.at
	q.margin = max(q.margin*0.999, leastMargin)
	q.level = min(remaining+perMinute*time.Duration(now-d.at).Minutes()-(q.drawn-d.after), perMinute)
}

// Reject notes that the provider has refused a call for its quota. Call it after Settle.
func (q *Quota) Reject(now int64, d Draw) {
	if q.Stated() {
		q.margin = min(1.5*q.margin, mostMargin)
		return
	}
	var lastMinute float64
	for _, amount := range q.accepted {
		lastMinute += amount
	}
	if d.at <= q.guessedAt || lastMinute < 3*d.amount {
		return // the call was sent before the last guess, or too few calls have passed for one
	}
	if before := q.PerMinute(now); before > 0 {
		lastMinute = min(max(lastMinute, before/2), before*guessCut)
	}
	q.perMinute = lastMinute
	q.level = 0
	q.guessedAt = now
	q.learnedAt = now
}
