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
func (s *Shares) Take(tenant string, n int64) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	held := s.held[tenant]
	if n > s.free || held != nil && *held+n > s.free {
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
