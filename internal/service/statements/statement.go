package statements

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/llm/modelname"
	"github.com/openclaw/clawd/internal/platform/memlimit"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/rating"
)

// Statement implements api.Billing.
func (s *Statements) Statement(ctx context.Context, q api.StatementQuery) (wire.Statement, error) {
	b, err := s.newBill(q)
	if err != nil {
		return wire.Statement{}, err
	}
	take := s.turns.take
	if !b.days.Sessions && !b.days.Tags { // Other statements of one agent usually have a few lines per day.
		take = s.turns.takeShort
	}
	end, err := take(ctx, q.Tenant)
	if err != nil {
		return wire.Statement{}, err
	}
	defer end()
	if err := s.addAgent(b, q.Agent); err != nil {
		return wire.Statement{}, translate.Error(err)
	}
	b.whole.Corrections, err = s.corrections(b)
	return b.whole, translate.Error(err)
}

// TenantStatement implements api.Billing. Tiers apply to each agent separately, so a sum over agents has to read the usage
// of all of them.
func (s *Statements) TenantStatement(ctx context.Context, q api.StatementQuery) (wire.TenantStatement, error) {
	b, err := s.newBill(q)
	if err != nil {
		return wire.TenantStatement{}, err
	}
	end, err := s.turns.take(ctx, q.Tenant)
	if err != nil {
		return wire.TenantStatement{}, err
	}
	defer end()
	next, err := s.eachBilled(ctx, q, func(agent string) (bool, error) {
		err := s.addAgent(b, agent)
		return len(b.whole.Items) < MaxPageItems, err
	})
	if err != nil {
		return wire.TenantStatement{}, translate.Error(err)
	}
	corrected, err := s.corrections(b)
	w := &b.whole
	return wire.TenantStatement{
		Tenant: q.Tenant, From: w.From, To: w.To, Zone: w.Zone, Currency: w.Currency, Total: w.Total, Items: w.Items,
		Unpriced: w.Unpriced, Approximate: w.Approximate, Excessive: w.Excessive, Estimated: w.Estimated,
		Next: next, Corrections: corrected, KeptFrom: w.KeptFrom,
	}, translate.Error(err)
}

// MaxPageItems ends a page of agents with the agent that reaches this many items.
const MaxPageItems = 20_000

// eachBilled calls fn for each agent of a tenant with usage: for all of them, or with a limit for those of one page, which ends early
// if fn has no room for more. It returns where the next page begins. The caller has a turn.
func (s *Statements) eachBilled(
	ctx context.Context, q api.StatementQuery, fn func(agent string) (room bool, err error),
) (next string, err error) {
	if q.Limit == 0 {
		return "", s.replica.Billing.EachAgent(s.node.Now(), q.Tenant, func(agent string) error {
			_, err := fn(agent)
			return errors.Join(err, ctx.Err())
		})
	}
	agents, err := s.pageOfBilled(ctx, q)
	if err != nil {
		return "", err
	}
	for i, agent := range agents {
		room, err := fn(agent)
		if err = errors.Join(err, ctx.Err()); err != nil || !room || i+1 == q.Limit {
			return agent, err
		}
	}
	return "", nil
}

// pageOfBilled returns the next agents with usage. For a team, it skips those that never were in
// that team, because the position of the next page would show a lead their names.
func (s *Statements) pageOfBilled(ctx context.Context, q api.StatementQuery) (page []string, err error) {
	if q.Team == "" {
		return s.replica.Billing.UsageAgents(q.Tenant, q.After, q.Limit)
	}
	const batch = 1000
	timeline := s.replica.Billing.Timeline(q.Tenant)
	for after := q.After; len(page) < q.Limit; {
		agents, err := s.replica.Billing.UsageAgents(q.Tenant, after, batch)
		if err := errors.Join(err, ctx.Err()); err != nil || len(agents) == 0 {
			return page, err
		}
		for _, agent := range agents {
			if timeline.Stints(agent).Include(q.Team) {
				page = append(page, agent)
			}
			after = agent
		}
	}
	return page[:q.Limit], nil
}

// bill sums the priced usage of agents.
type bill struct {
	query api.StatementQuery
	days  billing.StatementRange
	whole wire.Statement
	by    dimensions
	at    map[group]int // the index of each item

	timeline  *policy.Timeline // nil if the statement does not depend on teams
	corrected priceCorrections
}

