package statements

import (
	"cmp"
	"context"
	"maps"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/llm/modelname"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/rating"
)

// UsageSummary implements api.Billing. It reads each usage row once, and keeps only the leading agents in memory.
func (s *Statements) UsageSummary(ctx context.Context, q api.StatementQuery) (wire.UsageSummary, error) {
	length := q.Limit
	q.Limit = 0
	q.GroupBy = api.GroupByTeam
	b, err := s.newBill(q)
	if err != nil {
		return wire.UsageSummary{}, err
	}
	if err := s.checkAgents(ctx, &q); err != nil {
		return wire.UsageSummary{}, err
	}
	end, err := s.turns.take(ctx, q.Tenant)
	if err != nil {
		return wire.UsageSummary{}, err
	}
	defer end()
	sum := wire.UsageSummary{Daily: make([]wire.Money, b.days.To-b.days.From+1)}
	var parents, agents, providers, models, unpriced ranking
	_, err = s.eachBilled(ctx, q, func(name string) (bool, error) {
		defer agents.trim(length)
		return true, s.eachLine(b, name, func(r *rating.Rated, stint *policy.Stint) error {
			day := int(r.Day - b.days.From)
			sum.Daily[day].Add(r.Charge.Total)
			r.AddTo(&sum.Usage)
			parents.of(stint.Team()).add(r, day)
			agents.of(name).add(r, day)
			providers.of(modelname.ProviderOfModel(r.Model)).add(r, day)
			models.of(rating.Stem(r.Model)).add(r, day)
			if !r.Priced {
				unpriced.of(r.Model).add(r, day)
			}
			if max(models.count, unpriced.count) > MaxItems {
				return ErrTooManyItems
			}
			return nil
		})
	})
	w, days := &b.whole, len(sum.Daily)
	sum.Tenant = q.Tenant
	sum.Zone = w.Zone
	sum.From = w.From
	sum.To = w.To
	sum.Currency = w.Currency
	sum.Total = w.Total
	sum.Approximate = w.Approximate
	sum.Excessive = w.Excessive
	sum.Estimated = w.Estimated
	sum.Providers = providers.result(length, days)
	sum.Parents, sum.Agents = parents.result(length, days), agents.result(length, days)
	sum.Models, sum.Unpriced = models.result(length, days), unpriced.result(length, days)
	return sum, translate.Error(err)
}

// checkAgents enforces StatementQuery.MaxAgents.
func (s *Statements) checkAgents(ctx context.Context, q *api.StatementQuery) error {
	if q.MaxAgents == 0 {
		return nil
	}
	// Counting the agents with usage takes one seek for each.
	if assigned, _ := s.replica.Buckets.Policies().Assignments(q.Tenant).Size(); assigned > q.MaxAgents {
		return api.ErrManyAgents
	}
	end, err := s.turns.takeShort(ctx, q.Tenant)
	if err != nil {
		return err
	}
	defer end()
	hasMore, err := s.replica.Billing.HasMoreAgents(s.node.Now(), q.Tenant, q.MaxAgents)
	if hasMore {
		return api.ErrManyAgents
	}
	return translate.Error(err)
}

// ranking sums usage by name.
type ranking struct {
	items map[string]*ranked
	count int // includes the items that trim has dropped
	days  []wire.DayLeader
}

// ranked is an item of a ranking. Its amounts by day begin with its first day, since callers can report many names for one day each.
type ranked struct {
	wire.RankedItem
	first int
}

func (k *ranking) of(name string) *ranked {
	item := k.items[name]
	if item == nil {
		if k.items == nil {
			k.items = make(map[string]*ranked)
		}
		item = &ranked{RankedItem: wire.RankedItem{Name: name}}
		k.items[name] = item
		k.count++
	}
	return item
}

func (it *ranked) add(r *rating.Rated, day int) {
	addLine(r, &it.Usage, &it.Amount, &it.Incomplete)
	if r.Priced {
		it.cover(day)
		it.Daily[day-it.first].Add(r.Charge.Total)
	}
}

// cover extends the amounts by day to a day.
func (it *ranked) cover(day int) {
	switch end := it.first + len(it.Daily); {
	case it.Daily == nil:
		it.Daily, it.first = make([]wire.Money, 1), day
	case day < it.first:
		it.Daily, it.first = append(make([]wire.Money, it.first-day), it.Daily...), day
	case day >= end:
		it.Daily = append(it.Daily, make([]wire.Money, day+1-end)...)
	}
}

// trim drops the items that can no longer be among the leaders. All items must be complete.
func (k *ranking) trim(leaders int) {
	if len(k.items) < 2*leaders {
		return
	}
	for _, item := range k.sorted()[leaders:] {
		k.noteDays(item)
		delete(k.items, item.Name)
	}
}

// noteDays makes a complete item the leader of each day on which it has the largest amount so far.
func (k *ranking) noteDays(it *ranked) {
	k.coverDays(it.first + len(it.Daily))
	for i, amount := range it.Daily {
		leader := &k.days[it.first+i]
		if amount > leader.Amount || amount == leader.Amount && it.Name < leader.Name {
			*leader = wire.DayLeader{Name: it.Name, Amount: amount}
		}
	}
}

func (k *ranking) coverDays(days int) {
	k.days = append(k.days, make([]wire.DayLeader, max(days-len(k.days), 0))...)
}

func (k *ranking) sorted() []*ranked {
	amount := func(it *ranked) wire.Money {
		if it.Amount == nil {
			return 0
		}
		return *it.Amount
	}
	return slices.SortedFunc(maps.Values(k.items), func(a, b *ranked) int {
		return cmp.Or(
			cmp.Compare(amount(b), amount(a)), cmp.Compare(b.InputTokens+b.OutputTokens, a.InputTokens+a.OutputTokens), cmp.Compare(a.Name, b.Name),
		)
	})
}

func (k *ranking) result(leaders, days int) wire.Ranking {
	out := wire.Ranking{Count: k.count, Items: []wire.RankedItem{}}
	if k.count > leaders {
		k.coverDays(days)
		for _, item := range k.items {
			k.noteDays(item)
		}
		out.DayLeaders = k.days
	}
	for _, item := range k.sorted()[:min(leaders, len(k.items))] {
		if item.Amount != nil {
			item.cover(0)
			item.cover(days - 1)
		}
		out.Items = append(out.Items, item.RankedItem)
	}
	return out
}
