package standalone

import (
	"errors"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/caller/fallback"
)

// stopLife is how long the answer of a node about a stop applies to the open calls of an agent.
const stopLife = time.Second

// anyAgent, which is no valid name, stands for the question whether any agent is stopped. errAskForEach is the answer if one may be.
const anyAgent = ""

var errAskForEach = errors.New("an agent may be stopped")

// stops remembers whether agents are stopped, so that parallel calls share one question. The zero value is empty.
type stops struct {
	mu     sync.Mutex
	agents map[string]stop
}

type stop struct {
	asked time.Time
	err   error
}

// of returns the last answer about an agent. If that is outdated, it calls ask.
func (s *stops) of(agent string, ask func() error) error {
	s.mu.Lock()
	last := s.agents[agent]
	if time.Since(last.asked) < stopLife {
		s.mu.Unlock()
		return last.err
	}
	if s.agents == nil || len(s.agents) >= fallback.MaxAgents {
		s.agents = make(map[string]stop)
	}
	s.agents[agent] = stop{time.Now(), last.err}
	s.mu.Unlock()
	err := ask()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.agents[agent] = stop{time.Now(), err}
	return err
}
