package wire

import "github.com/openclaw/clawd/rating"

// Limits of usage.
const (
	MaxEventIDBytes = 512
	MaxUsageEvents  = 1000 // of one request
)

// Content types of events as CloudEvents, in structured mode.
const (
	ContentTypeCloudEvent      = "application/cloudevents+json"
	ContentTypeCloudEventBatch = "application/cloudevents-batch+json"
	ContentTypeCSV             = "text/csv"
)

type (
	// Price is one version of the price of a model.
	Price = rating.Price
	// UsageEvent is what one call of a model used.
	UsageEvent = rating.Event
	// Cost is what a provider reported as the cost of a call.
	Cost = rating.Cost
	// Item is a line of a charge.
	Item = rating.Item
	// Money is an amount; its JSON form is a decimal string.
	Money = rating.Nano
	// Time is an instant; its JSON form is RFC 3339.
	Time = rating.UnixMS
)

// PriceList answers GET /v1/prices, ordered by model, then by effective_from.
type PriceList struct {
	Prices []Price `json:"prices"`
	Next   string  `json:"next,omitempty"`
}

// Standing is the state of an agent's limits at the node that answers, with the fields of Decision.
type Standing struct {
	Agent     string       `json:"agent"`
	Policy    string       `json:"policy"`
	Limit     int64        `json:"limit"`
	Remaining int64        `json:"remaining"`
	ResetMS   int64        `json:"reset_ms"`
	Limits    []LimitState `json:"limits,omitempty"`
}

// UsageRequest is the body of POST /v1/usage with several events.
type UsageRequest struct {
	Events []UsageEvent `json:"events"`
}

// UsageResult is a priced event. Without a price, Total, Currency and PriceVersion are absent; the quantities are stored and
// priced as soon as there is a price for their day.
type UsageResult struct {
	EventID      string        `json:"event_id"`
	Total        *Money        `json:"total,omitempty"`
	Currency     string        `json:"currency,omitempty"`
	Items        []Item        `json:"items"`
	PriceVersion *PriceVersion `json:"price_version,omitempty"`
	Provisional  bool          `json:"provisional,omitempty"` // tiers apply: the price depends on the whole month
	Reported     bool          `json:"reported,omitempty"`    // Total is the cost that the event states; there are no items
	Duplicate    bool          `json:"duplicate,omitempty"`   // billed before; nothing was added
	DedupeUntil  Time          `json:"dedupe_until,omitzero"` // the node remembers the ID until then
	Standing     *Standing     `json:"standing,omitempty"`    // of the agent, after the event
	// Status and Problem are the result of this event in a batch: 200 without a problem, or the response that the event
	// would have got alone.
	Status  int      `json:"status,omitempty"`
	Problem *Problem `json:"problem,omitempty"`
}

// PriceVersion identifies a version of a price.
type PriceVersion struct {
	Model         string `json:"model"` // the pattern
	EffectiveFrom Time   `json:"effective_from"`
}

// UsageResponse answers POST /v1/usage with several events, in their order.
type UsageResponse struct {
	Results    []UsageResult `json:"results"`
	Accepted   int           `json:"accepted"` // new
	Duplicates int           `json:"duplicates"`
	Rejected   int           `json:"rejected"`
	// Standings has one entry per agent of the events, as of the end of the batch.
	Standings []Standing `json:"standings"`
}

// Statement answers GET /v1/agents/{agent}/usage. From and To are dates in Zone or UTC, both included.
type Statement struct {
	Agent    string          `json:"agent"`
	Zone     string          `json:"zone,omitempty"`
	From     string          `json:"from"`
	To       string          `json:"to"`
	Currency string          `json:"currency,omitempty"`
	Total    Money           `json:"total"`
	Items    []StatementItem `json:"items"`
	// Unpriced reports that some items have no amount, since their model has no price.
	Unpriced bool `json:"unpriced,omitempty"`
	// Approximate reports usage without details: it has its UTC date, and no session or tag.
	Approximate bool `json:"approximate,omitempty"`
	// Excessive reports that an amount is above 10⁹, which only a wrong report can cause. A sum stops there, and an item that is above it on
	// its own has no amount.
	Excessive bool `json:"excessive,omitempty"`
	// Corrections are those of the usage and the prices in the statement, at most the latest 1000.
	Corrections []Correction `json:"corrections,omitempty"`
	// Next is the after of the following page; Total and Unpriced are about all pages.
	Next string `json:"next,omitempty"`
	// Estimated is the part of Total that rests on estimated usage or on an assumed price.
	Estimated Money `json:"estimated,omitempty"`
	// KeptFrom is the first day whose usage the nodes still have. It is set only if From is earlier.
	KeptFrom string `json:"kept_from,omitempty"`
}

// TenantStatement answers GET /v1/usage: the usage of the agents of a tenant. Grouped by agent, alone or with a second dimension,
// it has pages of agents, and Total and Unpriced are about the items of one page.
type TenantStatement struct {
	Tenant   string          `json:"tenant"`
	Zone     string          `json:"zone,omitempty"`
	From     string          `json:"from"`
	To       string          `json:"to"`
	Currency string          `json:"currency,omitempty"`
	Total    Money           `json:"total"`
	Items    []StatementItem `json:"items"`
	Unpriced bool            `json:"unpriced,omitempty"`
	Next     string          `json:"next,omitempty"`
	// Approximate reports usage without details: it has its UTC date, and no session or tag.
	Approximate bool `json:"approximate,omitempty"`
	// Corrections are those of the usage and the prices in the statement, at most the latest 1000.
	Corrections []Correction `json:"corrections,omitempty"`
	// Excessive is as in Statement.
	Excessive bool `json:"excessive,omitempty"`
	// Estimated is the part of Total that rests on estimated usage or on an assumed price.
	Estimated Money `json:"estimated,omitempty"`
	// KeptFrom is as in Statement.
	KeptFrom string `json:"kept_from,omitempty"`
}

