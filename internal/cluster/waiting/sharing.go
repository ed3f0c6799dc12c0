package waiting

import "cmp"

// Providers give some models one quota together, and no header says which. Sharing matters only
// while a quota is nearly spent. So a lane becomes the guest of another one while the headers of both
// state the same limits and little rest, and the guest's own calls do not explain that. The calls of
// both lanes then draw on the host's quotas, in one fair order. If the quotas are in fact separate,
// one of them fills up, which ends the sharing before any of it is lost.

const (
	// A quota is scarce if less than scarcePart of it remains.
	scarcePart = 1.0 / 3
	// A lane explains a scarce quota if it has used ownPart of it in the last minute.
	ownPart = 0.7
)

// reading is what the headers of one answer state.
type reading struct{ limits, remaining [units]float64 }

func (r *reading) isScarce(unit int) bool { return r.remaining[unit] < scarcePart*r.limits[unit] }

// matches reports whether two readings may be of one scarce quota.
func (r *reading) matches(other *reading) bool {
	for unit := range units {
		if r.isScarce(unit) && other.isScarce(unit) {
			return r.limits == other.limits
		}
	}
	return false
}

func (k *quotas) explainsScarcity(now int64) bool {
	for unit := range units {
		if k.last.isScarce(unit) && k.stated[unit].LastMinute(now) >= ownPart*k.last.limits[unit] {
			return true
		}
	}
	return false
}

// account returns the lane whose quotas count all calls that compete with the calls of l.
func (l *lane) account() *lane { return cmp.Or(l.host, l) }

func (l *lane) sharesQuota() bool { return l.host != nil || l.guests > 0 }

func (l *lane) leaveHost() {
	if l.host != nil {
		l.host.guests--
		l.host = nil
	}
}

// reviewSharing follows new headers of a lane.
func (q *Queue) reviewSharing(now int64, heard *lane) {
	for _, l := range q.lanes {
		if l.host != nil && !l.quotas.last.matches(&l.host.quotas.last) {
			l.leaveHost()
		}
	}
	if heard.sharesQuota() {
		return
	}
	for _, l := range q.lanes {
		mayHost := l != heard && l.host == nil && l.open > 0
		if mayHost && l.quotas.last.matches(&heard.quotas.last) && !heard.quotas.explainsScarcity(now) {
			heard.host = l
			l.guests++
			return
		}
	}
}
