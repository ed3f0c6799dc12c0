package access

import (
	"strings"
	"sync"
)

// Shares divides a resource of a node among tenants. A tenant gets at most as much as remains free: alone it gets half, and however
// many tenants take all that they can, some remains for the next one. Its methods may be called concurrently.
type Shares struct {
	mu   sync.Mutex
	free int64
	held map[string]*int64 // by tenant
}

// NewShares returns the shares of a total.
func NewShares(total int64) *Shares { return &Shares{free: total, held: make(map[string]*int64)} }

// Take acquires n for a tenant, and reports whether its share allows that.
func (s *Shares) Take(tenant string, n int64) bool { return s.take(tenant, n, false) }

// TakeAs is Take for the tenant of a caller, which may be nil. As long as the cluster has only one tenant, it gets the whole total.
func (s *Shares) TakeAs(c *Caller, n int64) bool {
	return s.take(c.TenantName(), n, c.isAlone())
}

// isAlone reports whether the tenant of a caller is the only one of its node. c may be nil.
func (c *Caller) isAlone() bool { return c == nil || c.guard == nil || !c.guard.shared.Load() }

func (s *Shares) take(tenant string, n int64, alone bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.held[tenant]
	if n > s.free || !alone && held != nil && *held+n > s.free {
		return false
	}
	if held == nil {
		held = new(int64)
		s.held[strings.Clone(tenant)] = held
	}
	*held += n
	s.free -= n
	return true
}

// Give returns n that the tenant has taken.
func (s *Shares) Give(tenant string, n int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.held[tenant]
	if held == nil {
		return
	}
	s.free += n
	if *held -= n; *held == 0 {
		delete(s.held, tenant)
	}
}