// StatementItem is the usage with one value of each dimension by which the statement is grouped.
type StatementItem struct {
	Agent string `json:"agent,omitempty"`
	Day   string `json:"day,omitempty"`
	Model string `json:"model,omitempty"`
	// In a statement grouped by one of these, the item without it has the rest.
	Team     string `json:"team,omitempty"`
	Parent   string `json:"parent,omitempty"` // the team, under its earlier name
	Provider string `json:"provider,omitempty"`
	Session  string `json:"session,omitempty"`
	Tag      string `json:"tag,omitempty"`
	rating.Usage
	Amount *Money `json:"amount,omitempty"` // absent if no part has a price
	// Incomplete reports that Amount lacks a part of the usage, which has no price.
	Incomplete bool `json:"incomplete,omitempty"`
	// Excessive is as in Statement.
	Excessive bool `json:"excessive,omitempty"`
	// Estimated is the part of Amount that rests on estimated usage or on an assumed price.
	Estimated Money `json:"estimated,omitempty"`
}

// Count returns the number of units for the item of a model such as "m#image", and otherwise the number of calls.
func (it *StatementItem) Count() uint64 {
	if rating.CountsUnits(it.Model) {
		return it.Images + it.Seconds + it.Characters + it.Searches
	}
	return it.Requests
}

// Dimension returns the value of an item for a name of group_by, such as "model".
func (it *StatementItem) Dimension(name string) string {
	switch name {
	case "agent":
		return it.Agent
	case "day":
		return it.Day
	case "model":
		return it.Model
	case "team":
		return it.Team
	case "provider":
		return it.Provider
	case "parent":
		return it.Parent
	case "session":
		return it.Session
	case "tag":
		return it.Tag
	}
	return ""
}

// UsageSummary answers GET /v1/usage/summary: what a tenant has spent, when, and on what.
type UsageSummary struct {
	Tenant   string       `json:"tenant"`
	Zone     string       `json:"zone,omitempty"`
	From     string       `json:"from"`
	To       string       `json:"to"`
	Currency string       `json:"currency,omitempty"`
	Total    Money        `json:"total"`
	Usage    rating.Usage `json:"usage"`
	// Daily has the amount of each day from From to To.
	Daily []Money `json:"daily"`
	// Parents are the teams that the agents had when the usage occurred. The item without a name has the usage outside of teams.
	Parents Ranking `json:"parents"`
	Agents  Ranking `json:"agents"`
	// Providers has an item without a name for the models whose provider is unknown.
	Providers Ranking `json:"providers,omitzero"`
	// Models has each model with all parts of its usage, such as cache writes.
	Models Ranking `json:"models"`
	// Unpriced is the usage that Total lacks, by the name that needs a price.
	Unpriced Ranking `json:"unpriced"`
	// Approximate reports usage without details, which has its UTC date.
	Approximate bool `json:"approximate,omitempty"`
	// Excessive is as in Statement.
	Excessive bool `json:"excessive,omitempty"`
	// Estimated is the part of Total that rests on estimated usage or on an assumed price.
	Estimated Money `json:"estimated,omitempty"`
}

// Ranking has the items with the highest amounts, and of equal amounts those with the most tokens.
type Ranking struct {
	Count int          `json:"count"` // of all items, also of those that are left out
	Items []RankedItem `json:"items"`
	// DayLeaders has an element for each day if items are left out, because one of those can be the largest of a day.
	DayLeaders []DayLeader `json:"day_leaders,omitempty"`
}

// DayLeader is the item with the largest amount of a day. The amount is 0 if the day has none.
type DayLeader struct {
	Name   string `json:"name"`
	Amount Money  `json:"amount"`
}

// RankedItem is the usage of one team, agent or model.
type RankedItem struct {
	Name string `json:"name"`
	rating.Usage
	Amount     *Money  `json:"amount,omitempty"`     // absent if no part has a price
	Incomplete bool    `json:"incomplete,omitempty"` // Amount lacks a part of the usage, which has no price
	Daily      []Money `json:"daily,omitempty"`      // as in UsageSummary; absent without an amount
}

// UsageConflictList answers GET /v1/usage/conflicts. A page may have few items or none; the last page has no Next.
type UsageConflictList struct {
	Conflicts []UsageConflict `json:"conflicts"`
	Next      string          `json:"next,omitempty"`
}

// UsageConflict is an event that nodes accepted with different contents, or that two nodes bill. Event is a hash of its ID:
// the first 16 bytes of SHA-256 in URL-safe base64 without padding.
type UsageConflict struct {
	Event  string       `json:"event"`
	Claims []UsageClaim `json:"claims"`
}

// UsageClaim is the event as one node accepted it. After the nodes have exchanged their claims, one of them is billed.
type UsageClaim struct {
	Node       string `json:"node"`
	AcceptedAt Time   `json:"accepted_at"`
	Billed     bool   `json:"billed"`
	Agent      string `json:"agent"`
	Model      string `json:"model"`
	rating.Usage
	OccurredAt Time `json:"occurred_at"`
}
