package access

// Suspensions returns when a person was suspended, in unix ms, or 0.
type Suspensions func(tenant, person string) int64

// SetSuspensions tells the guard how to find suspended people.
func (g *Guard) SetSuspensions(since Suspensions) { g.suspensions.Store(&since) }

// SuspendedAt returns when the holder of the key was suspended, in unix ms, or 0. A key has a holder
// if its scope is exactly that person. These are the keys that the person's removal revokes.
func (c *Caller) SuspendedAt() int64 {
	if !c.Scoped() || c.guard == nil {
		return 0
	}
	since := c.guard.suspensions.Load()
	if since == nil {
		return 0
	}
	return (*since)(c.TenantName(), c.reach.Agents)
}
