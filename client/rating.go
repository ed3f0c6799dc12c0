package client

import (
	"context"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/openclaw/clawd/api/wire"
)

// The types of package wire, under the names that callers use.
type (
	Money             = wire.Money
	Price             = wire.Price
	PriceList         = wire.PriceList
	UsageEvent        = wire.UsageEvent
	UsageResult       = wire.UsageResult
	UsageResponse     = wire.UsageResponse
	Statement         = wire.Statement
	StatementItem     = wire.StatementItem
	TenantStatement   = wire.TenantStatement
	UsageSummary      = wire.UsageSummary
	UsageConflictList = wire.UsageConflictList
)

// Prices manages the prices of models. A version cannot be changed once it is in effect.
type Prices struct{ t *transport }

// At returns the price of a model at a time, or ErrNotFound. The zero time means now.
func (p *Prices) At(ctx context.Context, model string, at time.Time) (Price, error) {
	q := url.Values{}
	if !at.IsZero() {
		q.Set("at", at.UTC().Format(time.RFC3339Nano))
	}
	var out Price
	return out, p.t.json(ctx, call{method: http.MethodGet, path: pricePath(model), query: q}, nil, &out)
}

// Put publishes a new version for the models that price.Model matches. Without EffectiveFrom,
// it takes effect now. It inherits the parts that it omits from the included price of its model.
func (p *Prices) Put(ctx context.Context, price Price) (Price, error) {
	var out Price
	// A node of 0.11.0 inherits only on request, and refuses the field.
	price.Inherited = nil
	put := call{method: http.MethodPut, path: pricePath(price.Model), query: url.Values{"inherit": {"true"}}, hasEffects: true}
	err := p.t.json(ctx, put, price, &out)
	return out, err
}

// Delete withdraws the versions of a model that are not in effect yet.
func (p *Prices) Delete(ctx context.Context, model string) error {
	return p.t.json(ctx, call{method: http.MethodDelete, path: pricePath(model)}, nil, nil)
}

// List returns one page of versions, by model and time.
func (p *Prices) List(ctx context.Context, o ListOptions) (PriceList, error) {
	var out PriceList
	return out, p.t.json(ctx, call{method: http.MethodGet, path: "/v1/prices", query: o.query()}, nil, &out)
}

// PutIncluded publishes a price of a public list, which Source names. The prices of the operator take precedence over it.
func (p *Prices) PutIncluded(ctx context.Context, price Price) (Price, error) {
	var out Price
	put := call{method: http.MethodPut, path: pricePath(price.Model), query: url.Values{"source": {price.Source}}, hasEffects: true}
	err := p.t.json(ctx, put, price, &out)
	return out, err
}

func pricePath(model string) string { return "/v1/prices/" + segment(model) }

// Usage records the usage of models and returns statements.
type Usage struct{ t *transport }

// Record bills an event once, however often it is sent.
func (u *Usage) Record(ctx context.Context, e UsageEvent) (UsageResult, error) {
	var out UsageResult
	return out, u.t.json(ctx, call{method: http.MethodPost, path: "/v1/usage", idempotent: true}, e, &out)
}

// RecordAll bills up to 1000 events. The results show which events were rejected; the others
// are billed.
func (u *Usage) RecordAll(ctx context.Context, events []UsageEvent) (UsageResponse, error) {
	var out UsageResponse
	return out, u.t.json(ctx, call{method: http.MethodPost, path: "/v1/usage", idempotent: true}, wire.UsageRequest{Events: events}, &out)
}

