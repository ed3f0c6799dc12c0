package service

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// waivableKinds are the kinds of limits that an operator must name to turn them off.
var waivableKinds = []string{control.WaiveStrict, control.WaiveMoney, control.WaiveCredit}

// EnforcementOf implements api.Enforcement.
func (s *Service) EnforcementOf(_ context.Context, tenant string) (wire.Enforcement, error) {
	out := wire.Enforcement{Off: []wire.EnforcementOff{}}
	for _, w := range s.replica.Buckets.Waivers.Running(tenant) {
		out.Off = append(out.Off, wire.EnforcementOff{
			Policy: w.Policy, Also: w.Also, Reason: w.Reason, By: w.By, Since: wire.Time(w.Since), Until: wire.Time(w.Until),
		})
	}
	return out, nil
}

// TurnEnforcementOff implements api.Enforcement.
func (s *Service) TurnEnforcementOff(ctx context.Context, tenant, by string, in wire.EnforcementOffRequest) (wire.Enforcement, error) {
	for _, kind := range in.Also {
		if !slices.Contains(waivableKinds, kind) {
			return wire.Enforcement{}, api.Invalid("also", "has %.40q, and may have only %s", kind, strings.Join(waivableKinds, ", "))
		}
	}
	if err := s.checkPolicyNames(tenant, in.Policies); err != nil {
		return wire.Enforcement{}, err
	}
	policies := in.Policies
	if len(policies) == 0 {
		policies = []string{control.AllPolicies}
	}
	now := s.Now().Wall
	waivers := make([]control.Waiver, len(policies))
	for i, policy := range policies {
		waivers[i] = control.Waiver{
			Policy: policy, Also: slices.Compact(slices.Sorted(slices.Values(in.Also))), Reason: in.Reason, By: by,
			Since: now, Until: now + in.ForSeconds*1000,
		}
	}
	return s.storeWaivers(ctx, tenant, waivers)
}

// TurnEnforcementOn implements api.Enforcement. It succeeds where enforcement is on already.
func (s *Service) TurnEnforcementOn(ctx context.Context, tenant string, policies []string) (wire.Enforcement, error) {
	var ending []control.Waiver
	for _, w := range s.replica.Buckets.Waivers.Running(tenant) {
		if len(policies) > 0 && w.Policy == control.AllPolicies {
			return wire.Enforcement{}, fmt.Errorf("%w: enforcement is off for the whole tenant, and can return only as a whole: "+
				"run clawd enforcement on without a policy", api.ErrConflict)
		}
		if len(policies) == 0 || slices.Contains(policies, w.Policy) {
			w.Until = s.Now().Wall
			ending = append(ending, w)
		}
	}
	unmatched := slices.DeleteFunc(slices.Clone(policies), func(name string) bool {
		return slices.ContainsFunc(ending, func(w control.Waiver) bool { return w.Policy == name })
	})
	if err := s.checkPolicyNames(tenant, unmatched); err != nil {
		return wire.Enforcement{}, err
	}
	return s.storeWaivers(ctx, tenant, ending)
}

func (s *Service) storeWaivers(ctx context.Context, tenant string, waivers []control.Waiver) (wire.Enforcement, error) {
	wait, err := s.replica.Buckets.Waivers.Put(s.Now(), tenant, waivers)
	if err := s.Durably(ctx, wait, err); err != nil {
		return wire.Enforcement{}, err
	}
	return s.EnforcementOf(ctx, tenant)
}

// checkPolicyNames rejects a mistyped name, for which the command would change nothing.
func (s *Service) checkPolicyNames(tenant string, names []string) error {
	for _, name := range names {
		_, _, isStored := s.replica.Buckets.Policies().Policy(tenant, name)
		if !isStored && name != ratelimit.SourceDefault && name != ratelimit.SourceInline {
			return fmt.Errorf("policy %.128q: %w; clawd policy list shows the names", name, api.ErrNotFound)
		}
	}
	return nil
}

// enforcementTexts says which limits of an agent deny nothing at present.
func (s *Service) enforcementTexts(a *wire.Agent) (texts []string) {
	for _, w := range s.replica.Buckets.Waivers.Running(a.Tenant) {
		subject := "all policies"
		if w.Policy != control.AllPolicies {
			if w.Policy != a.Policy.Name && !slices.Contains(a.Chain, w.Policy) {
				continue
			}
			subject = fmt.Sprintf("the policy %q", w.Policy)
		}
		texts = append(texts, fmt.Sprintf("Enforcement is off for %s until %s, so calls above the limits pass. These stay in force: %s.",
			subject, translate.Time(w.Until), wire.EnforcementOff{Also: w.Also}.StillEnforced()))
	}
	return texts
}

// EndWaivers turns enforcement on again where its time is over. Call it once a second.
func (p *Process) EndWaivers() {
	if s := p.service.Load(); s != nil {
		s.replica.Buckets.Waivers.EndDue(p.Now())
	}
}

// CountWaivers returns for how many tenants and policies enforcement is off, and until when in unix ms.
func (p *Process) CountWaivers() (count int, until int64) {
	if s := p.service.Load(); s != nil {
		return s.replica.Buckets.Waivers.CountRunning()
	}
	return 0, 0
}
