package scenes

import (
	"math"
	"slices"
)

type noLimiter struct{ *play }

func (n noLimiter) ask(r *request) { n.forward(r) }
func (noLimiter) observe(*request) {}

// semaphore is a static limit inside the callers: a call's timeout begins after it.
type semaphore struct {
	free int
	line []func()
}

func (s *semaphore) acquire(run func()) {
	if s.free == 0 {
		s.line = append(s.line, run)
		return
	}
	s.free--
	run()
}

func (s *semaphore) release() {
	if len(s.line) == 0 {
		s.free++
		return
	}
	run := s.line[0]
	s.line = s.line[1:]
	run()
}

// staticRate is one bucket of calls for all batches.
type staticRate struct {
	noLimiter
	perSecond, level, at float64
}

func (s *staticRate) ask(r *request) {
	s.level = min(s.level+s.perSecond*(s.now-s.at), max(s.perSecond, 3))
	s.at = s.now
	switch {
	case r.agent.perSecond == 0:
		s.forward(r)
	case s.level >= 1:
		s.level--
		s.forward(r)
	default:
		s.deny(r, 0)
	}
}

// staticPlays returns three plays of the scene, with static limits around the true capacity.
func (s *scene) staticPlays() (plays []*play) {
	for step := range 3 {
		p := newPlay(s)
		part := 1.1 - 0.15*float64(step)
		for _, m := range s.models {
			hasChat := slices.ContainsFunc(s.agents, func(a *agent) bool {
				return a.isChat() && (a.model == m || a.search == m)
			})
			switch {
			case s.mechanism != upstreamPool:
				full := runner{model: m, busy: m.slots}
				p.limiter = &staticRate{noLimiter: noLimiter{p}, perSecond: part * m.width / m.seconds / full.stretch()}
			case m.quota != "":
				p.workers[m] = &semaphore{free: int(math.Ceil(part * m.width))}
			case m.slots > 0 && hasChat:
				p.workers[m] = &semaphore{free: max(m.slots-step, 1)}
			case m.slots > 0:
				p.workers[m] = &semaphore{free: m.slots + 1}
			}
		}
		plays = append(plays, p)
	}
	return plays
}

// bestStatic returns the result with the most throughput. Where a pool is meant to keep a chat fast,
// only the limits count under which the chat is nearly at its fastest.
func (s *scene) bestStatic(unlimited *result) *result {
	const nearly = 1.25
	results := []*result{unlimited}
	fastest := unlimited.chatWait()
	for _, p := range s.staticPlays() {
		results = append(results, p.run())
		fastest = min(fastest, p.chatWait())
	}
	var best *result
	for _, r := range results {
		isSlow := s.queuesForSlots() && r.chatWait() > nearly*fastest
		if !isSlow && (best == nil || r.work > best.work) {
			best = r
		}
	}
	return best
}

func (s *scene) queuesForSlots() bool { return s.mechanism == upstreamPool && s.models[0].slots > 0 }
