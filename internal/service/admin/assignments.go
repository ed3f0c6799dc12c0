package admin

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/ratelimit"
)

// Assignment implements api.Assignments.
func (s *Admin) Assignment(_ context.Context, tenant, agent string) (wire.Assignment, error) {
	if a := s.AssignmentOf(tenant, agent); a != nil {
		return *a, nil
	}
	return wire.Assignment{}, fmt.Errorf("an assignment of agent %q: %w", agent, api.ErrNotFound)
}

// AssignmentOf returns nil for an agent without an assignment.
func (s *Admin) AssignmentOf(tenant, agent string) *wire.Assignment {
	set := s.replica.Buckets.Policies()
	return describeAssignment(set.Table(tenant), agent, set.Assignments(tenant).Of(agent))
}

// describeAssignment returns nil if a is nil or has ended.
func describeAssignment(table *ratelimit.Table, agent string, a *ratelimit.Assignment) *wire.Assignment {
	if a == nil || a.Ended {
		return nil
	}
	out := &wire.Assignment{Agent: glob.Composed(agent), Policy: a.Policy, MonthStart: a.MonthStart}
	if assigned := table.ByGroup(a.Policy); assigned != nil {
		out.Policy = assigned.Policy.Name
		out.Limits = a.AmountsIn(&assigned.Policy)
	}
	if obstacle := replica.Obstacle(table, agent, a); obstacle != "" {
		out.Problem = "has no effect, because " + obstacle
	} else if len(out.Limits) < len(a.Amounts) {
		out.Problem = "has an amount for a limit that the policy has since lost or changed: assign the policy again"
	}
	return out
}

// ListAssignments implements api.Assignments.
func (s *Admin) ListAssignments(_ context.Context, page api.Page, policy string) (list []wire.Assignment, more bool, err error) {
	table, group := s.replica.Buckets.Policies().Table(page.Tenant), policy
	if c := table.Named(policy); c != nil {
		group = c.Policy.GroupName()
	}
	err = s.replica.Config.EachAssignment(page.Tenant, page.Prefix, page.After, func(agent string, a *ratelimit.Assignment) bool {
		if policy == "" || a.Policy == group {
			list = append(list, *describeAssignment(table, agent, a))
		}
		return len(list) <= page.Limit
	})
	return list[:min(len(list), page.Limit)], len(list) > page.Limit, translate.Error(err)
}

// CountAssigned implements api.Assignments.
func (s *Admin) CountAssigned(tenant string) []wire.AssignedCount {
	counts := []wire.AssignedCount{} // without the field, a caller could not tell none from unknown
	set := s.replica.Buckets.Policies()
	for _, p := range set.Policies(tenant) {
		if agents := set.Assignments(tenant).Count(&p); agents > 0 {
			counts = append(counts, wire.AssignedCount{Policy: p.Name, Agents: agents})
		}
	}
	return counts
}

// Assign implements api.Assignments.
func (s *Admin) Assign(ctx context.Context, c api.ChangeCall, list []wire.Assignment) ([]wire.Assigned, error) {
	requests := make([]replica.Assign, len(list))
	for i, a := range list {
		began, err := parsePeriodStart(a.PeriodStart, s.node.Now().Wall)
		if err != nil {
			return nil, &api.ItemError{Index: i, Err: err}
		}
		requests[i] = replica.Assign{
			Agent: s.node.Spelling(c.Tenant, a.Agent), Policy: a.Policy, Amounts: a.Limits, MonthStart: a.MonthStart,
			PeriodStart: began, KeepAmounts: a.KeepLimits && a.Policy != "",
		}
	}
	results, _, err := s.assign(ctx, c.Tenant, requests, replica.AssignOptions{DryRun: c.DryRun})
	return results, err
}

