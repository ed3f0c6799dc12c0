package api

import (
	"context"
	"fmt"
	"net/http"
	"sync"
	"time"

	"github.com/openclaw/clawd/internal/access"
)

// memoryBudget limits the memory for large request and response bodies of slow clients. The first freeBytes of each body do not
// count. A tenant may use at most half, so that it cannot block the others.
type memoryBudget struct {
	max int64

	mu      sync.Mutex
	all     int64
	tenants map[*access.Tenant]int64
	freed   chan struct{} // closed when memory is returned while a request waits
}

const (
	// freeBytes of each body do not count.
	freeBytes = 16 << 10
	// memoryTimeout is how long a request waits for memory before it has changed anything.
	memoryTimeout = 2 * time.Second
)

var errHeld = fmt.Errorf("%w: too much memory is held by large bodies and answers under way already (max-held-bytes)", ErrUnavailable)

func newMemoryBudget(most int64) *memoryBudget {
	return &memoryBudget{max: most, tenants: make(map[*access.Tenant]int64)}
}

func (h *memoryBudget) ofTenant() int64 { return h.max / 2 }

// take acquires n bytes if they are available. The tenant is nil for requests of other nodes.
func (h *memoryBudget) take(t *access.Tenant, n int64) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.takeLocked(t, n)
}

func (h *memoryBudget) takeLocked(t *access.Tenant, n int64) bool {
	if h.all+n > h.max || t != nil && h.tenants[t]+n > h.ofTenant() {
		return false
	}
	h.all += n
	if t != nil {
		h.tenants[t] += n
	}
	return true
}

// wait acquires n bytes as soon as they are available.
func (h *memoryBudget) wait(ctx context.Context, t *access.Tenant, n int64) bool {
	ctx, cancel := context.WithTimeout(ctx, memoryTimeout)
	defer cancel()
	for {
		h.mu.Lock()
		if h.takeLocked(t, n) {
			h.mu.Unlock()
			return true
		}
		if h.freed == nil {
			h.freed = make(chan struct{})
		}
		freed := h.freed
		h.mu.Unlock()
		select {
		case <-freed:
		case <-ctx.Done():
			return false
		}
	}
}

// give returns n bytes.
func (h *memoryBudget) give(t *access.Tenant, n int64) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.all -= n
	if t != nil {
		if h.tenants[t] -= n; h.tenants[t] == 0 {
			delete(h.tenants, t)
		}
	}
	if h.freed != nil {
		close(h.freed)
		h.freed = nil
	}
}

// acquireMemory acquires n more bytes for a request until its response is sent. It does nothing for handlers outside a server.
func acquireMemory(w http.ResponseWriter, n int64) error {
	rec := recorderOf(w)
	if rec == nil || rec.memory == nil || n <= 0 {
		return nil
	}
	if !rec.memory.take(rec.tenant(), n) {
		return errHeld
	}
	rec.held += n
	return nil
}

// acquirePage acquires the memory for a page of values before they are read, and waits for it if necessary. shrink returns what
// the page does not need.
func acquirePage(ctx context.Context, w http.ResponseWriter) error {
	rec := recorderOf(w)
	if rec == nil || rec.memory == nil {
		return nil
	}
	if !rec.memory.wait(ctx, rec.tenant(), maxPageBytes) {
		return errHeld
	}
	rec.held += maxPageBytes
	return nil
}

// shrink returns the memory of a request beyond n bytes.
func shrink(w http.ResponseWriter, n int64) {
	if rec := recorderOf(w); rec != nil && rec.held > n {
		rec.memory.give(rec.tenant(), rec.held-n)
		rec.held = n
	}
}

// tenant is the tenant whose share the request uses.
func (rec *recorder) tenant() *access.Tenant {
	if rec.caller == nil {
		return nil
	}
	return rec.caller.Tenant
}

// acquireResponse acquires the memory for a response of n bytes, in place of what the request has acquired so far. If there is not
// enough, a request that changed nothing fails; any other must still get its response.
func acquireResponse(w http.ResponseWriter, n int64) error {
	rec := recorderOf(w)
	if rec == nil || rec.memory == nil {
		return nil
	}
	n = max(n-freeBytes, 0)
	switch {
	case n <= rec.held:
		shrink(w, n)
	case rec.memory.take(rec.tenant(), n-rec.held):
		rec.held = n
	case rec.safe:
		return errHeld
	}
	return nil
}
