package mlrefill

import (
	"math"
	"time"
)

// guess finds a quota that no header states.
//
// Stray rejections come at any load, whereas those of a quota begin when it is used up. So a sign
// is a run of calls with clearly more rejections than the calls before it. The first sign only
// holds the rate at what the provider has accepted. At each sign the quota is empty, so what the
// provider accepts between two signs measures it. The guess grows while calls succeed. Cuts that
// do not end the rejections are taken back, and the guess ends if no call has waited for guessLife.
type guess struct {
	base     float64 // a minute; 0 = no guess
	measured bool    // between two signs
	isEager  bool    // the guess limits a rate, and the quota refills continuously
	beganAt  int64   // the first sign
	neededAt int64   // when a call last had to wait

	sign                    Draw    // the last draw before the last sign, with the time of the sign
	amount, calls, rejected float64 // since the sign; the first two count what was accepted
	rate, weight            float64 // the last measurement, and the minutes for which it counts in the next
	strays                  share   // the rejections that were no sign
	// early counts the signs in a row that came below the rate of the sign before.
	early       int
	beforeEarly float64 // base before them

	lastMinute [60]float64 // accepted in each second
	second     int64       // the newest in lastMinute
}

const (
	// A sign has leastRejected calls, and e^signEvidence times the likelihood of stray rejections.
	leastRejected, signEvidence = 3, 11
	leastAccepted               = 5 // calls between two signs
	// Rejections below leastShare of the calls are no sign, even after a lucky start without any.
	leastShare = 0.1
	guessCut   = 0.93
	mostEarly  = 5
	// A first guess doubles with each firstDoubling minutes of use. A measured one grows slowly at
	// first, and has doubled after both doublingMinutes of use and doublingCalls.
	firstDoubling, doublingMinutes, doublingCalls = 0.5, 3, 400
	lastingMinutes, leastPatience                 = 4, 0.15
	// guessBurst is the part of a guessed quota that may be used at once.
	guessBurst = 0.05
	// After a sign, at most guessReserve of the quota stays unused, so that the provider saves it up.
	guessReserve = 0.2
	// guessLife outlasts the longest pause that a provider can ask for.
	guessLife = int64(3 * time.Minute)
)

func (g *guess) perMinute(now int64) float64 {
	if g.base == 0 || now-g.neededAt > guessLife {
		return 0
	}
	used := max(g.amount, 0) / g.base
	if !g.measured {
		return g.base * (1 + used/firstDoubling)
	}
	patience := g.patience()
	age := min(used/(patience*doublingMinutes), g.calls/(math.Sqrt(patience)*doublingCalls))
	return g.base * (1 + age*age*age)
}

// patience scales the time in which a measured guess doubles. A rate denies the calls that a queue
// would only delay, so it soon looks for the end of a quota that has not lasted long.
func (g *guess) patience() float64 {
	if !g.isEager {
		return 1
	}
	lasted := minutes(g.sign.at-g.beganAt) / lastingMinutes
	return clamp(lasted*lasted, leastPatience, 1)
}

// count adds to what the provider has accepted at the time of a draw.
func (g *guess) count(d Draw, amount, calls float64) {
	second := max(d.at, 0) / int64(time.Second)
	for s := max(g.second, second-60) + 1; s <= second; s++ {
		g.lastMinute[s%60] = 0
	}
	g.second = max(g.second, second)
	if g.second-second < 60 {
		g.lastMinute[second%60] += amount
	}
	if d.number > g.sign.number {
		g.amount += amount
		g.calls += calls
	}
}

func (g *guess) used() (sum float64) {
	for _, amount := range g.lastMinute {
		sum += amount
	}
	return sum
}

// share is a number of calls, of which some have failed.
type share struct{ calls, failed float64 }

// plus returns the sum. It has the weight of at most 1000 calls, so that it can still change.
func (s share) plus(other share) share {
	calls := s.calls + other.calls
	scale := 1000 / max(calls, 1000)
	return share{scale * calls, scale * (s.failed + other.failed)}
}

// atMost is a high estimate of the failing part. Few calls do not prove that failures are rare.
func (s share) atMost() float64 {
	return clamp((s.failed+math.Sqrt(s.failed)+2)/(s.calls+10), 0.01, 0.6)
}

