package scenes

import (
	"math"
	"slices"
)

// reportLag is the time from the end of a request until its slot is free.
const reportLag = 0.001

// gate decides when the requests of a servicePlay start. Requests are indexes into the scene's list.
type gate interface {
	arrive(request int)
	end(request int)
}

// servicePlay is one run of a serviceScene.
type servicePlay struct {
	*serviceScene
	clock
	gate gate

	free []float64 // when each worker is free, in ascending order
	// sharing has the requests on shared processors. Its time is the work that each of them has received.
	sharing clock

	pending          int // requests that run
	admitted, timely int // of those that count
}

func newServicePlay(s *serviceScene) *servicePlay {
	return &servicePlay{serviceScene: s, free: make([]float64, s.workers)}
}

// run returns the part of the counted requests that got a timely answer from an overloaded service,
// or that a healthy service was given.
func (p *servicePlay) run(g gate) float64 {
	p.gate = g
	counted := 0
	for i := range p.requests {
		r := &p.requests[i]
		p.advance(r.at)
		if r.counts {
			counted++
		}
		if r.at < p.unseen {
			p.start(i)
		} else {
			g.arrive(i)
		}
	}
	for p.pending > 0 {
		p.advance(p.now + p.deadline)
	}
	if p.overloaded {
		return float64(p.timely) / float64(counted)
	}
	return float64(p.admitted) / float64(counted)
}

// advance runs the events of both clocks up to a time.
func (p *servicePlay) advance(until float64) {
	for {
		speed := min(1, float64(p.workers)/float64(max(len(p.sharing.events), 1)))
		event := p.nextEvent()
		done := p.now + (p.sharing.nextEvent()-p.sharing.now)/speed
		then := min(until, event, done)
		p.sharing.now += (then - p.now) * speed
		p.now = then
		switch then {
		case done:
			p.sharing.pop().run()
		case event:
			p.pop().run()
		default:
			return
		}
	}
}

func (c *clock) nextEvent() float64 {
	if len(c.events) == 0 {
		return math.Inf(1)
	}
	return c.events[0].at
}

// start gives a request to the service.
func (p *servicePlay) start(request int) {
	r := &p.requests[request]
	p.pending++
	if r.counts {
		p.admitted++
	}
	end := func() { p.end(request) }
	switch {
	case r.isDenied:
		p.after(reportLag, end)
	case r.isExport || p.server == unbounded:
		p.after(r.work+reportLag, end)
	case p.server == timeShared:
		p.sharing.after(r.work, func() { p.after(reportLag, end) })
	default:
		ends := max(p.free[0], p.now) + r.work
		at, _ := slices.BinarySearch(p.free[1:], ends)
		copy(p.free, p.free[1:at+1])
		p.free[at] = ends
		p.after(ends-p.now+reportLag, end)
	}
}

func (p *servicePlay) end(request int) {
	r := &p.requests[request]
	p.pending--
	if r.counts && (r.isExport || p.now-r.at <= p.deadline) {
		p.timely++
	}
	if r.at >= p.unseen {
		p.gate.end(request)
	}
}

// fixedSlots is the control. It always serves the quiet customers first, which no fair order can beat.
type fixedSlots struct {
	play  *servicePlay
	free  int
	lines [2][]int // of the quiet customers, and of the flooding one
}

func (f *fixedSlots) arrive(request int) {
	line := &f.lines[f.play.requests[request].customer/quietCustomers]
	*line = append(*line, request)
	f.fill()
}

func (f *fixedSlots) end(int) {
	f.free++
	f.fill()
}

func (f *fixedSlots) fill() {
	p := f.play
	for i := range f.lines {
		for f.free > 0 && len(f.lines[i]) > 0 {
			first := f.lines[i][0]
			f.lines[i] = f.lines[i][1:]
			if p.now-p.requests[first].at <= p.maxWait() {
				f.free--
				p.start(first)
			}
		}
	}
}

// withSlots plays the scene with so many fixed slots for each worker.
func (s *serviceScene) withSlots(perWorker float64) float64 {
	p := newServicePlay(s)
	return p.run(&fixedSlots{play: p, free: int(math.Ceil(perWorker * float64(s.workers)))})
}

// bar returns the result with which a play passes: 99 % of the requests of a healthy service, or 0.8 of
// the timely answers that the best fixed slots get from an overloaded one.
func (s *serviceScene) bar() float64 {
	if !s.overloaded {
		return 0.99
	}
	best := 0.0
	for _, perWorker := range []float64{1, 1.25, 1.5, 2, 3} {
		best = max(best, s.withSlots(perWorker))
	}
	return 0.8 * best
}
