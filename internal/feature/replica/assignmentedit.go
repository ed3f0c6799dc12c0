package replica

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// keepAssignments returns an error if an edit of policies takes the effect from an assignment.
func (d *Draft) keepAssignments() error {
	all := d.Before.Assignments(d.Tenant)
	if agents, _ := all.Size(); agents == 0 {
		return nil
	}
	for _, name := range d.Delete {
		if p := d.Earlier(name); p != nil && all.Count(p) > 0 {
			return fmt.Errorf("%w: the policy %q is assigned to agents (%d): give them another one first; clawd agents assignments lists them",
				errkind.Conflict, name, all.Count(p))
		}
	}
	affected := all.All()
	if agents, complete := d.movedAgents(all); complete {
		affected = maps.All(agents)
	}
	before, after := d.Before.Table(d.Tenant), d.After.Table(d.Tenant)
	first := "" // by name, so that all nodes give the same answer
	for agent, a := range affected {
		isEarlier := first == "" || agent < first
		if isEarlier && Obstacle(after, agent, a) != "" && Obstacle(before, agent, a) == "" {
			first = agent
		}
	}
	if first == "" {
		return nil
	}
	return fmt.Errorf("%w: the assignment of %q would lose its effect, because %s", errkind.Conflict, first, Obstacle(after, first, all.Of(first)))
}

// movedAgents returns the agents that an edit may give another policy or team. If complete is false,
// any other agent may be affected, too.
func (d *Draft) movedAgents(all *policy.Assignments) (agents map[string]*ratelimit.Assignment, complete bool) {
	agents = make(map[string]*ratelimit.Assignment)
	for _, name := range d.Names {
		was, is := d.Earlier(name), d.Later(name)
		if policy.AffiliationOf(was) == policy.AffiliationOf(is) && d.NameBefore(name) == name {
			continue
		}
		for _, p := range []*ratelimit.Policy{was, is} {
			if p == nil {
				continue
			}
			if d.Before.ServesMany(d.Tenant, p) || p.Envoy != nil {
				return nil, false
			}
			agent := cmp.Or(p.Match, p.Name)
			agents[agent] = all.Of(agent)
		}
	}
	return agents, true
}

// continueAssignments rewrites the assignments whose own periods an edit of a window would end.
// Like a repair of a policy, such a write loses against every later assignment.
func (cfg *Config) continueAssignments(tx commit.Tx, d *Draft) error {
	all := d.Before.Assignments(d.Tenant)
	continued := d.ContinuedTerms(tx.Now)
	d.rewritten = continued
	if len(continued) == 0 {
		return nil
	}
	var agents []string
	for agent, a := range all.All() {
		if _, found := continued[a]; found {
			agents = append(agents, agent)
		}
	}
	slices.Sort(agents)
	for _, agent := range agents {
		key := policy.AssignmentKey(d.Tenant, agent).Encode()
		have, err := cfg.regs.See(key)
		if err != nil {
			return err
		}
		next, err := registerOf(continued[all.Of(agent)].WithCredit(all.CreditOf(agent)))
		if err != nil {
			return err
		}
		succeed(&next, &have.Register)
		if err := cfg.regs.Offer(tx, key, next, &have); err != nil {
			return err
		}
	}
	return nil
}

// ContinuedTerms returns the assignments that the edit rewrites, each with its new form.
func (d *Draft) ContinuedTerms(now crdt.Instant) map[*ratelimit.Assignment]*ratelimit.Assignment {
	edited := make(map[string]*ratelimit.Policy) // by GroupName
	for _, name := range d.Names {
		if is := d.Later(name); is != nil {
			edited[is.GroupName()] = is
		}
	}
	continued := make(map[*ratelimit.Assignment]*ratelimit.Assignment)
	for _, a := range d.Before.Assignments(d.Tenant).Terms() {
		was, is := d.Before.Table(d.Tenant).ByGroup(a.Policy), edited[a.Policy]
		if was == nil || is == nil {
			continue
		}
		var next *ratelimit.Assignment
		if rewrites, isRestored := d.Restores[is.Name]; isRestored && !rewrites.TooMany {
			next = rewrites.rewind(a)
		} else {
			next = a.AfterEdit(&was.Policy, is, time.UnixMilli(now.Wall))
		}
		if next != nil {
			continued[a] = next
		}
	}
	return continued
}
