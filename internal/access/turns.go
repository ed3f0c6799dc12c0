package access

import (
	"context"
	"runtime"
)

// largeWork is the size in bytes above which a request or a response needs a turn of its tenant.
const largeWork = 64 << 10

// turnsPerTenant leaves half of the cores to the other tenants.
func turnsPerTenant() int { return max(1, min(runtime.GOMAXPROCS(0), runtime.NumCPU())/2) }

// LargeWork has a value if one of several tenants has begun large work since the last value was received.
func (g *Guard) LargeWork() <-chan struct{} { return g.largeWork }

// NoteLargeWork is for work that occupies a processor for milliseconds. Turn.Take calls it. g may be nil.
func (g *Guard) NoteLargeWork() {
	if g == nil || !g.shared.Load() {
		return
	}
	select {
	case g.largeWork <- struct{}{}:
	default:
	}
}

// NoteWork is for work whose size in bytes is known only afterwards, too late for a turn. c may be nil.
func (c *Caller) NoteWork(bytes int) {
	if c.NeedsTurn(bytes) {
		c.guard.NoteLargeWork()
	}
}

// Turn is a tenant's permission to occupy a processor with one large request. The zero value is no turn.
type Turn struct{ of *Tenant }

// NeedsTurn reports whether the work on so many bytes needs a turn. The only tenant of a node may use all processors. c may be nil.
func (c *Caller) NeedsTurn(bytes int) bool { return bytes > largeWork && !c.isAlone() }

// Take waits for a turn of the caller's tenant, unless t is one already, or the work needs none. The error is that of ctx.
//
// Take a turn after the request has arrived, and end it before a wait for a client, a provider or a limit.
func (t *Turn) Take(ctx context.Context, c *Caller, bytes int) error {
	if t.of != nil || !c.NeedsTurn(bytes) {
		return nil
	}
	c.guard.NoteLargeWork()
	select {
	case c.Tenant.turns <- struct{}{}:
		t.of = c.Tenant
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// End ends the turn, if t is one.
func (t *Turn) End() {
	if t.of != nil {
		<-t.of.turns
		t.of = nil
	}
}
