package replica

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// Every node has the assignments of a tenant in memory, and a compiled policy for each different
// combination of policy, amounts and periods.
const (
	maxAssignments   = 1_000_000
	maxAssignedTerms = 100_000
)

// Assign is the request to give one agent a policy.
type Assign struct {
	Agent      string
	Policy     string // "" ends the assignment
	Amounts    map[string]ratelimit.Quantity
	MonthStart int
	// PeriodStart has the date on which the paid period began, or is zero.
	PeriodStart time.Time
	// KeepAmounts adds the agent's present amounts to Amounts, if it has this policy already.
	KeepAmounts bool
	// Restores, unless it is nil, replaces all other members but Agent.
	Restores *Restoration
}

// AssignOptions apply to all requests of one call.
type AssignOptions struct {
	DryRun bool
	// AwaitsPolicies makes a dry run of restorations ignore the present policies, which the caller will restore first.
	AwaitsPolicies bool
	// Check may refuse to take an agent from the policy of its name.
	Check func(agent string, byName *ratelimit.Compiled) error
}

// Assigned is the result of an Assign. Before and After are nil if the agent has no record.
type Assigned struct {
	Before, After *ratelimit.Assignment
	// EndsPeriod reports that the stated date has ended a running period.
	EndsPeriod bool

	key crdt.RegisterKey
	reg crdt.Register
}

// AssignError says which request has failed.
type AssignError struct {
	Index int
	Err   error
}

func (e *AssignError) Error() string { return e.Err.Error() }

// Unwrap returns the cause.
func (e *AssignError) Unwrap() error { return e.Err }

// Assign changes the assignments of different agents, in one flush. They take effect here at once,
// and on other nodes when they receive them. After an error, nothing has changed.
func (cfg *Config) Assign(now crdt.Instant, tenant string, list []Assign, o AssignOptions) ([]Assigned, commit.Wait, error) {
	tx := cfg.node.Begin(now)
	defer tx.End()
	set := cfg.buckets.Policies()
	results := make([]Assigned, len(list))
	for i := range list {
		var err error
		if results[i], err = cfg.draftAssignment(now, set, tenant, &list[i], &o); err != nil {
			return nil, commit.Wait{}, &AssignError{i, err}
		}
	}
	if err := checkRoom(set.Assignments(tenant), results); err != nil || o.DryRun {
		return results, commit.Wait{}, err
	}
	if err := cfg.regs.Admit(now, tenant); err != nil {
		return nil, commit.Wait{}, err
	}
	for i := range results {
		r := &results[i]
		// An unchanged assignment is written again, so that it wins against an earlier change that is
		// still on its way here. One that keeps the amounts must not: that change may set an amount.
		if list[i].KeepAmounts && r.Before == r.After {
			continue
		}
		if err := cfg.regs.Put(tx, r.key.Encode(), r.reg, 0); err != nil {
			cfg.node.Store.Fail(err) // only the disk fails here, and a part must not reach the peers
			return nil, commit.Wait{}, err
		}
	}
	return results, cfg.node.RequestFlush(), nil
}