// StatementOptions select the days of a statement (in Zone, both included; default: the current
// month) and the grouping of its items: "model", "day" or "" for both, "session", "tag", "team",
// "provider", and
// "agent" or "parent" for the statement of a tenant, or two of these, as in "day,parent". Limit
// is the maximum number of items, or of agents if they are a dimension. After is Next of the
// previous page.
type StatementOptions struct {
	From, To time.Time
	GroupBy  string
	After    string
	Limit    int
	Zone     string // such as Asia/Tokyo; default: UTC
	// Team and Provider select the usage of one team, with the teams below it, and of one provider.
	Team, Provider string
	// Session selects the usage of one session, such as a run of an agent.
	Session string
	// PeriodStart and PeriodEnd replace From and To with the bounds of a budget's period. The end is
	// excluded, so adjacent periods have no day in common. Both must be midnights in Zone.
	PeriodStart, PeriodEnd time.Time
}

func (u *Usage) read(ctx context.Context, path string, o *StatementOptions, out any) error {
	q := url.Values{}
	for name, bound := range map[string]time.Time{"period_start": o.PeriodStart, "period_end": o.PeriodEnd} {
		if !bound.IsZero() {
			q.Set(name, bound.UTC().Format(time.RFC3339Nano))
		}
	}
	for name, day := range map[string]time.Time{"from": o.From, "to": o.To} {
		if !day.IsZero() {
			q.Set(name, day.Format(time.DateOnly))
		}
	}
	for name, value := range map[string]string{
		"group_by": o.GroupBy, "after": o.After, "zone": o.Zone, "team": o.Team, "provider": o.Provider, "session": o.Session,
	} {
		if value != "" {
			q.Set(name, value)
		}
	}
	if o.Limit > 0 {
		q.Set("limit", strconv.Itoa(o.Limit))
	}
	return u.t.json(ctx, call{method: http.MethodGet, path: path, query: q}, nil, out)
}

// Statement returns the usage and cost of an agent from the node's view.
func (u *Usage) Statement(ctx context.Context, agent string, o StatementOptions) (Statement, error) {
	var out Statement
	return out, u.read(ctx, "/v1/agents/"+segment(agent)+"/usage", &o, &out)
}

// OfTenant returns the usage of the tenant. A page ends after Limit agents, or else after 20,000,
// and then has Next. For an export, use WholeTenant.
func (u *Usage) OfTenant(ctx context.Context, o StatementOptions) (TenantStatement, error) {
	var out TenantStatement
	return out, u.read(ctx, "/v1/usage", &o, &out)
}

// WholeTenant is OfTenant with the items of all pages.
func (u *Usage) WholeTenant(ctx context.Context, o StatementOptions) (whole TenantStatement, err error) {
	for {
		page, err := u.OfTenant(ctx, o)
		if err != nil {
			return whole, err
		}
		before := whole
		whole = page
		if o.GroupBy == "" || slices.Contains(strings.Split(o.GroupBy, ","), "agent") { // others return the total of all pages
			whole.Total.Add(before.Total)
			whole.Estimated.Add(before.Estimated)
			whole.Excessive = page.Excessive || before.Excessive || whole.Total < page.Total+before.Total
			whole.Unpriced = page.Unpriced || before.Unpriced
			whole.Approximate = page.Approximate || before.Approximate
		}
		if len(before.Items) > 0 { // otherwise keep the page's empty list, which is [] in JSON, not null
			whole.Items = append(before.Items, page.Items...)
		}
		if o.After = page.Next; o.After == "" {
			return whole, nil
		}
	}
}

// Summary returns the total of the tenant by day, and its leading teams, agents and models.
// Limit is the length of each ranking; GroupBy and After must be empty.
func (u *Usage) Summary(ctx context.Context, o StatementOptions) (UsageSummary, error) {
	var out UsageSummary
	return out, u.read(ctx, "/v1/usage/summary", &o, &out)
}

// Conflicts returns events that nodes accepted with different contents, or that two nodes
// billed, after the given one. The last page has an empty Next.
func (u *Usage) Conflicts(ctx context.Context, after string) (UsageConflictList, error) {
	q := url.Values{}
	if after != "" {
		q.Set("after", after)
	}
	var out UsageConflictList
	return out, u.t.json(ctx, call{method: http.MethodGet, path: "/v1/usage/conflicts", query: q}, nil, &out)
}
