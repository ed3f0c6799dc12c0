package telemetry

import (
	"fmt"
	"testing"
	"time"
)

// crowd is some agents that call in the same way.
type crowd struct {
	prefix          string
	size            int
	allowed, denied int // calls of each agent in a round in which it calls
	every           int // rounds between the calls of an agent; 0 = each round
	isFresh         bool
}

// scene plays traffic, and remembers the largest lockout.
type scene struct {
	lockout Lockout
	round   int
	most    int
}

func (s *scene) play(span time.Duration, crowds ...crowd) (lockedOut int) {
	for range span / LockoutRound {
		s.round++
		for _, c := range crowds {
			for i := range c.size {
				if c.every > 0 && (i+s.round)%c.every != 0 {
					continue
				}
				name := fmt.Sprint(c.prefix, i)
				if c.isFresh {
					name += fmt.Sprint("/", s.round)
				}
				for call := range c.allowed + c.denied {
					s.lockout.Count("default", name, call < c.allowed)
				}
			}
		}
		s.lockout.EndRound()
		s.most = max(s.most, s.lockout.State().LockedOut)
	}
	return s.lockout.State().LockedOut
}

func customers(allowed, denied int) crowd {
	return crowd{prefix: "customer", size: 100, allowed: allowed, denied: denied}
}

func TestAMistakeLocksOutUntilTheAgentsAreServedAgain(t *testing.T) {
	t.Parallel()
	slow := func(c crowd) crowd { c.every = 20; return c }
	flood := crowd{prefix: "ip", size: 20000, allowed: 1, denied: 1, isFresh: true}
	for name, c := range map[string]struct{ before, after []crowd }{
		"all calls are denied":     {[]crowd{customers(3, 0)}, []crowd{customers(0, 3)}},
		"most calls are denied":    {[]crowd{customers(7, 0)}, []crowd{customers(1, 6)}},
		"calls each five minutes":  {[]crowd{slow(customers(1, 0))}, []crowd{slow(customers(0, 1))}},
		"a flood runs at the time": {[]crowd{customers(3, 0)}, []crowd{flood, customers(0, 3)}},
	} {
		s := new(scene)
		s.play(20*time.Minute, c.before...)
		if got := s.play(2*time.Minute, c.after...); got < 5 {
			t.Errorf("%s: %d agents are locked out after two minutes", name, got)
		}
		if got := s.play(3 * time.Hour); got < 5 {
			t.Errorf("%s: %d agents are locked out after all have given up", name, got)
		}
		if got := s.play(5*time.Minute, c.before...); got != 0 {
			t.Errorf("%s: %d agents are locked out after the repair", name, got)
		}
	}
}

func TestOrdinaryDenialsAreNoLockout(t *testing.T) {
	t.Parallel()
	for name, play := range map[string]func(*scene){
		"a flood": func(s *scene) {
			s.play(5*time.Minute, customers(1, 0), crowd{prefix: "ip", size: 20000, allowed: 1, denied: 2, isFresh: true})
		},
		"a flood that starts below its limit, at night": func(s *scene) {
			s.play(10 * time.Minute)
			s.play(2*LockoutRound, crowd{prefix: "ip", size: 1000, allowed: 2})
			s.play(10*time.Minute, crowd{prefix: "ip", size: 1000, allowed: 1, denied: 5})
		},
		"a large customer at the end of its quota": func(s *scene) {
			s.play(time.Minute, crowd{prefix: "large", size: 1, allowed: 10000})
			s.play(time.Hour, crowd{prefix: "large", size: 1, denied: 10000})
		},
		"a minority": func(s *scene) {
			s.play(time.Minute, customers(1, 0), crowd{prefix: "free", size: 40, allowed: 1})
			s.play(time.Hour, customers(1, 0), crowd{prefix: "free", size: 40, denied: 1})
		},
		"quotas that end one after the other, in a quiet night": func(s *scene) {
			var exhausted []crowd
			for i := range 20 {
				next := crowd{prefix: fmt.Sprint("bot", i, "/"), size: 1, allowed: 1}
				s.play(10*time.Minute, append(exhausted, next)...)
				next.allowed, next.denied = 0, 1
				exhausted = append(exhausted, next)
			}
		},
	} {
		s := new(scene)
		s.play(5*time.Minute, customers(1, 0))
		play(s)
		if s.most >= 5 {
			t.Errorf("%s: %d agents count as locked out", name, s.most)
		}
	}
}
