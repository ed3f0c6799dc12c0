package edge

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"
)

const (
	// greetInterval is the time between two messages to a full node that is not the home, and searchInterval the same while the edge
	// node needs another home.
	greetInterval  = 2 * time.Second
	searchInterval = 200 * time.Millisecond
	// homeAttempts is how often an edge node sends a report to one home before it tries another. Only the same home recognises it.
	homeAttempts = 2
	// settleTime is the least time for which an edge node keeps a home that is as good as the others.
	settleTime = 30 * time.Second
	// memberLife is the time after which an edge node forgets a full node that no other lists and that does not answer.
	memberLife = time.Minute
	// nearEnough is the difference of round trips up to which two full nodes count as equally near.
	nearEnough = 5 * time.Millisecond
	// distanceLife is how long the shortest round trip to a full node counts.
	distanceLife = time.Minute
)

// member is what an edge node knows of a full node. Times are mono ns, 0 = never.
type member struct {
	Address
	weight            uint64 // edge nodes prefer different homes
	number, confirmed uint64
	busy              bool // a call is in progress
	listed, tried     int64
	answered          int64 // when the last successful call began
	condition         Condition
	failures          int   // since then
	failedAt          int64 // of the first of them
	err               error // of the last

	// The shortest round trips of the present period and of the one before. A new connection, a
	// large report or a lost packet only add time.
	trips      [2]time.Duration
	periodEnds int64
}

func (m *member) noteRoundTrip(now int64, took time.Duration) {
	if m.periodEnds == 0 {
		m.trips[0] = took
	}
	if now >= m.periodEnds {
		m.trips = [2]time.Duration{took, m.trips[0]}
		m.periodEnds = now + distanceLife.Nanoseconds()
	}
	m.trips[0] = min(m.trips[0], took)
}

func (m *member) roundTrip() time.Duration { return min(m.trips[0], m.trips[1]) }

// members are the full nodes, of which one is the home.
type members struct {
	seed    uint64
	list    []*member
	home    *member // nil until one has answered
	movedAt int64
}

func (ms *members) learn(now int64, addresses []Address) {
	for _, a := range addresses {
		i := slices.IndexFunc(ms.list, func(m *member) bool { return m.Node == a.Node })
		if i < 0 {
			i, ms.list = len(ms.list), append(ms.list, &member{weight: mix(ms.seed ^ uint64(a.Node))})
		}
		ms.list[i].Address, ms.list[i].listed = a, now
	}
}

// forget removes the full nodes that have ended. An edge node without a working home keeps them all.
func (ms *members) forget(now int64) {
	if ms.working() {
		ms.list = slices.DeleteFunc(ms.list, func(m *member) bool {
			return m != ms.home && !m.busy && now-max(m.listed, m.answered) > memberLife.Nanoseconds()
		})
	}
}

// mix is the finaliser of SplitMix64.
func mix(x uint64) uint64 {
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (ms *members) working() bool { return ms.home != nil && ms.home.failures == 0 }

// choose selects the home, and reports whether it is another one. A report only moves to a node that has answered since the home
// began to fail: otherwise an edge node that receives no answers would leave it at every full node.
func (ms *members) choose(now int64) (moved bool) {
	home := ms.home
	if home != nil && (home.busy || home.failures > 0 && home.failures < homeAttempts) {
		return false
	}
	best := ms.best()
	if best == nil || best == home {
		return false
	}
	if ms.working() && best.condition == home.condition {
		isFar := home.roundTrip() > 2*(best.roundTrip()+nearEnough)
		if !isFar && now-ms.movedAt < settleTime.Nanoseconds() {
			return false
		}
	}
	ms.home, ms.movedAt = best, now
	return true
}

// best returns one of the nearest full nodes in the best condition, or nil if none answers.
func (ms *members) best() *member {
	usable := slices.DeleteFunc(slices.Clone(ms.list), func(m *member) bool {
		isUnproven := ms.home != nil && ms.home.failures > 0 && m.answered < ms.home.failedAt
		return m.answered == 0 || m.failures > 0 || isUnproven
	})
	if len(usable) == 0 {
		return nil
	}
	nearest := slices.MinFunc(usable, func(a, b *member) int {
		return cmp.Or(cmp.Compare(a.condition, b.condition), cmp.Compare(a.roundTrip(), b.roundTrip()))
	})
	equals := slices.DeleteFunc(usable, func(m *member) bool {
		return m.condition != nearest.condition || m.roundTrip() > nearest.roundTrip()+nearEnough
	})
	return slices.MaxFunc(equals, func(a, b *member) int { return cmp.Compare(a.weight, b.weight) })
}

// greetingDue reports whether it is time for a message to a node that is not the home.
func (ms *members) greetingDue(now int64, m *member) bool {
	interval := greetInterval
	if !ms.working() || ms.home.condition&Leaving != 0 {
		interval = searchInterval
	}
	return m != ms.home && !m.busy && (m.tried == 0 || now-m.tried >= interval.Nanoseconds())
}

var errNoMembers = errors.New("no full node is known")

// problem returns why no home works, or nil.
func (ms *members) problem() error {
	if ms.working() {
		return nil
	}
	var errs []error
	for _, m := range ms.list {
		if m.failures > 0 && len(errs) < 3 {
			errs = append(errs, fmt.Errorf("%s: %w", m.Name, m.err))
		}
	}
	return cmp.Or(errors.Join(errs...), errNoMembers)
}
