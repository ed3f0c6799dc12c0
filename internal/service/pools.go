package service

import (
	"context"
	"fmt"
	"reflect"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/cluster/poolqueue"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/mlrefill"
)

// Pool implements api.Pools.
func (s *Service) Pool(ctx context.Context, tenant, name string, top int) (wire.PoolState, string, error) {
	pool, version, writer, err := s.replica.Config.ReadPool(tenant, name)
	if err != nil {
		return wire.PoolState{}, "", translate.Error(err)
	}
	out := wire.PoolState{Pool: pool}
	if state := s.refill.Pool(tenant, name); state != nil {
		out.Status = s.poolStatus(state, top)
	}
	if pool.Upstream != "" {
		out.Status.Totals.Fallbacks = map[string]uint64{}
		out.Queue = s.Queues.Status(ctx, poolqueue.Pool{Tenant: tenant, Name: name}, top)
	}
	out.Status.Nodes = orNone(out.Status.Nodes)
	return out, translate.Revision(version, writer), nil
}

// ListPools implements api.Pools.
func (s *Service) ListPools(_ context.Context, page api.Page) ([]wire.Pool, bool, error) {
	list := s.replica.Config.Pools(page.Tenant, page.Prefix, page.After, page.Limit+1)
	if len(list) > page.Limit {
		return list[:page.Limit], true, nil
	}
	return list, false, nil
}

// UpdateRefillMembers tells adaptive refill which nodes share the pools now, and how far away they are.
func (s *Service) UpdateRefillMembers(now crdt.Instant) {
	members := s.replica.Peers.RefillMembers(now)
	if s.FarthestPeer != nil {
		members.RoundTrip = s.FarthestPeer()
	}
	s.refill.SetMembers(now.Mono, members)
}

// PutPool implements api.Pools.
func (s *Service) PutPool(ctx context.Context, tenant string, pool wire.Pool, cond api.Condition) (api.Written, error) {
	now := s.Now()
	s.UpdateRefillMembers(now)
	change := api.ObjectChange{Kind: wire.ObjectPool, Name: pool.Name, After: pool}
	version, created, wait, err := s.replica.Config.PutPool(now, tenant, pool, s.poolCondition(cond, tenant, &change))
	if err == nil {
		notePoolChange(ctx, change)
		// The same flush stores the founding members, so that the pool can be used immediately.
		if w, needed := s.refill.Begin(tenant, pool.Name); needed {
			wait, err = s.replica.Config.PublishRefill(now, w)
		}
	}
	if err := s.Durably(ctx, wait, err); err != nil {
		return api.Written{}, err
	}
	return api.Written{Version: translate.Revision(version, s.node), Created: created}, nil
}

// poolCondition adapts a condition of the API to the current write of a pool. It also gives a change
// the pool that it replaces, because no other write comes between the condition and the change.
func (s *Service) poolCondition(c api.Condition, tenant string, change *api.ObjectChange) replica.Cond {
	check := translate.Condition(c, func() (crdt.NodeID, error) { return s.replica.Config.PoolWriter(tenant, change.Name) })
	return func(have crdt.HLC, found bool) error {
		if pool, _, err := s.replica.Config.Pool(tenant, change.Name); err == nil {
			change.Before = pool
		}
		if check == nil {
			return nil
		}
		return check(have, found)
	}
}

func notePoolChange(ctx context.Context, change api.ObjectChange) {
	if reflect.DeepEqual(change.Before, change.After) {
		api.NoteChanges(ctx)
		return
	}
	api.NoteChanges(ctx, change)
}

// DeletePool implements api.Pools.
func (s *Service) DeletePool(ctx context.Context, tenant, name string, cond api.Condition) error {
	change := api.ObjectChange{Kind: wire.ObjectPool, Name: name}
	wait, err := s.replica.Config.DeletePool(s.Now(), tenant, name, s.poolCondition(cond, tenant, &change))
	if err == nil {
		notePoolChange(ctx, change)
	}
	return s.Durably(ctx, wait, err)
}

// Feedback implements api.Pools.
func (s *Service) Feedback(_ context.Context, tenant string, r api.Reported) error {
	now := s.Now().Mono
	o := refill.Outcome{Requests: r.Requests, Errors: r.Errors, RateLimited: r.RateLimited, LatencySum: r.LatencySum, Seconds: r.Seconds}
	s.Telemetry.FeedbackReports.Inc()
	if r.Agent != "" {
		s.refill.ReportAgent(now, s.replica.Buckets.Adaptive(tenant, r.Agent), o)
		return nil
	}
	pool := s.refill.Pool(tenant, r.Pool)
	if pool == nil {
		return fmt.Errorf("%w: pool %q", api.ErrNotFound, r.Pool)
	}
	pool.Report(now, o)
	return nil
}

