package mlrefill

import (
	"slices"
	"time"
)

// Quota follows what a provider allows in a minute, of tokens or of requests. It learns from the
// provider's headers, or else from its rejections. The zero value allows everything.
type Quota struct {
	stated    float64 // a minute; 0 = unknown
	level     float64
	at        int64   // of the level, ns
	margin    float64 // part of the quota that stays unused, because the provider counts differently
	learnedAt int     // the number of the newest draw that has changed the level

	draws []Draw // the last ones, in their order
	drawn int
	guess guess
}

// Draw is what one call has taken.
type Draw struct {
	number   int // counts from 1
	at       int64
	amount   float64
	rejected bool
}

const (
	leastMargin, mostMargin = 0.01, 0.3
	maxDraws                = 512
)

// PerMinute returns the quota, or 0 if it is unknown.
func (q *Quota) PerMinute(now int64) float64 {
	if q.Stated() {
		return q.stated
	}
	return q.guess.perMinute(now)
}

// Stated reports whether the quota is known, and no guess.
func (q *Quota) Stated() bool { return q.stated > 0 }

// State sets the quota; 0 removes it. The first one begins full.
func (q *Quota) State(perMinute float64) {
	if !q.Stated() {
		q.level = perMinute
	}
	q.stated = perMinute
	q.guess.base = 0
}

func (q *Quota) advance(now int64) (burst float64) {
	perMinute := q.PerMinute(now)
	burst = perMinute
	if !q.Stated() {
		burst *= guessBurst
	}
	q.level = min(q.level+perMinute*minutes(max(now-q.at, 0)), burst)
	q.at = max(q.at, now)
	return burst
}

func minutes(ns int64) float64 { return float64(ns) / float64(time.Minute) }

// Allows reports whether a call fits. A call that is larger than the quota fits when all is unused.
func (q *Quota) Allows(now int64, amount float64) bool {
	burst := q.advance(now)
	if burst == 0 || q.level >= min(amount+q.margin*burst, burst) {
		return true
	}
	q.guess.neededAt = now
	return false
}

// Take draws the expected amount of a call.
func (q *Quota) Take(now int64, amount float64) Draw {
	q.advance(now)
	q.level -= amount
	q.drawn++
	d := Draw{number: q.drawn, at: q.at, amount: amount}
	if len(q.draws) == maxDraws {
		q.draws = slices.Delete(q.draws, 0, maxDraws/4)
	}
	q.draws = append(q.draws, d)
	q.guess.count(d, amount, 1)
	return d
}

// since returns the remembered draws from a number on.
func (q *Quota) since(number int) []Draw {
	return q.draws[max(len(q.draws)-(q.drawn-number+1), 0):]
}

// find returns the record of a draw, or a copy if the draw is forgotten.
func (q *Quota) find(d Draw) *Draw {
	if later := q.since(d.number); len(later) > 0 && later[0].number == d.number {
		return &later[0]
	}
	return new(d)
}

// Settle corrects a draw by what its call has used.
func (q *Quota) Settle(now int64, d Draw, used float64) {
	q.advance(now)
	if d.number > q.learnedAt { // else the provider has told the level since
		q.level += d.amount - used
	}
	q.find(d).amount = used
	calls := 0.0
	if used == 0 {
		calls = -1
	}
	q.guess.count(d, used-d.amount, calls)
}

// Hear takes the headers of the answer to a call: the quota, and what that call has left of it.
func (q *Quota) Hear(now int64, d Draw, perMinute, remaining float64) {
	if d.number < q.learnedAt && q.Stated() {
		return
	}
	q.State(perMinute)
	q.learnedAt = d.number
	q.margin = max(q.margin*0.999, leastMargin)
	q.level = remaining
	q.at = d.at
	for _, later := range q.since(d.number + 1) {
		q.advance(later.at)
		q.level -= later.amount
	}
	q.advance(now)
}

// Reject notes that the provider has refused a call for its quota. Call it after Settle.
func (q *Quota) Reject(now int64, d Draw) {
	if q.Stated() {
		q.margin = min(1.5*q.margin, mostMargin)
		return
	}
	if !q.guess.counts(d, q.since(q.guess.sign.number+1)) {
		return
	}
	q.find(d).rejected = true
	if q.guess.reject(now, q.draws) {
		q.level = -min(3*d.amount, guessReserve*q.guess.base) // A reserve at the provider absorbs large calls.
		q.learnedAt = q.drawn
	}
}

// LastMinute returns what the calls of the last minute have drawn.
func (q *Quota) LastMinute(now int64) float64 {
	q.guess.count(Draw{at: now}, 0, 0)
	return q.guess.used()
}
