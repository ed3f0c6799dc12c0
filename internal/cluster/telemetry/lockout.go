package telemetry

import (
	"cmp"
	"sync"
	"sync/atomic"
	"time"

	"github.com/zeebo/xxh3"
)

// A wrong limit refuses most customers at once, and somebody must be woken. The share of denied
// calls cannot tell that from a flood, or from one busy customer at the end of its quota. Lockout
// therefore counts agents, and only those that this node has really served:
//
//   - An agent is a regular once it has called in three rounds without any denial. The addresses of
//     a flood are denied within their first rounds, or never return, so they are no regulars.
//   - A regular is refused if most of its calls in its latest round were denied.
//   - A lockout begins when more regulars have become refused in the last two minutes than were
//     served in that time. Customers who reached their quotas at different times of the day are no
//     lockout, even if they are the only callers at night.
//   - The lockout has the regulars that began it. It ends when half of them are served again, and
//     not when they give up.
//
// Suppose that 100 regulars call once a minute, and a wrong policy denies all of them from 14:00.
// At 14:01:20, all 100 have become refused, and none was last served, so the lockout has 100 agents.
// The alert compares that number with its minimum.

const (
	// LockoutRound is the time between two calls of Lockout.EndRound.
	LockoutRound = 15 * time.Second

	regularAfter = 3 // rounds without a denial
	recentRounds = uint32(2 * time.Minute / LockoutRound)
	// An agent is forgotten after this many rounds without a call.
	newcomerMemory  = uint32(10 * time.Minute / LockoutRound)
	regularMemory   = uint32(30 * time.Minute / LockoutRound)
	lockedOutMemory = uint32(24 * time.Hour / LockoutRound)

	// The table follows up to 16,384 agents. Beyond that, it has a sample of them.
	lockoutSets = 4096
	lockoutWays = 4

	// LockoutGroups is the number of groups into which a hash divides the agents. An agent is in the
	// same group on every node, so that a query can count the agents of a cluster without duplicates.
	LockoutGroups = 256
)

// Lockout notices when a node begins to refuse most of the agents that it has served.
type Lockout struct {
	// Calls only touch this table, and take no lock.
	calls [lockoutSets][lockoutWays]agentCalls

	mu      sync.Mutex
	history [lockoutSets][lockoutWays]agentHistory
	round   uint32
	began   int // the agents with which the present lockout began
	state   LockoutState
}

// agentCalls has the calls of an agent in the running round.
type agentCalls struct {
	tag             atomic.Uint32 // from the hash of the agent; 0 = free
	allowed, denied atomic.Uint32
}

type agentHistory struct {
	lastCall, refusedSince uint32 // rounds; refusedSince is 0 while the agent is served
	cleanRounds            uint8
	isLockedOut            bool
}

// LockoutState is the result of a round.
type LockoutState struct {
	Served    int // regulars that were served in the last two minutes
	LockedOut int
	ByGroup   [LockoutGroups]uint16 // the agents that are locked out
}

// Count notes one decision.
func (l *Lockout) Count(tenant, agent string, isAllowed bool) {
	hash := xxh3.HashStringSeed(agent, xxh3.HashString(tenant))
	set, tag := &l.calls[hash%lockoutSets], uint32(hash>>32)|1
	for way := range set {
		if a := &set[way]; a.tag.Load() == tag {
			a.count(isAllowed)
			return
		}
	}
	if !isAllowed {
		return // An agent that was never served takes no place.
	}
	for way := range set {
		if a := &set[way]; a.tag.Load() == 0 && a.tag.CompareAndSwap(0, tag) {
			a.count(isAllowed)
			return
		}
	}
}

func (a *agentCalls) count(isAllowed bool) {
	if isAllowed {
		a.allowed.Add(1)
	} else {
		a.denied.Add(1)
	}
}

// EndRound evaluates the calls since the last round.
func (l *Lockout) EndRound() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.round++
	var served, newlyRefused, lockedOut int
	l.eachAgent(func(_ int, calls *agentCalls, h *agentHistory) {
		l.follow(calls, h)
		if h.isLockedOut {
			lockedOut++
		}
		switch {
		case l.isNewlyRefused(h):
			newlyRefused++
		case h.isRegular() && h.refusedSince == 0 && l.round-h.lastCall < recentRounds:
			served++
		}
	})
	hasEnded := 2*lockedOut <= l.began
	if hasEnded {
		l.began = 0
	}
	begins := newlyRefused > served && (hasEnded || newlyRefused > lockedOut)
	if begins {
		l.began = newlyRefused
	}
	l.state = LockoutState{Served: served}
	l.eachAgent(func(set int, _ *agentCalls, h *agentHistory) {
		h.isLockedOut = begins && l.isNewlyRefused(h) || !begins && !hasEnded && h.isLockedOut
		if h.isLockedOut {
			l.state.LockedOut++
			l.state.ByGroup[set%LockoutGroups]++
		}
	})
}

func (l *Lockout) eachAgent(visit func(set int, calls *agentCalls, h *agentHistory)) {
	for set := range l.calls {
		for way := range l.calls[set] {
			if calls := &l.calls[set][way]; calls.tag.Load() != 0 {
				visit(set, calls, &l.history[set][way])
			}
		}
	}
}

// follow adds the calls of the round to the history of an agent, or forgets an agent that is idle.
func (l *Lockout) follow(calls *agentCalls, h *agentHistory) {
	allowed, denied := calls.allowed.Swap(0), calls.denied.Swap(0)
	switch {
	case denied > allowed:
		h.refusedSince = cmp.Or(h.refusedSince, l.round)
	case allowed > 0:
		h.refusedSince, h.isLockedOut = 0, false
	}
	isClean := allowed > 0 && denied == 0
	if isClean && !h.isRegular() {
		h.cleanRounds++
	}
	if isClean || h.isRegular() && denied > 0 { // Denials keep only a regular in the table, and not a flood.
		h.lastCall = l.round
	}
	if l.round-h.lastCall > h.memory() {
		*h = agentHistory{}
		calls.tag.Store(0)
	}
}

func (l *Lockout) isNewlyRefused(h *agentHistory) bool {
	return h.isRegular() && h.refusedSince != 0 && l.round-h.refusedSince < recentRounds
}

func (h *agentHistory) isRegular() bool { return h.cleanRounds >= regularAfter }

func (h *agentHistory) memory() uint32 {
	switch {
	case h.isLockedOut:
		return lockedOutMemory
	case h.isRegular():
		return regularMemory
	}
	return newcomerMemory
}

// State returns the result of the last round.
func (l *Lockout) State() LockoutState {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.state
}
