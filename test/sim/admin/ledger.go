package admin

import (
	"context"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/rating"
)

// line is one row of a statement.
type line struct{ agent, team string }

// priceAt returns the dollars that one request cost at a time.
func (b *books) priceAt(at int64) (dollars int64) {
	for _, p := range b.prices {
		if p.at < at {
			dollars = p.dollars
		}
	}
	return dollars
}

// teamOf returns the team of a call, or nil if that is not certain.
func (b *books) teamOf(c *call) *subject {
	id, certain := c.member.teamAt(c.at)
	if !certain || !c.knewMoves || id == "" || b.subject(id).lastDeletion() != nil {
		return nil
	}
	return b.subject(id)
}

// checkStatement compares the statement by agent and team with the ledger.
func (w *world) checkStatement(m *machine) {
	want, total := make(map[line]uint64), make(map[string]uint64)
	least, most := make(map[string]int64), make(map[string]int64)
	for i := range w.calls {
		c := &w.calls[i]
		agent := c.member.id
		total[agent] += c.requests
		if team := w.teamOf(c); team != nil {
			want[line{agent, policyOf(m, team.id).Name}] += c.requests
			w.Seen["call of a certain team"]++
		} else {
			w.Seen["call of an uncertain team"]++
		}
		low, high := w.priceAt(c.at), w.priceAt(c.at)
		for _, p := range w.prices {
			if !c.knewPrices && p.at < c.at {
				low = min(low, p.dollars)
				high = max(high, p.dollars)
			}
		}
		least[agent] += low * int64(c.requests)
		most[agent] += high * int64(c.requests)
	}
	statement, err := w.services[m].Statements.TenantStatement(context.Background(), api.StatementQuery{Tenant: tenant, GroupBy: "agent,team"})
	w.Must(err)
	got, requests, dollars := make(map[line]uint64), make(map[string]uint64), make(map[string]int64)
	for _, it := range statement.Items {
		got[line{it.Agent, it.Team}] += it.Requests
		requests[it.Agent] += it.Requests
		dollars[it.Agent] += int64(*it.Amount / rating.Unit)
	}
	for _, agent := range append([]string{lateMember}, memberNames...) {
		if requests[agent] != total[agent] || dollars[agent] < least[agent] || dollars[agent] > most[agent] {
			w.fail("statement", "%s has %d requests for $%d, and the ledger has %d for $%d to $%d", agent, requests[agent], dollars[agent],
				total[agent], least[agent], most[agent])
		}
	}
	for l, certain := range want {
		if got[l] < certain {
			w.fail("statement", "the statement is %v, and the ledger has at least %v", got, want)
		}
	}
}

// checkUsage compares the budgets with the ledger, for the teams whose calls are all certain.
func (w *world) checkUsage(m *machine) {
	spent := make(map[*subject]int64)
	for i := range w.calls {
		c := &w.calls[i]
		team := w.teamOf(c)
		if team == nil || !c.knewPrices || !c.knewTeam {
			spent = map[*subject]int64{w.subject(lateTeam): spent[w.subject(lateTeam)]} // the first call is that of this team
			break
		}
		spent[team] += w.priceAt(c.at) * int64(c.requests)
	}
	for team, want := range spent {
		if team.id != lateTeam && !w.isSteady(team) {
			continue
		}
		for _, rule := range m.Buckets.Policies().Table(tenant).Shared(policyOf(m, team.id).Name) {
			used, _, err := m.Buckets.MeasureBudget(w.Instant(m), &ratelimit.Request{Tenant: tenant}, rule)
			w.Must(err)
			if used != want*int64(rating.Unit) {
				w.fail("usage", "the budget of %s has counted %v, and the ledger has $%d", team.id, rating.Nano(used), want)
			}
			w.Seen["budget compared"]++
		}
	}
}

// isSteady reports whether a team has always had a budget, and never a team below it.
func (b *books) isSteady(team *subject) bool {
	for _, s := range b.subjects {
		if s.isTeam && s.last(func(c *change) bool { return c.sets[fieldParent] != "" }) != nil {
			return false
		}
	}
	return !slices.ContainsFunc(team.changes, func(c *change) bool {
		budget, sets := c.sets[fieldBudget]
		return budget == "" && (sets || c.creates)
	})
}
