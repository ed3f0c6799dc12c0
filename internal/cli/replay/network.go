package replay

import (
	"math/rand/v2"
	"slices"
	"sort"
)

// network carries the questions and answers of transfers in virtual time.
type network struct {
	chance    *rand.Rand
	roundTrip float64 // mean, ns
	events    []event // in the order of time
}

type event struct {
	at  int64
	run func(now int64)
}

// Delay draws the time of one message: half of the mean is fixed, and half is exponential.
func (w *network) Delay() int64 { return int64(w.roundTrip / 4 * (1 + w.chance.ExpFloat64())) }

// Schedule implements refillsim.Network.
func (w *network) Schedule(at int64, run func(now int64)) {
	i := sort.Search(len(w.events), func(i int) bool { return w.events[i].at > at })
	w.events = slices.Insert(w.events, i, event{at, run})
}

// deliver runs the events up to a time.
func (w *network) deliver(until int64) {
	for len(w.events) > 0 && w.events[0].at <= until {
		e := w.events[0]
		w.events = slices.Delete(w.events, 0, 1)
		e.run(e.at)
	}
}
