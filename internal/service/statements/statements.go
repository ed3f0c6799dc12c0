// Package statements implements the interfaces of package api that read or correct bills. It works on the ledger in
// internal/feature/billing.
//
// [Statements] is safe for concurrent use, and bounds the statements that a node computes at a time. A correction is on disk when
// its call returns.
package statements

import (
	"context"
	"log/slog"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// Node is what statements use of their node. service.Options and service.Service describe the fields.
type Node struct {
	Now     func() crdt.Instant
	Durably func(context.Context, commit.Wait, error) error
	Guard   *access.Guard
	Logger  *slog.Logger
}

// Statements has the bills of all tenants.
type Statements struct {
	node    Node
	replica *replica.Replica
	turns   turns
}

// New returns the statements of a loaded replica.
func New(n Node, r *replica.Replica) *Statements {
	return &Statements{node: n, replica: r, turns: turns{guard: n.Guard}}
}

// TakeTurn waits until a tenant may read the usage of many agents. The caller calls end unless there is an error.
func (s *Statements) TakeTurn(ctx context.Context, tenant string) (end func(), err error) {
	return s.turns.take(ctx, tenant)
}

// TakeShortTurn is TakeTurn for work that usually lasts milliseconds. It waits for no long statement.
func (s *Statements) TakeShortTurn(ctx context.Context, tenant string) (end func(), err error) {
	return s.turns.takeShort(ctx, tenant)
}