func (s *Statements) newBill(q api.StatementQuery) (*bill, error) {
	days := statementDays(q, s.node.Now().Wall)
	if days.To < days.From {
		return nil, api.Invalid("from", "must not be after to")
	}
	b := &bill{query: q, days: days, by: dimensionsOf(&q), at: make(map[group]int), whole: wire.Statement{
		Agent: q.Agent, From: dayText(days.From), To: dayText(days.To), Currency: s.replica.Billing.Currency(q.Tenant),
		Items: []wire.StatementItem{},
	}}
	if first, _ := s.replica.Billing.Ages().FirstKept(s.node.Now().Wall); days.From < first {
		b.whole.KeptFrom = dayText(first)
	}
	if q.Zone != nil {
		b.whole.Zone = q.Zone.String()
	}
	if b.by.parent || b.by.team || q.Team != "" {
		b.timeline = s.replica.Billing.Timeline(q.Tenant)
	}
	b.query.Provider = modelname.Provider(q.Provider)
	return b, nil
}

// selects reports whether a usage event belongs to the agent, the session, the team and the provider of a statement.
func (b *bill) selects(e *rating.Event) bool {
	q := &b.query
	return (q.Agent == "" || q.Agent == e.Agent) && (q.Session == "" || q.Session == e.Session) &&
		(q.Provider == "" || q.Provider == modelname.ProviderOfModel(e.Model)) &&
		(q.Team == "" || slices.Contains(b.timeline.Stints(e.Agent).At(int64(e.OccurredAt)).Teams, q.Team))
}

// MaxItems bounds the items of a statement without pages. Callers choose their number, by the names that they report.
const MaxItems = 100_000

var ErrTooManyItems = fmt.Errorf("%w: the statement has more than %d items: ask for pages with limit, or for fewer days",
	api.ErrUnprocessable, MaxItems)

// addAgent adds the lines of an agent to a bill.
func (s *Statements) addAgent(b *bill, agent string) error {
	var g group
	if b.by.agent {
		g.agent = agent
	}
	return s.eachLine(b, agent, func(r *rating.Rated, stint *policy.Stint) error {
		b.corrected.add(r)
		if b.by.parent || b.by.team {
			g.team = stint.Team()
		}
		if b.by.provider {
			g.provider = modelname.ProviderOfModel(r.Model)
		}
		g.Tag = r.Tag
		if b.by.session {
			g.Session = r.Session
		}
		if b.by.day {
			g.day = r.Day
		}
		if b.by.model {
			g.model = r.Model
		}
		item, err := b.itemOf(&g)
		if item == nil {
			return err
		}
		addLine(r, &item.Usage, &item.Amount, &item.Incomplete)
		if r.Estimated() {
			item.Estimated.Add(r.Charge.Total)
		}
		item.Excessive = item.Excessive || r.Excessive || item.Amount != nil && *item.Amount == rating.MaxAmount
		return nil
	})
}

// itemOf returns the item of a group, or nil if the item belongs to another page.
func (b *bill) itemOf(g *group) (*wire.StatementItem, error) {
	if n, known := b.at[*g]; known {
		return &b.whole.Items[n], nil
	}
	page := &b.query.Items
	if page.Narrow(b.whole.Items) {
		b.dropLaterItems()
	}
	item, n := g.item(b.by), len(b.whole.Items)
	switch {
	case !page.MayHave(&item):
		return nil, nil
	case n >= MaxItems:
		return nil, ErrTooManyItems
	}
	b.at[*g] = n
	b.whole.Items = append(b.whole.Items, item)
	return &b.whole.Items[n], nil
}

// dropLaterItems drops the items that belong to later pages.
func (b *bill) dropLaterItems() {
	kept := make([]wire.StatementItem, 0, len(b.whole.Items))
	for g, n := range b.at {
		if item := &b.whole.Items[n]; b.query.Items.MayHave(item) {
			b.at[g] = len(kept)
			kept = append(kept, *item)
		} else {
			delete(b.at, g)
		}
	}
	b.whole.Items = kept
}