func (s *Service) poolStatus(p *refill.Pool, top int) wire.PoolStatus {
	v := p.View(s.Now().Mono)
	out := wire.PoolStatus{
		Estimate: v.Estimate, Agreed: v.Agreed, Share: v.Share, Part: v.Part, Settled: v.Settled,
		Level: v.Level, Depth: v.Depth, Refill: v.Plan.Refill, GuaranteeScale: v.Scale,
		Offered: v.Last.Offered, Admitted: v.Last.Admitted, Borrowed: v.Last.Borrowed,
		Forecast: forecastOf(v.Forecast, &v.Trust), Agents: v.Plan.Agents,
		Totals: wire.PoolTotals{
			Offered: v.Totals.Offered, Admitted: v.Totals.Admitted, Borrowed: v.Totals.Borrowed,
			ThrottledAvoidable: v.Totals.Avoidable, ThrottledUnavoidable: v.Totals.Unavoidable, ThrottledCeiling: v.Totals.Ceiling,
			Fallbacks: make(map[string]uint64),
		},
		Feedback: wire.PoolFeedback{
			Reports: v.Reports, Refused: v.Refused, AgeMS: s.age(v.FedAt), QueueDelayMS: v.Delay * 1000,
			LatencyMS: v.Latency * 1000, ErrorRate: v.Errors, Cuts: v.Cuts, CutsUndone: v.Undone,
		},
		Nodes: s.poolNodes(v.Peers), Tuner: tunerOf(v.Tuner),
	}
	out.Forecast.WindowBound, out.Forecast.NetworkWeight = v.WindowBound, v.Network
	if !v.Plan.Trusted {
		out.Forecast.Fallback, out.Forecast.Reason = true, v.Plan.Why.String()
	}
	for _, why := range refill.Reasons() {
		out.Totals.Fallbacks[why.String()] = v.Totals.Fallbacks[why]
	}
	if top > 0 {
		for _, a := range p.Top(top) {
			out.Top = append(out.Top, poolAgent(&a))
		}
	}
	return out
}

func poolAgent(r *refill.Ranked) wire.PoolAgent {
	tenant, agent, _ := strings.Cut(r.Name, "\x00")
	return wire.PoolAgent{
		Agent: agent, Tenant: tenant, Rate: r.Rate, Guarantee: r.Guarantee, Forecast: forecastOf(r.Forecast, &r.Trust),
	}
}

func (s *Service) poolNodes(peers []refill.PeerView) []wire.PoolNode {
	names := make(map[crdt.NodeID]string)
	for _, m := range s.replica.Peers.Members(s.Now()) {
		names[m.Node] = m.Name
	}
	list := []wire.PoolNode{}
	for _, p := range peers {
		id := crdt.NodeID(p.Node)
		name := names[id]
		if name == "" {
			name = id.String()
		}
		list = append(list, wire.PoolNode{
			Node: name, AgeMS: s.age(p.At), Forecast: p.Statement.Forecast,
			Offered: p.Statement.Offered, Admitted: p.Statement.Admitted, Estimate: p.Statement.Capacity,
		})
	}
	return list
}

func forecastOf(f mlrefill.Forecast, t *mlrefill.Trust) wire.Forecast {
	w := wire.Forecast{
		Mean: f.Mean, Bound: f.Bound, Window: f.Window,
		Coverage: t.Coverage(), Skill: t.Skill(), Confidence: t.Confidence(), Fallback: t.Fallback(),
		AdaptsInSeconds: t.WindowsToTrust() * mlrefill.WindowSeconds,
	}
	if w.Fallback {
		w.Reason = refill.LowTrust.String()
	}
	return w
}

func tunerOf(v *refill.TunerView) *wire.PoolTuner {
	if v == nil {
		return nil
	}
	t := &wire.PoolTuner{On: v.On, Chosen: v.Chosen, Changes: v.Changes}
	for i, a := range v.Arms {
		arm := wire.TunerArm{Headroom: a.Headroom, Depth: a.Depth, Weight: v.Weights[i]}
		if a.Slew < refill.Instant {
			arm.Slew = a.Slew
		}
		t.Arms = append(t.Arms, arm)
	}
	return t
}

func orNone[T any](list []T) []T {
	if list == nil {
		return []T{}
	}
	return list
}

// RefillOf adds the current refill rate of an agent's bucket and its source.
func (s *Service) RefillOf(tenant, agent string, r wire.Refill) wire.Refill {
	a := s.replica.Buckets.Adaptive(tenant, agent)
	if a == nil {
		return r
	}
	v := a.Show(s.Now().Mono)
	f := forecastOf(v.Forecast, &v.Trust)
	r.TokensPerSecond = v.Rate
	r.Source = v.Source
	r.Forecast = &f
	if p := a.Pool(); p != nil {
		r.Pool, r.Guarantee = p.Name(), &v.Guarantee
	}
	return r
}
