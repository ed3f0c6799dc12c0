package service

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"net/http"
	"slices"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/internal/cluster/waiting"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/directory"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// Explain implements api.Agents.
func (s *Service) Explain(_ context.Context, q *ratelimit.Request) (wire.Agent, error) {
	matching, _ := s.replica.Buckets.Policies().Table(q.Tenant).Lookup(q.Agent)
	if err := matching.Plan.PermitModel(q); err != nil { // the answer must not promise a call that would be refused
		return wire.Agent{}, translate.Error(err)
	}
	ask := *q
	asked := q.Tokens > 0 || q.Money > 0
	if !asked {
		ask.Tokens, ask.Money = ratelimit.Token, 1 // RetryAfter is then about the smallest call
	}
	v, err := s.replica.Explain(s.Now(), &ask)
	if err != nil {
		return wire.Agent{}, translate.Error(err)
	}
	s.Warn(q, &v.Decision, false)
	for i := range v.Decision.Limits {
		s.Statements.CorrectForecast(q, &v.Decision.Limits[i])
	}
	a := agentOf(&v)
	addLimits(&a, &v)
	for _, list := range matching.Plan.AllowLists {
		a.AllowLists = append(a.AllowLists, list.Patterns)
	}
	if a.Team, err = s.Admin.TeamBudgets(q.Tenant, q.Agent); err != nil {
		return wire.Agent{}, err
	}
	a.Refill = s.RefillOf(q.Tenant, q.Agent, a.Refill)
	if asked {
		a.WouldAllow = &v.WouldAllow
	}
	a.Assignment = s.Admin.AssignmentOf(q.Tenant, q.Agent)
	s.addStop(&a)
	return a, nil
}

// agentOf shows the first bucket as the agent's own: it is the one asked
// about.
func agentOf(v *bucket.AgentView) wire.Agent {
	b := &v.Buckets[0]
	a := wire.Agent{
		Agent: v.Agent, Tenant: v.Tenant,
		Policy: b.Policy, PolicySource: translate.Source(b.Source), Assigned: b.Source == ratelimit.SourceAssigned,
		Level: wholeDown(b.Level), Limit: b.Decision.Capacity / ratelimit.Token,
		Consumed: wholeTokens(v.Total.Consumed), Refunded: wholeTokens(v.Total.Refunded),
		RetryAfterMS: millisUp(v.RetryAfter), ResetMS: millisUp(b.Decision.Reset),
		OvershootBound: (b.Overshoot + ratelimit.Token - 1) / ratelimit.Token,
		StalenessMS:    b.Staleness.Milliseconds(),
		Refill:         wire.Refill{TokensPerSecond: b.Policy.StaticRate(), Source: "policy"},
		Origins:        []wire.Origin{},
	}
	at := make(map[crdt.Origin]int)
	for i := range v.Buckets {
		a.Buckets = append(a.Buckets, bucketOf(&v.Buckets[i]))
		if !v.Buckets[i].Limit.IsBeside {
			a.Origins = addOrigins(a.Origins, at, v.Buckets[i].Rows)
		}
	}
	return a
}

func bucketOf(b *bucket.View) wire.Bucket {
	return wire.Bucket{
		Policy: b.Policy, Source: translate.Source(b.Source),
		Level: wholeDown(b.Level), Limit: b.Decision.Capacity / ratelimit.Token,
		Consumed: wholeTokens(b.Total.Consumed), Refunded: wholeTokens(b.Total.Refunded),
		Beside: b.Limit.IsBeside,
		Name:   b.Limit.Name, ResetMS: millisUp(b.Decision.Reset), NextTokenMS: millisUp(b.Decision.Next),
	}
}

// addLimits adds the limits of an agent that has several.
func addLimits(a *wire.Agent, v *bucket.AgentView) {
	if v.Plan == nil {
		return
	}
	level, size := v.Standing()
	a.Level, a.Limit, a.ResetMS = wholeDown(level), size/ratelimit.Token, millisUp(v.Decision.Reset)
	a.Chain, a.LevelUnit = v.Plan.Chain, levelUnit(v.Level())
	for i := range v.Decision.Limits {
		a.Limits = append(a.Limits, translate.LimitState(&v.Decision.Limits[i]))
	}
	if v.Decision.Binding != nil {
		a.Binding = v.Decision.Binding.Label
	}
	switch {
	case v.Plan.Missing != "":
		a.Broken = fmt.Sprintf("there is no policy %q, the parent of %q", v.Plan.Missing, v.Plan.Chain[len(v.Plan.Chain)-1])
	case v.Plan.Cut:
		a.Broken = fmt.Sprintf("the parents are a circle, or more than %d", ratelimit.MaxChain)
	}
}

