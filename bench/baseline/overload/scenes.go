package main

import (
	"cmp"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"time"
)

const (
	// patience is the time after which a caller gives up.
	patience = 2 * time.Second
	// Each scene begins with calmLoad, as a part of the capacity, so that limiters can learn.
	warmUp   = 20 * time.Second
	calmLoad = 0.6

	usualWork  = 400 * time.Millisecond
	workSpread = 0.5 // the deviation of the logarithm
	exportWork = 20 * time.Second
	customers  = 10
	floodLoad  = 4 // of all floods together
)

// scene is a load on the service, with the goals of the queues under it.
type scene struct {
	name string
	work time.Duration // of a call, on average
	// The incident fills so much of each minute. Only the calls during it count.
	incident time.Duration
	load     float64 // of the ordinary customers, as a part of the capacity
	slowdown float64 // 0 = none
	floods   int
	exports  float64 // the part of the calls

	stated, learned target // for the queue with such slots
}

// target has one goal of a queue, or none.
type target struct {
	ratio float64 // to fixed slots
	part  float64 // of the calls
}

var scenes = []scene{
	{name: "Surge", work: usualWork, incident: 20 * time.Second, load: 2.2, stated: target{ratio: 0.9}, learned: target{ratio: 0.8}},
	{name: "Lasting overload", work: usualWork, incident: time.Minute, load: 2, stated: target{ratio: 0.9}, learned: target{ratio: 0.8}},
	{name: "Brown-out", work: usualWork, incident: 30 * time.Second, load: calmLoad, slowdown: 2.5, stated: target{ratio: 0.8}, learned: target{ratio: 0.55}},
	{name: "One flood", work: usualWork, incident: time.Minute, load: 0.3, floods: 1, stated: target{part: 0.85}, learned: target{part: 0.8}},
	{name: "Eight floods", work: usualWork, incident: time.Minute, load: 0.3, floods: 8, stated: target{part: 0.6}},
	{name: "Rare long calls", work: 80 * time.Millisecond, incident: time.Minute, load: 0.4, exports: 1.0 / 200, stated: target{part: 0.99}, learned: target{part: 0.99}},
}

// capacity is in calls a second.
func (s *scene) capacity() float64 { return connections / s.work.Seconds() }

func (s *scene) hasIncident(at time.Duration) bool {
	return at >= warmUp && (at-warmUp)%time.Minute < s.incident
}

type call struct {
	at       time.Duration
	customer string
	work     time.Duration
	instance int // modulo the number of instances
	counts   bool
}

// calls returns Poisson arrivals in their order. All candidates get the same ones.
func (s *scene) calls(seed uint64, length time.Duration) (all []call) {
	dice := rand.New(rand.NewPCG(seed, 0))
	gap := func(load float64) time.Duration {
		return time.Duration(dice.ExpFloat64() / (load * s.capacity()) * float64(time.Second))
	}
	draw := func(at time.Duration, kind string, among int) call {
		factor := math.Exp(workSpread*dice.NormFloat64() - workSpread*workSpread/2)
		if s.hasIncident(at) {
			factor *= cmp.Or(s.slowdown, 1)
		}
		return call{at: at, customer: fmt.Sprint(kind, dice.IntN(among)), work: time.Duration(factor * float64(s.work)), instance: dice.Int()}
	}
	for at := time.Duration(0); at < warmUp+length; {
		c := draw(at, "customer", customers)
		c.counts = s.hasIncident(at)
		if c.counts {
			at += gap(s.load)
		} else {
			at += gap(calmLoad)
		}
		if c.counts && dice.Float64() < s.exports {
			c.work = exportWork
		}
		all = append(all, c)
	}
	for at := warmUp; s.floods > 0 && at < warmUp+length; at += gap(floodLoad) {
		all = append(all, draw(at, "flood", s.floods))
	}
	slices.SortFunc(all, func(a, b call) int { return cmp.Compare(a.at, b.at) })
	return all
}
