// Package admin implements the interfaces of package api that decide who may spend what: policies, budgets, teams and API
// keys. They share one package because a team is a policy, and no key may outlive the policy with its budget. So each change of
// policies passes checkDraft. The package also undoes the changes that the audit log has.
//
// An [Admin] is safe for concurrent use. A change is on disk when its call returns.
package admin

import (
	"context"
	"io"
	"log/slog"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/service/statements"
	"github.com/openclaw/clawd/ratelimit"
)

// Node is what the administration uses of its node. service.Options and service.Service describe the fields.
type Node struct {
	ID      crdt.NodeID
	Name    func() string
	Now     func() crdt.Instant
	Durably func(context.Context, commit.Wait, error) error
	Guard   *access.Guard
	Logger  *slog.Logger
	Random  io.Reader
	Audit   func(wire.AuditEntry)

	StrictAuth   bool
	BecameReady  <-chan struct{}
	PollInterval func(usual time.Duration) time.Duration

	// FetchFromMajority returns when this node has all that a majority of the nodes had at the time of the call.
	FetchFromMajority func(context.Context) error

	// Undo reads the audit log, and writes pools and prices, through these.
	FindChange func(ctx context.Context, by *access.Caller, request string) (LoggedChange, error)
	Pools      Pools
	PutPrice   func(ctx context.Context, tenant string, price wire.Price) (wire.Price, bool, error)

	// These belong to the limiter.
	Lines         *waiting.Lines
	PrepareStrict func(context.Context, *ratelimit.Policy) error
	Spelling      func(tenant, agent string) string
	ListAgents    func(context.Context, api.Page) ([]wire.AgentSummary, bool, error)
}

// Admin has the policies, teams and API keys of all tenants.
type Admin struct {
	// These bound each tenant, because each policy and each key is in the memory of every node.
	MaxPolicies, MaxTenantKeys int

	node       Node
	replica    *replica.Replica
	statements *statements.Statements

	replacingKey sync.Mutex // see replaceOwnKey
}

// New returns the administration of a loaded replica.
func New(n Node, r *replica.Replica, bills *statements.Statements) *Admin {
	n.Guard.SetSuspensions(func(tenant, person string) int64 { return r.Buckets.Stops.SuspendedAt(tenant, glob.Composed(person)) })
	return &Admin{MaxPolicies: defaultMaxPolicies, MaxTenantKeys: defaultMaxTenantKeys, node: n, replica: r, statements: bills}
}

// spending reads the budgets and the bills of one tenant, for one request.
type spending struct {
	*Admin
	*statements.Spending
}

func (s *Admin) spendingOf(tenant string) *spending {
	return &spending{s, s.statements.SpendingOf(tenant)}
}