// levelUnit says what a level counts.
func levelUnit(l bucket.Level) wire.LevelUnit {
	if l.Unit != ratelimit.Money {
		return wire.LevelUnit{Unit: l.Unit}
	}
	return wire.LevelUnit{Unit: l.Unit, Currency: l.Currency, ExactLevel: l.Unit.Decimal(l.Left), ExactLimit: l.Unit.Decimal(l.Size)}
}

// addOrigins sums the rows of several buckets by run.
func addOrigins(list []wire.Origin, at map[crdt.Origin]int, rows []bucket.RowView) []wire.Origin {
	for _, row := range rows {
		i, seen := at[row.Origin]
		if !seen {
			i = len(list)
			at[row.Origin] = i
			name := row.Name
			if name == "" {
				name = row.Node.String()
			}
			list = append(list, wire.Origin{Node: name, Run: row.Origin.String(), AgeMS: row.Age.Milliseconds()})
		}
		o := &list[i]
		o.Consumed += row.Consumed / ratelimit.Token
		o.Refunded += row.Refunded / ratelimit.Token
		o.AgeMS = min(o.AgeMS, row.Age.Milliseconds())
	}
	return list
}

// ListAgents implements api.Agents.
func (s *Service) ListAgents(_ context.Context, page api.Page) ([]wire.AgentSummary, bool, error) {
	list, err := s.replica.Directory.Agents(s.Now(), page.Tenant, page.Prefix, page.After, page.Limit+1)
	if err != nil {
		return nil, false, translate.Error(err)
	}
	more := len(list) > page.Limit
	if more {
		list = list[:page.Limit]
	}
	out := make([]wire.AgentSummary, len(list))
	for i := range list {
		out[i] = summaryOf(page.Tenant, &list[i])
		out[i].Stopped = s.replica.Buckets.Stops.Of(page.Tenant, list[i].Agent) != nil
	}
	return out, more, nil
}

func summaryOf(tenant string, a *directory.Summary) wire.AgentSummary {
	return wire.AgentSummary{
		Agent: a.Agent, Tenant: tenant, Policy: a.Policy, Pool: a.Pool,
		Level: wholeDown(a.Level), Limit: a.Limit / ratelimit.Token, LevelUnit: levelUnit(a.Exact),
		Consumed: wholeTokens(a.Total.Consumed), Refunded: wholeTokens(a.Total.Refunded),
	}
}

// TopAgents implements api.Agents. An agent that is denied all the time admits nothing, yet an operator must see it: up
// to a quarter of the places are for those.
func (s *Service) TopAgents(_ context.Context, tenant string, count int) ([]wire.AgentSummary, error) {
	busy := s.Telemetry.TopAgents.BestOf(tenant, count)
	// The places go first to the busiest agents, then to the most denied ones, and last to further busy ones.
	certain := min(len(busy), count-count/4)
	ranking := slices.Clone(busy[:certain])
	used := make(map[telemetry.Agent]uint64, len(busy))
	for _, r := range busy {
		used[r.Agent] = r.Used
	}
	denied := s.Telemetry.Denials.Most(tenant, count)
	isListed := make(map[telemetry.Agent]bool, count)
	for _, r := range ranking {
		isListed[r.Agent] = true
	}
	list := func(a telemetry.Agent) {
		if !isListed[a] && len(ranking) < count {
			isListed[a] = true
			ranking = append(ranking, telemetry.RankedAgent{Agent: a, Used: used[a]})
		}
	}
	for i := range denied {
		list(denied[i].Agent)
	}
	for _, r := range busy[certain:] {
		list(r.Agent)
	}
	slices.SortStableFunc(ranking, func(a, b telemetry.RankedAgent) int { return cmp.Compare(b.Used, a.Used) })
	out := []wire.AgentSummary{}
	for _, r := range ranking {
		a, err := s.ranked(r)
		if err != nil {
			return nil, err
		}
		out = append(out, a)
	}
	return out, nil
}

