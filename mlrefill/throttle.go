package mlrefill

import (
	"cmp"
	"math"
)

// throttle admits at most twice what a service has answered in the last seconds.
//
// An overloaded service answers as many calls under that limit as before. If more than half of the
// calls fail under any load, the answers fall with each cut instead, and the limit would sink to its
// floor. The throttle then takes the failing part for usual, and reacts only to further errors.
type throttle struct {
	limit float64 // tokens a second; 0 = none
	usual float64 // the part of the calls that succeeds under any load; 0 = all

	recent   outcomes // fades
	round    outcomes // under the limit
	answered float64  // a second, in the first round under the limit
}

// outcomes counts calls.
type outcomes struct{ seconds, admitted, answered, failed float64 }

func (o *outcomes) add(t Traffic, kept float64) {
	o.seconds = kept*o.seconds + t.Seconds
	o.admitted = kept*o.admitted + t.Admitted/t.Each
	o.answered = kept*o.answered + t.Calls - t.Errors
	o.failed = kept*o.failed + t.Errors
}

// succeeding is the part of the calls that succeeds now. Refusals come long before the answers of
// long calls, and timeouts long after a recovery. So both errors and missing answers must show a failure.
func (o *outcomes) succeeding() float64 {
	calls := max(o.admitted, o.answered+o.failed) + assumedSuccesses
	return clamp(o.answered/(o.admitted+1), 1-o.failed/calls, 1)
}

const (
	callsPerSuccess = 2
	// The throttle remembers throttleMemory seconds, or the time of memoryCalls at the full rate.
	throttleMemory, memoryCalls = 2, 50
	// assumedSuccesses keep a few errors from causing a limit, and let some calls through in an outage.
	assumedSuccesses = 4
	// A limit is useless if a round of verdictCalls has less than keptAnswers of the first one's answers.
	verdictCalls, keptAnswers = 20, 0.7
	// A service is down if less than downBelow of its calls succeed, and healthy above healthyAbove.
	downBelow, healthyAbove = 0.1, 0.8
)

// observe reports whether a limit has begun, or was undone. most is the rate without a limit.
func (h *throttle) observe(t Traffic, most float64) (begun, undone bool) {
	memory := max(throttleMemory, memoryCalls*t.Each/most)
	h.recent.add(t, math.Exp(-t.Seconds/memory))
	succeeding := h.recent.succeeding()
	if succeeding > healthyAbove {
		h.usual = 0
	}
	factor := callsPerSuccess * succeeding / cmp.Or(h.usual, 1)
	wasFree := h.limit == 0
	switch {
	case t.Errors == 0 && t.Calls > 0: // The remembered errors are over.
		h.limit *= callsPerSuccess * max(factor, 1)
	case factor < 1 && t.Errors > 0:
		h.limit = max(factor*t.Each*h.recent.admitted/h.recent.seconds, minPart*most)
	case factor > 1:
		h.limit *= math.Pow(factor, throttleMemory/memory)
	}
	undone = h.limit > 0 && h.isUseless(t)
	if undone || h.limit >= most {
		*h = throttle{usual: h.usual, recent: h.recent}
	}
	return wasFree && h.limit > 0, undone
}

// isUseless reports whether the limit has lowered the answers, and not the failing part.
func (h *throttle) isUseless(t Traffic) bool {
	h.round.add(t, 1)
	r := h.round
	calls := r.answered + r.failed
	if calls < verdictCalls {
		return false
	}
	h.round = outcomes{}
	succeeding := r.answered / calls
	if succeeding < downBelow {
		return false
	}
	h.answered = cmp.Or(h.answered, r.answered/r.seconds)
	if callsPerSuccess*succeeding > 1 || r.answered/r.seconds >= keptAnswers*h.answered {
		return false
	}
	h.usual = succeeding
	return true
}
