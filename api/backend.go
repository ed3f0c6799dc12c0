package api

import "github.com/openclaw/clawd/internal/access"

// DefaultTenant is the tenant of all requests as long as there are no API keys.
const DefaultTenant = access.DefaultTenant

// PublicBackend answers the requests of the public listener. Each handler receives only the interface of its resource.
type PublicBackend interface {
	Decider
	Limiter
	OnceKeeper
	Holds
	MessageBatches
	Billing
	Agents
	Enforcement
	TrafficHistory
	Policies
	Assignments
	Teams
	Pools
	KeyValueStore
	Cluster
	Health
	AccessControl
	Undoer
}

// Page selects part of a listing ordered by name.
type Page struct {
	Tenant string
	Prefix string // "" = all names
	After  string // only names greater than this
	Limit  int    // maximum number of entries, 1..1000
	// MaxBytes ends a page early, after the entry with which the values exceed it; 0 = no bound. It is set when values are
	// listed, too.
	MaxBytes int
}

// Written is the result of a write.
type Written struct {
	Version string // opaque: no quotes, spaces or control characters; the ETag contains it
	Created bool   // the name did not exist before
	Stored  any    // points to the written object if the node has completed it, and is nil otherwise
}