// assign makes some assignments unless it is a dry run. changes has those that differ afterwards.
func (s *Admin) assign(
	ctx context.Context, tenant string, requests []replica.Assign, options replica.AssignOptions,
) (results []wire.Assigned, changes []api.ObjectChange, err error) {
	options.Check = s.keepsKeyLimits(tenant)
	done, wait, err := s.replica.Config.Assign(s.node.Now(), tenant, requests, options)
	if item, found := errors.AsType[*replica.AssignError](err); found {
		return nil, nil, &api.ItemError{Index: item.Index, Err: item.Err}
	}
	if err != nil {
		return nil, nil, translate.Error(err)
	}
	table := s.replica.Buckets.Policies().Table(tenant)
	results = make([]wire.Assigned, len(done))
	for i := range done {
		r := &results[i]
		r.Agent = glob.Composed(requests[i].Agent)
		r.Changed = done[i].Before != done[i].After
		r.PeriodEnded = done[i].EndsPeriod
		r.Previous = describeAssignment(table, r.Agent, done[i].Before)
		after := describeAssignment(table, r.Agent, done[i].After)
		if after != nil {
			r.Assignment = *after
		}
		if r.Changed {
			changes = append(changes, api.ObjectChange{
				Kind: wire.ObjectAssignment, Name: r.Agent, Before: r.Previous, After: after, Text: assignedText(r),
				State: replica.Restoration{Earlier: done[i].Before, Later: done[i].After},
			})
		}
	}
	if !options.DryRun {
		api.NoteChanges(ctx, changes...)
	}
	if err := s.node.Durably(ctx, wait, nil); err != nil {
		return nil, nil, err
	}
	sp := s.spendingOf(tenant)
	for i := range done {
		agent := requests[i].Agent
		if results[i].Changed {
			results[i].Effects = sp.creditAfterAssignment(agent, done[i].Before, done[i].After)
		}
		before, _ := table.LookupWith(agent, done[i].Before)
		after, _ := table.LookupWith(agent, done[i].After)
		if !beginsToReplace(before, after) {
			continue
		}
		// The assignment is stored, so a failed read must not look as if it had no effect.
		if results[i].ReplacedLimits, err = s.limitsInRequests(tenant, agent); err != nil {
			results[i].ReplacedLimits = []string{"unknown ones, which the node cannot read"}
		}
	}
	return results, changes, nil
}

// assignedText also covers an undo that changes only the sums of an agent without an assignment.
func assignedText(r *wire.Assigned) string {
	if r.Policy == "" && r.Previous == nil {
		return r.Agent + " has no assignment"
	}
	return r.String()
}

// parsePeriodStart reads the date on which a paid period began. It accepts no time of day: in the
// zone of the limit, that could be the day after the billing day, and grant a second budget each month.
func parsePeriodStart(text string, wallMS int64) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	date, err := time.Parse(time.DateOnly, text)
	if err != nil || date.Year() < 1970 {
		return date, api.Invalid("period_start", "is %.40q, but must be a date without a time, such as 2027-03-05", text)
	}
	if date.AddDate(0, 0, -1).UnixMilli() > wallMS { // Zones in the east are up to a day ahead.
		return date, api.Invalid("period_start", "is %s, which is in the future: state the day on which the running period began", text)
	}
	return date, nil
}

// limitsKeys reports whether a pattern's policy has what putKeyLimits stores. A budget for each
// agent is a plan instead, even if the key of the service has the same pattern.
func limitsKeys(p *ratelimit.Policy) bool {
	isKeyBudget := func(l ratelimit.LimitSpec) bool { return isShared(l) && (l.Window != nil || l.Prepaid) }
	return isNamedForItsAgents(p) && (len(p.AllowedModels) > 0 || slices.ContainsFunc(p.Limits, isKeyBudget))
}

// keepsKeyLimits returns the check that no assignment takes an agent from the policy of a live key.
func (s *Admin) keepsKeyLimits(tenant string) func(agent string, byName *ratelimit.Compiled) error {
	live := sync.OnceValue(func() keysByPolicy { return s.liveKeys(tenant) })
	return func(agent string, byName *ratelimit.Compiled) error {
		name := byName.Policy.Name
		if !limitsKeys(&byName.Policy) || len(live()[name]) == 0 {
			return nil
		}
		return fmt.Errorf("%w: %q would escape the policy %q, which limits the API key %s: change that policy instead, or revoke the key",
			api.ErrConflict, agent, name, access.PrefixOf(live()[name][0].ID))
	}
}

// checkNoneAssigned is the reverse of keepsKeyLimits, for a policy that is about to limit a key.
func (s *Admin) checkNoneAssigned(tenant string, p *ratelimit.Policy) error {
	if !glob.IsPattern(p.Match) || !limitsKeys(p) {
		return nil
	}
	set := s.replica.Buckets.Policies()
	for agent, a := range set.Assignments(tenant).All() {
		if a.Ended || !glob.Match(p.Match, agent) {
			continue
		}
		applied, source := set.Table(tenant).LookupWith(agent, a)
		if source == ratelimit.SourceAssigned && !slices.Contains(applied.Plan.Chain, p.Name) {
			return fmt.Errorf("%w: %q is assigned to the policy %q, and would escape the limits of the key for %q: "+
				"choose a narrower pattern, or unassign the agent", api.ErrConflict, agent, applied.Policy.Name, p.Match)
		}
	}
	return nil
}

// checkNewKeyLimits is checkNoneAssigned for the policies with which a draft begins to limit live keys.
func (s *Admin) checkNewKeyLimits(d *replica.Draft, keys keysByPolicy) error {
	for _, name := range d.Names {
		was, is := d.Earlier(name), d.Later(name)
		didLimit := was != nil && limitsKeys(was)
		if is == nil || didLimit || len(keys[name]) == 0 {
			continue
		}
		if err := s.checkNoneAssigned(d.Tenant, is); err != nil {
			return err
		}
	}
	return nil
}
