package mlrefill

import "math"

// firstBytes is what Slots remembers of streams, or of whole answers.
type firstBytes struct {
	recent []FirstByte // since the last verdict
	usual  usualDelays
	stops  stops
	fewer  int // the slots that the last verdict has suggested, or 0
}

// stops describes the calls that were sent beyond the proven slots.
type stops struct {
	beyond meanCall
	at     meanCall // those that have counted the proven slots
	below  int      // how many have counted one less
	// missed calls have followed the last one that counted the proven slots. usualGap is its mean.
	missed, usualGap float64
}

// followEnds reports whether chance does not explain how closely the first bytes follow the ends of other calls.
func (k *stops) followEnds(last FirstByte) bool {
	seeSeveralEnds := k.at.open-k.at.served >= 2
	suffice := k.at.count > leastStops || (last.isChat() && k.at.count >= chatStops && seeSeveralEnds)
	return suffice && k.at.followsEnd > 0.8
}

// meanCall is the mean of count calls.
type meanCall struct{ count, open, served, delay, work, followsEnd float64 }

func (m *meanCall) merge(other meanCall) {
	if other.count == 0 {
		return
	}
	m.count += other.count
	gain := other.count / m.count
	m.open += gain * (other.open - m.open)
	m.served += gain * (other.served - m.served)
	m.delay += gain * (other.delay - m.delay)
	m.followsEnd += gain * (other.followsEnd - m.followsEnd)
	m.work += gain * (other.work - m.work)
}

func (m *meanCall) add(b FirstByte) {
	call := meanCall{count: 1, open: float64(b.Open), served: float64(b.Served), delay: b.Delay, work: b.Work}
	if b.FollowsEnd {
		call.followsEnd = 1
	}
	m.merge(call)
}

// busy estimates the slots in use, if the calls have worked for a part of their delay. The calls that
// ended during that part had slots, too.
func (m *meanCall) busy(own float64) float64 { return m.served + own*(m.open-m.served) }

func meanOf(calls []FirstByte) (mean meanCall) {
	for _, b := range calls {
		mean.add(b)
	}
	return mean
}

// usualDelays has the mean of the last calls for each level of load.
type usualDelays [32]struct {
	meanCall
	warm bool
}

const (
	usualCalls  = 16
	unknownPart = 2
)

// levelOf gives three levels to each doubling of the open calls.
func levelOf(open int) int {
	return min(int(3*math.Log2(float64(max(open, 1)))), len(usualDelays{})-1)
}

// add takes a cold call only while its level has no other calls.
func (u *usualDelays) add(b FirstByte) {
	level := &u[levelOf(b.Open)]
	if b.Cold && level.warm {
		return
	}
	if !b.Cold && !level.warm {
		level.meanCall = meanCall{}
		level.warm = true
	}
	level.count = min(level.count, usualCalls)
	level.add(b)
}

// replace makes the delay of some calls the usual one for their load and for all lower ones.
func (u *usualDelays) replace(m meanCall) {
	top := levelOf(int(m.open))
	m.open = 0
	for i := range top + 1 {
		u[i].meanCall = m
		u[i].warm = true
	}
}

// partOf returns the part of the calls' delay that they would also have with at most so many open
// calls. It errs on the high side, and is at most 1, or else unknownPart.
func (u *usualDelays) partOf(calls meanCall, open int) float64 {
	usual := u.upTo(open, true)
	mayIncludeLoading := usual.count < leastStops
	if mayIncludeLoading {
		usual.merge(u.upTo(open, false))
	}
	if usual.work == 0 || calls.delay == 0 {
		return unknownPart
	}
	work := calls.work / usual.work
	part := usual.delay * max(work, math.Sqrt(work)) / calls.delay
	if mayIncludeLoading && part > slotGrowth {
		return unknownPart
	}
	luck := 1 + 0.6/(usual.count*usual.count) // One or two calls may have been short by chance.
	return min(luck*part, 1)
}

// upTo returns the mean of the warm or the cold calls that ran under a load of at most open. It
// prefers the calls whose load was closest to open.
func (u *usualDelays) upTo(open int, warm bool) (usual meanCall) {
	for i := levelOf(open); i >= 0 && usual.count < usualCalls; i-- {
		if u[i].warm == warm && u[i].open <= float64(open) {
			usual.merge(u[i].meanCall)
		}
	}
	return usual
}

// seesEnds reports whether first bytes come so late that other calls end before them even with at
// most so many open calls. A count that is short by one then says nothing.
func (u *usualDelays) seesEnds(open int) bool {
	usual := u.upTo(max(open, 2), true)
	if usual.open <= 1 {
		usual.merge(u.upTo(max(open, 2), false))
	}
	return usual.count > 0 && usual.open-usual.served > (usual.open-1)/4
}
