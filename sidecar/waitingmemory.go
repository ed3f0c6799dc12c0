package sidecar

import (
	"strings"
	"sync"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// waitingMemory bounds the bodies of calls that wait, in all pools and for all limits together, so
// that calls which can start at once find memory. Waiting calls get half of the memory for bodies, and
// half of their tenant's share. The first waiting call of an agent finds room up to three quarters, so
// that a batch does not shut out a chat. Its methods may be called concurrently.
type waitingMemory struct {
	most, mostOfTenant int64 // of all bodies

	mu   sync.Mutex
	all  int64
	held map[waitingOwner]int64
}

// waitingOwner is an agent, or a whole tenant if agent is empty.
type waitingOwner struct{ tenant, agent string }

// enter reports whether a call may wait. If so, the caller calls leave after the wait.
func (m *waitingMemory) enter(h *Hold) bool {
	if h.memory == 0 {
		return true
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	quarters := int64(2)
	if m.held[waitingOwner{h.Tenant, h.Agent}] == 0 {
		quarters = 3
	}
	fitsNode := m.all+h.memory <= m.most/4*quarters
	fitsTenant := m.held[waitingOwner{tenant: h.Tenant}]+h.memory <= m.mostOfTenant/4*quarters
	if !fitsNode || !fitsTenant {
		return false
	}
	m.addLocked(h, h.memory)
	return true
}

func (m *waitingMemory) leave(h *Hold) {
	if h.memory == 0 {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.addLocked(h, -h.memory)
}

// addLocked requires m.mu.
func (m *waitingMemory) addLocked(h *Hold, bytes int64) {
	if m.held == nil {
		m.held = make(map[waitingOwner]int64)
	}
	m.all += bytes
	for _, agent := range [...]string{"", strings.Clone(h.Agent)} {
		owner := waitingOwner{h.Tenant, agent}
		m.held[owner] += bytes
		if m.held[owner] == 0 {
			delete(m.held, owner)
		}
	}
}

func noMemoryToWait(pool string) *Denial {
	return &Denial{
		Message: "the pool " + pool + " is busy, and waiting calls have filled their memory: send fewer calls at once, or raise --max-held-bytes",
		Wait:    5 * time.Second,
		Fields:  &wire.ModelDenial{Cause: wire.CausePool, Limit: pool},
	}
}