func (cfg *Config) draftAssignment(now crdt.Instant, set *policy.Set, tenant string, in *Assign, o *AssignOptions) (out Assigned, err error) {
	table, all := set.Table(tenant), set.Assignments(tenant)
	out.key = policy.AssignmentKey(tenant, in.Agent)
	if err := crdt.ValidName(out.key.Name); err != nil {
		return out, err
	}
	have := all.Of(in.Agent)
	out.Before = have.WithCredit(all.CreditOf(in.Agent))
	if in.Restores != nil {
		if in, err = restore(table, in, o, &out); err != nil {
			return out, err
		}
	}
	if in == nil { // The restoration needs no ordinary request.
		out.reg, err = registerOf(out.After)
		return out, err
	}
	target, next, err := wantedAssignment(table, in, have, o)
	if err != nil {
		return out, err
	}
	applied, _ := table.LookupWith(in.Agent, have)
	change := ratelimit.Change{Before: &applied.Policy, Replaced: out.Before, Now: time.UnixMilli(now.Wall), PeriodStart: in.PeriodStart}
	var failed error
	change.Spent = func(key string) int64 {
		rule := applied.Plan.ByKey(ratelimit.ScopeAgent, key)
		if rule == nil { // only in a damaged assignment
			return 0
		}
		spent, err := cfg.buckets.Spent(now, &ratelimit.Request{Tenant: tenant, Agent: in.Agent}, rule)
		failed = cmp.Or(failed, err)
		return spent
	}
	out.After = out.Before
	out.EndsPeriod = change.EndsPeriod()
	if !statesTheSame(have, next) || out.EndsPeriod {
		next.Continue(&target.Policy, change)
		out.After = next
	}
	out.reg, err = registerOf(out.After)
	return out, cmp.Or(failed, err)
}

// statedAssignment returns the assignment of a policy that a request states. have may be nil.
func statedAssignment(p *ratelimit.Policy, in *Assign, have *ratelimit.Assignment) (*ratelimit.Assignment, error) {
	amounts := make(map[string]ratelimit.Quantity)
	hasPolicy := have != nil && !have.Ended && have.Policy == p.GroupName()
	if in.KeepAmounts && hasPolicy {
		maps.Copy(amounts, have.AmountsIn(p))
	}
	maps.Copy(amounts, in.Amounts)
	if in.MonthStart != 0 || in.PeriodStart.IsZero() {
		return ratelimit.NewAssignment(p, amounts, in.MonthStart)
	}
	// With the policy's day, the agent would renew twice a month: on that day, and on each stated date.
	day := in.PeriodStart.Day()
	if endsMonth := in.PeriodStart.AddDate(0, 0, 1).Day() == 1; endsMonth && have != nil {
		day = max(day, have.MonthStart) // The day 31 falls on 30 April.
	}
	next, err := ratelimit.NewAssignment(p, amounts, day)
	if bad, found := errors.AsType[*ratelimit.FieldError](err); found && bad.Field == "month_start" {
		bad.Field = "period_start"
	}
	return next, err
}

// wantedAssignment returns the policy that a request asks for, and its assignment without sums.
func wantedAssignment(
	table *ratelimit.Table, in *Assign, have *ratelimit.Assignment, o *AssignOptions,
) (*ratelimit.Compiled, *ratelimit.Assignment, error) {
	byName, _ := table.LookupWith(in.Agent, nil)
	if in.Policy == "" {
		return byName, &ratelimit.Assignment{Policy: byName.Policy.GroupName(), Ended: true}, nil
	}
	target := table.Named(in.Policy)
	if target == nil {
		return nil, nil, &ratelimit.FieldError{
			Field: "policy", Reason: fmt.Sprintf("is %q, which does not exist: create it first, or choose one from clawd policy list", in.Policy),
		}
	}
	isTeam := target.Policy.Team || table.IsParent(in.Policy) && len(table.Shared(in.Policy)) > 0
	if isTeam {
		return nil, nil, fmt.Errorf("%w: %q is a team, whose members share its limits: use clawd team add, or assign another policy",
			errkind.Conflict, in.Policy)
	}
	next, err := statedAssignment(&target.Policy, in, have)
	if err != nil {
		return nil, nil, err
	}
	if obstacle := Obstacle(table, in.Agent, next); obstacle != "" {
		return nil, nil, fmt.Errorf("%w: the assignment of %q would have no effect, because %s", errkind.Conflict, in.Agent, obstacle)
	}
	if o.Check != nil && target != byName {
		err = o.Check(in.Agent, byName)
	}
	return target, next, err
}

