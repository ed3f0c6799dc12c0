package api

import (
	"context"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// Billing records usage events, rates them by the published prices and returns statements.
type Billing interface {
	// RecordUsage bills each event once and writes the results to out, which has the length of events. It returns after all
	// events are on disk. An error (ErrUnavailable) is about all events: some may be billed, and the caller may send all of
	// them again.
	RecordUsage(ctx context.Context, tenant string, events []rating.Event, out []UsageOutcome) error
	// MayChooseCurrency returns an error if a reported cost in the currency would change what the
	// budgets of other agents mean. Only keys with a scope need this check.
	MayChooseCurrency(tenant, currency string) error
	// Standing returns the state of an agent's limits without consuming anything. It uses the agent and the session of q;
	// without a session, it leaves out limits that count sessions.
	Standing(ctx context.Context, q *ratelimit.Request) (Decision, error)
	// Statement is empty for an agent that used nothing. Errors: ErrInvalid.
	Statement(ctx context.Context, q StatementQuery) (wire.Statement, error)
	// TenantStatement sums the usage of a tenant's agents: with GroupByAgent those of one page, otherwise all. Errors:
	// ErrInvalid.
	TenantStatement(ctx context.Context, q StatementQuery) (wire.TenantStatement, error)
	// UsageSummary ranks the teams, agents and models of a tenant. Limit is the length of each ranking. Errors: ErrInvalid.
	UsageSummary(ctx context.Context, q StatementQuery) (wire.UsageSummary, error)
	// UsageConflicts returns events that nodes accepted with different contents, in the order of the hashes of their IDs.
	// next is the After of the following page, or "". A page may have fewer than p.Limit events although another one
	// follows, since a call reads a limited number of claims.
	UsageConflicts(ctx context.Context, p Page) (list []wire.UsageConflict, next string, err error)
	// ListPrices returns price versions ordered by model and EffectiveFrom. All versions of a model are on one page, which may
	// therefore exceed the limit.
	ListPrices(ctx context.Context, p Page) (prices []wire.Price, more bool, err error)
	// PriceAt returns the price of a model at a time; the zero time is now. Errors: ErrNotFound.
	PriceAt(ctx context.Context, tenant, model string, at time.Time) (wire.Price, error)
	// CompletePrices gives the published and the corrected prices of a change the parts that they inherit.
	CompletePrices(tenant string, change *wire.Change)
	// PutPrice publishes a validated version; without EffectiveFrom it is in force from now on. Errors: ErrConflict (a version
	// that is or was in force), ErrUnprocessable (not the currency of the tenant), ErrUnavailable.
	PutPrice(ctx context.Context, tenant string, p wire.Price) (stored wire.Price, created bool, err error)
	// DeletePrice deletes the versions that are not in force yet. Errors: ErrNotFound, ErrConflict (all versions are in
	// force), ErrUnavailable.
	DeletePrice(ctx context.Context, tenant, model string) error

	// CorrectUsage corrects a usage event once. A zero usage voids it. Errors: ErrNotFound (no such event is remembered),
	// ErrConflict (it was corrected in another way), ErrUnavailable.
	CorrectUsage(ctx context.Context, tenant string, c UsageCorrection) (wire.Correction, error)
	// CorrectPrice replaces the amounts of a version from the beginning. Errors: ErrNotFound, ErrConflict (nothing changes),
	// ErrUnprocessable (another currency), ErrUnavailable.
	CorrectPrice(ctx context.Context, tenant string, p wire.Price, reason, by string) (wire.Price, error)

	// UsageClosing returns the closing period of a tenant.
	UsageClosing(ctx context.Context, tenant string) (wire.UsageClosing, error)
	// SetUsageClosing changes it on all nodes. Errors: ErrInvalid, ErrUnavailable.
	SetUsageClosing(ctx context.Context, tenant string, c wire.UsageClosing) error
	// UsageAges returns for how long the cluster keeps usage.
	UsageAges(ctx context.Context) wire.UsageAges
	// SetUsageAges changes that on all nodes, unless it is a dry run. Errors: ErrInvalid, ErrConflict (a member is not
	// upgraded, or the deletion is not accepted), ErrUnavailable.
	SetUsageAges(ctx context.Context, in wire.UsageAgesRequest, dryRun bool) (wire.ChangedUsageAges, error)
}

// UsageOutcome is the result of one usage event. Err is of the kinds ErrUnprocessable (too old, or in the future),
// ErrConflict (its id was billed with other contents), ErrInvalid.
type UsageOutcome struct {
	Result wire.UsageResult
	Err    error
}

// StatementQuery selects the usage in a statement. From and To are dates in Zone, both included; the zero From is the first
// day of To's month, and the zero To is today. An empty GroupBy means one item per model and day. The query of a tenant has
// no Agent and always a GroupBy; After and Limit select a page of agents.
type StatementQuery struct {
	Tenant, Agent string
	From, To      time.Time
	Zone          *time.Location // nil = UTC
	GroupBy       string         // one dimension, or two with a comma
	// Team selects the usage that occurred in a team or in one below it, and Provider that of a provider's models.
	Team, Provider string
	// Session selects the usage of one session, such as a run of an agent.
	Session string
	// Afresh omits what an agent has used up to and including the day of its last deletion.
	Afresh bool
	After  string
	Limit  int
	// Items is the page of a statement that is not grouped by agent.
	Items ItemPage
	// MaxAgents, unless it is 0, bounds the agents that a summary reads; see ErrManyAgents.
	MaxAgents int
}

// Dimensions returns the parts of GroupBy.
func (q *StatementQuery) Dimensions() []string {
	if q.GroupBy == "" {
		return nil
	}
	return strings.Split(q.GroupBy, ",")
}

// Dimensions of StatementQuery.GroupBy.
const (
	GroupByModel    = "model"
	GroupByDay      = "day"
	GroupByAgent    = "agent"  // only for a tenant
	GroupByTeam     = "team"   // the team that the agent had when the usage occurred
	GroupByParent   = "parent" // only for a tenant: the earlier name of GroupByTeam
	GroupByProvider = "provider"
	GroupBySession  = "session"
	GroupByTag      = "tag"
)