// eachLine adds the lines of an agent that a bill selects to its total, and calls fn with each. The stint is that of the line if the bill
// has a timeline.
func (s *Statements) eachLine(b *bill, agent string, fn func(*rating.Rated, *policy.Stint) error) error {
	w, q, days := &b.whole, &b.query, b.days
	days.Stints = policy.Stints{{From: math.MinInt64}}
	if b.timeline != nil {
		days.Stints = b.timeline.Stints(agent)
	}
	if q.Team != "" && !days.Stints.Include(q.Team) {
		return nil
	}
	return s.replica.Billing.EachLine(s.node.Now(), q.Tenant, agent, days, func(r *rating.Rated) error {
		stint := days.Stints.At(r.TeamTime())
		if q.Team != "" && !slices.Contains(stint.Teams, q.Team) || q.Provider != "" && q.Provider != modelname.ProviderOfModel(r.Model) {
			return nil
		}
		w.Approximate = w.Approximate || r.Approximate // also next to the range: some of it may belong there
		if r.Day < days.From || r.Day > days.To || q.Session != "" && q.Session != r.Session {
			return nil
		}
		w.Total.Add(r.Charge.Total)
		if r.Estimated() {
			w.Estimated.Add(r.Charge.Total)
		}
		w.Unpriced = w.Unpriced || !r.Priced
		w.Excessive = w.Excessive || r.Excessive || w.Total == rating.MaxAmount
		return fn(r, stint)
	})
}

// detailBytes is the memory of a session or tag while its day is divided. The details of one statement may take a tenth of the memory.
const detailBytes = 400

func statementDays(q api.StatementQuery, wall int64) (days billing.StatementRange) {
	by := dimensionsOf(&q)
	days.AllAgents, days.Afresh = q.Agent == "", q.Afresh
	days.MaxDetails = memlimit.Count(detailBytes, 10, billing.MaxDayDetails)
	days.Breakdown = rating.Breakdown{Zone: cmp.Or(q.Zone, time.UTC), Sessions: by.session || q.Session != "", Tags: by.tag}
	days.To = rating.DayIn(wall, days.Zone)
	if !q.To.IsZero() {
		days.To = rating.DayOf(q.To.UnixMilli())
	}
	days.From = rating.MonthStart(days.To)
	if !q.From.IsZero() {
		days.From = rating.DayOf(q.From.UnixMilli())
	}
	return days
}

// dimensions are what the items of a statement differ in.
type dimensions struct{ agent, parent, team, provider, model, day, session, tag bool }

func dimensionsOf(q *api.StatementQuery) dimensions {
	names := q.Dimensions()
	if len(names) == 0 {
		return dimensions{model: true, day: true}
	}
	has := func(name string) bool { return slices.Contains(names, name) }
	return dimensions{
		has(api.GroupByAgent), has(api.GroupByParent), has(api.GroupByTeam), has(api.GroupByProvider), has(api.GroupByModel),
		has(api.GroupByDay), has(api.GroupBySession), has(api.GroupByTag),
	}
}

// group identifies an item. Only the fields of the statement's dimensions are set.
type group struct {
	agent, team, provider, model string
	day                          uint32
	rating.Labels
}

func (g *group) item(by dimensions) wire.StatementItem {
	item := wire.StatementItem{Agent: g.agent, Provider: g.provider, Model: g.model, Session: g.Session, Tag: g.Tag}
	if by.team {
		item.Team = g.team
	}
	if by.parent {
		item.Parent = g.team
	}
	if by.day {
		item.Day = dayText(g.day)
	}
	return item
}

// addLine adds a line to the fields of an item. The amount stays nil until a line has a price.
func addLine(r *rating.Rated, usage *rating.Usage, amount **wire.Money, incomplete *bool) {
	switch {
	case !r.Priced:
		*incomplete = *amount != nil
	case *amount == nil:
		*amount, *incomplete = new(r.Charge.Total), *usage != rating.Usage{}
	default:
		(*amount).Add(r.Charge.Total)
	}
	r.AddTo(usage)
}

func dayText(day uint32) string {
	return time.UnixMilli(rating.DayStart(day)).UTC().Format(time.DateOnly)
}

// EachLineOfMonth calls fn with this month's usage of a team, or of the whole tenant. The caller has a turn.
func (s *Statements) EachLineOfMonth(ctx context.Context, tenant, team string, fn func(string, *rating.Rated, *policy.Stint)) error {
	b, err := s.newBill(api.StatementQuery{Tenant: tenant, Team: team, GroupBy: api.GroupByTeam})
	if err != nil {
		return err
	}
	_, err = s.eachBilled(ctx, b.query, func(agent string) (bool, error) {
		return true, s.eachLine(b, agent, func(r *rating.Rated, stint *policy.Stint) error {
			fn(agent, r, stint)
			return nil
		})
	})
	return err
}
