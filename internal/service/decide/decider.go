package decide

import (
	"context"
	"log/slog"
	"sync"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/cluster/edge"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/pricing"
	"github.com/openclaw/clawd/internal/service/shadow"
	"github.com/openclaw/clawd/ratelimit"
)

// Node is what decisions use of their node. service.Options describes the fields that it has, too.
type Node struct {
	Now         func() crdt.Instant
	Wait        func(context.Context, commit.Wait) error
	FlushFails  func() bool
	Guard       *access.Guard
	Telemetry   *telemetry.Recorder
	Pricer      *pricing.Pricer
	Shadows     *shadow.Denials
	Logger      *slog.Logger
	LogsDenials bool

	Edge *edge.Node // nil on a full node

	// Lines has the calls that wait; see NewLines.
	Lines *waiting.Lines
	// Report logs and publishes a warning or a first denial of a limit.
	Report func(*ratelimit.Request, *ratelimit.LimitState)
	// CoverReplay is kvstore.Store.CoverReplay.
	CoverReplay func(context.Context)
}

// Decider admits the calls of one node, and ends their holds.
type Decider struct {
	node    Node
	replica *replica.Replica
	refill  *refill.Controller // nil on a node that plans no rates

	orders       sync.Map // a *waiting.Order for each poolqueue.Pool without an upstream
	once         underWay
	holdsAwaited *access.Shares // bounds the calls about holds that this node does not know yet
}

// New returns the decider of a loaded replica.
func New(n Node, r *replica.Replica, f *refill.Controller) *Decider {
	s := &Decider{node: n, replica: r, refill: f, holdsAwaited: access.NewShares(maxHoldsAwaited)}
	tx := r.Node.Begin(n.Now())
	defer tx.End()
	r.Holds.WatchExpiries(tx, s.recordExpiry)
	return s
}
