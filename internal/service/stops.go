package service

import (
	"context"
	"fmt"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/service/admin"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// StopAgent implements api.Agents. stop.Team reports that the caller may stop and see teams.
func (s *Service) StopAgent(ctx context.Context, tenant string, stop wire.Stop) (wire.Stop, error) {
	isTeam := stop.Team && s.replica.Buckets.Policies().Table(tenant).IsParent(stop.Agent)
	order := control.Stop{Agent: stop.Agent, Reason: stop.Reason, By: stop.StoppedBy, Team: isTeam}
	stored, wait, err := s.replica.Buckets.Stops.Stop(s.Now(), tenant, order)
	out := stopOf(&stored)
	if stop.Team {
		out.Effect = s.Admin.EffectOfStop(tenant, stop.Agent)
	}
	return out, s.Durably(ctx, wait, err)
}

// ResumeAgent implements api.Agents.
func (s *Service) ResumeAgent(ctx context.Context, tenant, agent string) error {
	wait, err := s.replica.Buckets.Stops.Resume(s.Now(), tenant, agent)
	return s.Durably(ctx, wait, err)
}

// ListStops implements api.Agents.
func (s *Service) ListStops(_ context.Context, page api.Page) ([]wire.Stop, bool, error) {
	found := s.replica.Buckets.Stops.List(page.Tenant, page.Prefix, page.After, page.Limit+1)
	list := make([]wire.Stop, len(found))
	for i := range found {
		list[i] = stopOf(&found[i])
	}
	if len(list) > page.Limit {
		return list[:page.Limit], true, nil
	}
	return list, false, nil
}

func stopOf(s *control.Stop) wire.Stop {
	return wire.Stop{Agent: s.Agent, Reason: s.Reason, StoppedAt: wire.Time(s.At), StoppedBy: s.By, Team: s.Team, RemovalAt: admin.RemovalAfter(s.SuspendedAt)}
}

// addStop adds the stop of an agent to its state.
func (s *Service) addStop(a *wire.Agent) {
	stop := s.replica.Buckets.Stops.Of(a.Tenant, a.Agent)
	if stop == nil {
		return
	}
	if stop.IsBreak {
		a.Broken = "every call is denied, because " + stop.Reason
	} else {
		a.Stopped = new(stopOf(stop))
	}
	if a.WouldAllow != nil {
		a.WouldAllow = new(bool)
	}
	a.RetryAfterMS = max(a.RetryAfterMS, millisUp(stop.Deny(&ratelimit.Request{}).RetryAfter))
}

// stopText explains the stop of an agent.
func stopText(stop *wire.Stop) string {
	by := ""
	if stop.StoppedBy != "" {
		by = " by " + stop.StoppedBy
	}
	return fmt.Sprintf("It is stopped%s since %s: %s. Every call is denied until somebody runs: %s", by, translate.Time(int64(stop.StoppedAt)),
		stop.Reason, admin.ResumeCommand(stop.Agent))
}