// ranked is one line of the ranking.
func (s *Service) ranked(r telemetry.RankedAgent) (wire.AgentSummary, error) {
	v, err := s.replica.Explain(s.Now(), &ratelimit.Request{Tenant: r.Tenant, Agent: r.Name})
	if err != nil {
		return wire.AgentSummary{}, translate.Error(err)
	}
	level, size := v.Standing()
	d := s.rememberedDenial(r.Agent)
	return wire.AgentSummary{
		Agent: r.Name, Tenant: r.Tenant, Policy: v.Buckets[0].Policy.Name, Pool: v.Buckets[0].Policy.Pool,
		Level: wholeDown(level), Limit: size / ratelimit.Token, LevelUnit: levelUnit(v.Level()),
		Consumed: wholeTokens(v.Total.Consumed), Refunded: wholeTokens(v.Total.Refunded),
		Admitted: r.Used / ratelimit.Token, Denied: d.Count, Stopped: s.replica.Buckets.Stops.Of(r.Tenant, r.Name) != nil,
	}, nil
}

// Refund implements api.Agents.
func (s *Service) Refund(ctx context.Context, q *ratelimit.Request, once *api.Once) (wire.RefundResponse, error) {
	if s.Edge != nil {
		return wire.RefundResponse{}, fmt.Errorf("%w: only a full node can refund", api.ErrUnavailable)
	}
	answer := func(given int64, out *bucket.Outcome) wire.RefundResponse {
		d := &out.Decision
		return wire.RefundResponse{
			Agent: q.Agent, Tokens: q.Tokens / ratelimit.Token, Refunded: given / ratelimit.Token,
			Limit: d.Capacity / d.Unit.Scale(), Remaining: d.Remaining / d.Unit.Scale(),
			LevelUnit: levelUnit(bucket.Level{Unit: d.Unit, Currency: d.Currency, Left: d.Remaining, Size: d.Capacity}),
		}
	}
	s.awaitStillRows(ctx, q.Tenant, q.Agent)
	var given int64
	var out bucket.Outcome
	var err error
	if once == nil {
		given, out, err = s.replica.Calls.GiveBack(s.Now(), q, nil)
	} else {
		given, out, err = s.replica.Calls.Refund(s.Now(), q, translate.Once(once), func(given int64, out *bucket.Outcome) []byte {
			return once.JSON(http.StatusOK, answer(given, out))
		})
		once.Kept = err == nil
	}
	if err != nil {
		return wire.RefundResponse{}, translate.Error(err)
	}
	if err := s.Wait(ctx, out.Wait); err != nil {
		return wire.RefundResponse{}, err
	}
	s.lines.Wake(waiting.Line{Tenant: q.Tenant, Agent: q.Agent})
	s.Telemetry.RefundedTokens.Add(float64(given) / ratelimit.Token)
	return answer(given, &out), nil
}

// ResetAgent implements api.Agents.
func (s *Service) ResetAgent(ctx context.Context, tenant, agent string) error {
	wait, err := s.replica.Buckets.ResetLimits(s.Now(), tenant, agent)
	return s.Durably(ctx, wait, err)
}

// DeleteAgent implements api.Agents.
func (s *Service) DeleteAgent(ctx context.Context, tenant, agent string) error {
	wait, err := s.replica.Buckets.Epochs.DeleteAgent(s.Now(), tenant, agent)
	if err == nil {
		err = s.replica.Config.ForgetSums(s.Now(), tenant, agent)
	}
	return s.Durably(ctx, wait, err)
}

// wholeTokens is µtok as whole tokens, rounded down and saturating.
func wholeTokens(u crdt.Uint128) uint64 {
	q := u.Div64(ratelimit.Token)
	if q.Hi > 0 {
		return math.MaxUint64
	}
	return q.Lo
}

// wholeDown is a level in whole tokens; a debt of half a token is a debt.
func wholeDown(level int64) int64 {
	q := level / ratelimit.Token
	if level%ratelimit.Token < 0 {
		q--
	}
	return q
}

// millisUp is a wait in whole ms, rounded up; one without end stays the longest.
func millisUp(d time.Duration) int64 {
	if d > ratelimit.Never-time.Millisecond {
		return int64(ratelimit.Never / time.Millisecond)
	}
	return int64((d + time.Millisecond - 1) / time.Millisecond)
}
