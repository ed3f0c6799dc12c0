package scenes

import (
	"net/http"
	"slices"
)

// server behaves as Ollama does. Each model has its slots, and a queue in the order of arrival. A
// full queue answers 503. A model that does not fit into the memory waits until the loaded one is
// idle. With continuous batching, as in vLLM, each further call slows the other calls.
type server struct {
	*play
	runners   map[*model]*runner
	loaded    *runner   // if models evict each other
	pending   []*runner // wait for the memory
	preparing float64   // calls
}

// maxQueue is the default of OLLAMA_MAX_QUEUE.
const maxQueue = 512

type runner struct {
	*model
	wanted, ready bool
	line          []*request
	busy          int

	work      clock // runs slower than the real time while calls share the processor
	updatedAt float64
	alarm     int
}

func newServer(p *play) *server {
	s := &server{play: p, runners: make(map[*model]*runner)}
	for _, m := range p.models {
		s.runners[m] = &runner{model: m}
	}
	return s
}

func (s *server) receive(r *request) {
	if !s.isBusy {
		s.enqueue(r)
		return
	}
	s.preparing++
	s.after(r.luck*min(s.preparing, 30)*min(r.model.seconds, 1)/50, func() {
		s.preparing--
		if !r.ended {
			s.enqueue(r)
		}
	})
}

func (s *server) enqueue(r *request) {
	m := s.runners[r.model]
	if len(m.line) >= maxQueue {
		s.finish(r, http.StatusServiceUnavailable)
		return
	}
	m.line = append(m.line, r)
	if m.busy+len(m.line) > m.slots {
		s.overloaded[r.model] = true
	}
	if !m.wanted {
		m.wanted = true
		s.pending = append(s.pending, m)
	}
	s.advance(m)
	s.schedule(m)
}

func (s *server) cancel(r *request) {
	m := s.runners[r.model]
	s.advance(m)
	m.line = slices.DeleteFunc(m.line, func(other *request) bool { return other == r })
	m.release(r)
	s.schedule(m)
}

func (m *runner) release(r *request) {
	if r.hasSlot {
		r.hasSlot = false
		m.busy--
	}
}

func (m *runner) stretch() float64 {
	return 1 + m.slowdown*float64(max(m.busy-1, 0))/float64(max(m.slots-1, 1))
}

func (s *server) advance(m *runner) {
	m.work.now += (s.now - m.updatedAt) / m.stretch()
	m.updatedAt = s.now
	m.work.runUntil(m.work.now + 1e-9)
}

// schedule fills the free slots, and sets an alarm for the model's next event.
func (s *server) schedule(m *runner) {
	for m.ready && m.busy < m.slots && len(m.line) > 0 {
		r := m.line[0]
		m.line = m.line[1:]
		m.busy++
		r.hasSlot = true
		if r.stream {
			m.work.after(r.silence, func() { s.firstToken(r) })
		}
		m.work.after(r.seconds, func() {
			m.release(r)
			if s.isBusy && r.luck < 0.03 {
				s.after(0.1, func() { s.finish(r, http.StatusOK) })
			} else {
				s.finish(r, http.StatusOK)
			}
		})
	}
	s.loadNext()
	m.alarm++
	if alarm := m.alarm; len(m.work.events) > 0 {
		s.after((m.work.events[0].at-m.work.now)*m.stretch(), func() {
			if alarm == m.alarm {
				s.advance(m)
				s.schedule(m)
			}
		})
	}
}

func (s *server) loadNext() {
	if len(s.pending) == 0 {
		return
	}
	m := s.pending[0]
	if old := s.loaded; s.evicts && old != nil {
		s.overloaded[m.model] = true
		if !old.ready || old.busy > 0 {
			return
		}
		old.ready = false
		old.wanted = false
	}
	s.pending = s.pending[1:]
	s.loaded = m
	s.after(m.loading, func() {
		m.ready = true
		s.advance(m)
		s.schedule(m)
	})
}