// evidence is the log-likelihood ratio that these calls fail more often than the usual ones.
func (s share) evidence(usual share) float64 {
	expected := usual.atMost()
	seen := min(s.failed/s.calls, 0.999)
	if !(seen > expected) {
		return 0
	}
	return s.failed*math.Log(seen/expected) + (s.calls-s.failed)*math.Log((1-seen)/(1-expected))
}

// counts reports whether a rejection says anything new: the provider has accepted some calls since
// the last sign. The rejections of calls from the same moment may still be on their way.
func (g *guess) counts(d Draw, sinceSign []Draw) bool {
	const sameMoment = int64(100 * time.Millisecond)
	accepted := 0
	for _, other := range sinceSign {
		if other.amount > 0 && (other.at+sameMoment < d.at || g.sign.number == 0) {
			accepted++
		}
	}
	return accepted >= leastAccepted
}

// reject takes a rejection that counts, and reports whether it completes a sign.
func (g *guess) reject(now int64, draws []Draw) bool {
	g.rejected++
	isActive := g.perMinute(now) > 0
	run, strays := g.findSign(draws, isActive)
	if run == nil {
		return false
	}
	g.strays = strays
	used := g.used()
	if isActive {
		g.cut(now, used)
	} else {
		g.base = max(used, min(acceptedRate(now, run), 4*used))
		g.measured = false
		g.beganAt = now
	}
	g.sign = Draw{number: draws[len(draws)-1].number, at: now}
	g.neededAt = now
	g.amount = 0
	g.calls = 0
	g.rejected = 0
	return true
}

// findSign returns the last draws with the most evidence, if that suffices, and the calls before them.
func (g *guess) findSign(draws []Draw, isActive bool) (run []Draw, strays share) {
	most := float64(signEvidence)
	var last share
	for i := len(draws) - 1; i >= 0 && draws[i].number > g.sign.number; i-- {
		last.calls++
		if !draws[i].rejected {
			continue
		}
		last.failed++
		before := g.strays.plus(share{max(g.calls+g.rejected-last.calls, 0), max(g.rejected-last.failed, 0)})
		if isActive && g.measured { // The guess may have caused these rejections.
			before.failed = min(before.failed, before.calls*g.strays.atMost())
		}
		isFrequent := last.failed >= max(leastRejected, leastShare*last.calls)
		if evidence := last.evidence(before); evidence >= most && isFrequent {
			most = evidence
			run = draws[i:]
			strays = before
		}
	}
	return run, strays
}

func acceptedRate(now int64, run []Draw) float64 {
	var sum float64
	for _, d := range run {
		sum += d.amount
	}
	return sum / minutes(max(now-run[0].at, int64(time.Second)))
}

// measure updates the rate at a sign. used is the amount of the last minute.
func (g *guess) measure(now int64, used float64) {
	span := minutes(max(now-g.sign.at, 1))
	// If the signs of a rate follow each other within seconds, earlier measurements are out of date.
	hasFallen := g.isEager && span < 0.1
	if !g.measured || hasFallen {
		g.weight = 0
	}
	// Some providers accept nothing until their next minute begins, so a short span alone says little.
	g.rate = (g.amount + g.rate*g.weight) / (span + g.weight)
	g.weight = min(g.weight+span, 1)
	// A quota that refills continuously yields at least half of the last minute's amount. A lower
	// rate thus shows a quota for fixed minutes, which the last minute has about filled.
	if g.rate < used/2 && !hasFallen {
		g.rate = 0.8 * used
	}
	if span >= 1 {
		// The quota lies between the mean rate, which the guess has held down, and the last minute.
		least := max(g.rate, min(used, g.base))
		g.rate = max(least, (least+used)/2)
	}
}

// cut sets the guess below the measured rate.
func (g *guess) cut(now int64, used float64) {
	g.measure(now, used)
	limit := g.perMinute(now)
	g.early++
	if !g.measured || limit > g.base/guessCut {
		g.early = 0
	}
	g.measured = g.early < mostEarly
	if g.measured {
		g.base = min(guessCut*g.rate, limit)
		if g.early == 0 {
			g.beforeEarly = g.base
		}
		return
	}
	// Lower rates have not helped, so the guess grows quickly again.
	g.base = max(g.beforeEarly, used)
	g.strays = g.strays.plus(share{g.calls + g.rejected, g.rejected})
}

// lowerTo limits an eager guess to the rate that the service accepts now. The last minute may have had a higher quota, or a
// saved one.
func (g *guess) lowerTo(perMinute float64) {
	if g.isEager {
		g.base = min(g.base, perMinute)
	}
}
