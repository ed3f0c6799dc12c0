package refill

import "sync"

// agentSet holds the recently active agents of one pool, or those without a pool. Only these agents
// are planned, which means that their refill is computed again.
//
// An agent is in the list at most once: Agent.listed is set while it is there, and changes only
// under mu. An agent that was removed returns with its next request.
type agentSet struct {
	mu     sync.Mutex
	list   []*Agent
	buffer []*Agent // empty, reused for the next list
}

// idleAfter is the time after its last request for which an agent is planned.
const idleAfter = 60 * second

const second = int64(1e9)

func (s *agentSet) add(a *Agent) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !a.listed.Swap(true) {
		s.list = append(s.list, a)
	}
}

// retain removes the agents for which keep returns false, and returns the others. It calls keep
// without holding the lock. Only one goroutine at a time may call retain, and the returned
// slice is valid until the next call.
func (s *agentSet) retain(keep func(*Agent) bool) []*Agent {
	s.mu.Lock()
	list, kept := s.list, s.buffer
	s.mu.Unlock()
	if cap(kept) > 4*len(list) {
		kept = nil // most agents are gone: release their memory
	}
	var gone []*Agent
	for _, a := range list {
		if keep(a) {
			kept = append(kept, a)
		} else {
			gone = append(gone, a)
		}
	}
	n := len(kept)
	s.mu.Lock()
	// add only appends, so the agents beyond len(list) have arrived while keep ran. They stay in
	// the set, but are not in the result.
	kept = append(kept, s.list[len(list):]...)
	clear(s.list)
	s.buffer, s.list = s.list[:0], kept
	for _, a := range gone {
		a.listed.Store(false)
	}
	s.mu.Unlock()
	return kept[:n]
}

func (s *agentSet) size() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.list)
}