// statesTheSame compares what a caller states of two assignments. have may be nil.
func statesTheSame(have, next *ratelimit.Assignment) bool {
	if have == nil || have.Ended {
		return next.Ended
	}
	samePolicy := !next.Ended && have.Policy == next.Policy
	return samePolicy && have.MonthStart == next.MonthStart && maps.Equal(have.Amounts, next.Amounts)
}

// registerOf returns a tombstone if nothing of an assignment needs to be remembered.
func registerOf(a *ratelimit.Assignment) (crdt.Register, error) {
	if a.IsEmpty() {
		return crdt.Register{Deleted: true}, nil
	}
	value, err := json.Marshal(a)
	return crdt.Register{Value: value}, err
}

// checkRoom never refuses the end of an assignment.
func checkRoom(all *policy.Assignments, results []Assigned) error {
	newAgents, newTerms := 0, make(map[string]bool)
	for i := range results {
		r := &results[i]
		if r.After == nil || r.After.Ended {
			continue
		}
		if r.Before == nil {
			newAgents++
		}
		if terms := all.NewTerms(r.reg.Value); terms != "" {
			newTerms[terms] = true
		}
	}
	switch agents, terms := all.Size(); {
	case newAgents > 0 && agents+newAgents > maxAssignments:
		return fmt.Errorf("%w: a tenant can have %d assignments: give the most common policy a pattern, and unassign and delete former customers",
			errkind.Conflict, maxAssignments)
	case len(newTerms) > 0 && terms+len(newTerms) > maxAssignedTerms:
		return fmt.Errorf("%w: the assignments of a tenant can have %d different combinations of amounts and periods: round the amounts",
			errkind.Conflict, maxAssignedTerms)
	}
	return nil
}

// Obstacle returns why an assignment has no effect under some policies, with the remedy, or "".
func Obstacle(table *ratelimit.Table, agent string, a *ratelimit.Assignment) string {
	if a == nil || a.Ended {
		return ""
	}
	byName, source := table.LookupWith(agent, &ratelimit.Assignment{Policy: a.Policy})
	assigned := table.ByGroup(a.Policy)
	switch {
	case source == ratelimit.SourceAssigned:
		return ""
	case assigned == nil:
		return fmt.Sprintf("the policy %q was deleted: create it again, or assign another one", a.Policy)
	case source == ratelimit.SourceExact:
		return fmt.Sprintf("the policy %q is for exactly this name, and applies first: keep either that policy or the assignment",
			byName.Policy.Name)
	}
	return fmt.Sprintf("it cannot change the agent's team: give the policies %q and %q the same parent", byName.Policy.Name, assigned.Policy.Name)
}

// ForgetSums deletes an ended assignment and all kept credit, for an agent that is deleted with its
// sums. It does not request a flush.
func (cfg *Config) ForgetSums(now crdt.Instant, tenant, agent string) error {
	tx := cfg.node.Begin(now)
	defer tx.End()
	all := cfg.buckets.Policies().Assignments(tenant)
	a := all.Of(agent)
	switch {
	case a == nil, !a.Ended && len(all.CreditOf(agent)) == 0:
		return nil
	case a.Ended:
		a = nil
	}
	reg, err := registerOf(a)
	if err != nil {
		return err
	}
	return cfg.regs.Put(tx, policy.AssignmentKey(tenant, agent).Encode(), reg, 0)
}

// EachAssignment calls fn with the stored assignments whose agents have a prefix, in the order of
// their names and after the given one, until fn returns false.
func (cfg *Config) EachAssignment(tenant, prefix, after string, fn func(agent string, a *ratelimit.Assignment) bool) error {
	all := cfg.buckets.Policies().Assignments(tenant)
	keyOf := func(agent string) string { return policy.AssignmentKey(tenant, agent).Encode() }
	head := len(keyOf(""))
	return cfg.node.Store.Registers(keyOf(prefix), keyOf(after), func(key string, _ crdt.Register) bool {
		a := all.Of(key[head:])
		return a == nil || a.Ended || fn(key[head:], a)
	})
}
