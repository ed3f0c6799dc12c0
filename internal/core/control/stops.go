package control

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// Stop keeps an agent, or all agents that a pattern matches, from beginning calls. It precedes
// every policy.
type Stop struct {
	Agent  string `json:"-"` // name or pattern
	Reason string `json:"reason"`
	By     string `json:"by,omitempty"` // the caller who stopped it, if callers have API keys
	At     int64  `json:"at"`           // unix ms
	// Team makes the stop apply to all agents below the policy with its name.
	Team bool `json:"team,omitempty"`
	// SuspendedAt is when the person was suspended, in unix ms; see Suspend.
	SuspendedAt int64 `json:"suspended_at,omitempty"`
	// ByName reports that an administrator has named the person, so no import ends the suspension.
	ByName bool `json:"by_name,omitempty"`
	// IsBreak reports that nobody has stopped the agent: it has lost its team or its budget; see
	// policy.Break.
	IsBreak bool `json:"-"`
}

// StoppedPolicy is the name in the place of a policy in decisions about stopped agents.
const StoppedPolicy = "stopped"

// StopPause is the time after which a stopped agent may ask again. It bounds the time until a
// resumed agent continues.
const StopPause = 30 * time.Second

// Deny returns the decision about a call of a stopped agent.
func (s *Stop) Deny(q *ratelimit.Request) ratelimit.Decision {
	return ratelimit.Decision{
		Cause:  ratelimit.CauseStopped,
		Policy: StoppedPolicy, Tokens: q.Tokens, RetryAfter: StopPause, Reset: StopPause, Window: StopPause, Reason: s.Reason,
	}
}

// Stops has the stops and suspensions of all tenants.
type Stops struct {
	regs     *register.Store
	policies *atomic.Pointer[policy.Set]
	tenants  atomic.Pointer[stopTable] // nil if no agent is stopped
}

// NewStops returns an empty set of stops. The policies say which agents belong to a stopped team.
func NewStops(regs *register.Store, policies *atomic.Pointer[policy.Set]) *Stops {
	return &Stops{regs: regs, policies: policies}
}

// Space returns the space of the registers from which the stops are loaded.
func (t *Stops) Space() register.Space {
	return register.Space{ID: crdt.SpaceStop, Load: true, Changed: t.changed, Collect: register.Tombstones}
}

// stopTable has the stops of all tenants that have any. It is immutable.
type stopTable map[string]tenantStops

type tenantStops struct {
	byName   map[string]*Stop
	match    func() *glob.Table[*Stop] // built on first use, because an import changes thousands of stops
	hasTeams bool                      // one of the stops may be that of a team
}

// Of returns the stop that applies to an agent, or nil. Every decision asks, and there are hardly
// ever any stops.
func (t *Stops) Of(tenant, agent string) *Stop {
	if !t.Any() {
		return nil
	}
	return t.find(tenant, agent)
}

// Any reports whether an agent of any tenant may be stopped.
func (t *Stops) Any() bool { return t.tenants.Load() != nil || t.policies.Load().HasBreaks() }

func (t *Stops) find(tenant, agent string) *Stop {
	if stops := t.tenants.Load(); stops != nil {
		if stop := stops.of(t.policies.Load(), tenant, agent); stop != nil {
			return stop
		}
	}
	b := t.policies.Load().BreakOf(tenant, agent)
	if b == nil {
		return nil
	}
	return &Stop{Agent: b.Name, Reason: b.Cause + "; an administrator repairs this with: " + b.Command, IsBreak: true}
}

func (t *stopTable) of(policies *policy.Set, tenant, agent string) *Stop {
	of, ok := (*t)[tenant]
	if !ok {
		return nil
	}
	if stop, _, _ := of.match().Lookup(agent); stop != nil || !of.hasTeams {
		return stop
	}
	c, _ := policies.Table(tenant).Lookup(agent)
	for _, team := range c.Plan.Chain {
		if stop := of.byName[team]; stop != nil && stop.Team {
			return stop
		}
	}
	return nil
}

// changed replaces the stops of a tenant.
func (t *Stops) changed(_ commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	next := make(stopTable)
	if have := t.tenants.Load(); have != nil {
		next = maps.Clone(*have)
	}
	byName := maps.Clone(next[k.Tenant].byName)
	hasTeams := next[k.Tenant].hasTeams
	delete(byName, k.Name)
	if !reg.Deleted {
		if byName == nil {
			byName = make(map[string]*Stop)
		}
		stop := &Stop{Agent: k.Name}
		if json.Unmarshal(reg.Value, stop) != nil {
			t.regs.NoteUnreadable() // the agent stays stopped: a newer node has written more than this one reads
		}
		byName[k.Name] = stop
		hasTeams = hasTeams || stop.Team
	}
	delete(next, k.Tenant)
	if len(byName) > 0 {
		match := sync.OnceValue(func() *glob.Table[*Stop] {
			entries := make([]glob.Entry[*Stop], 0, len(byName))
			for name, stop := range byName {
				entries = append(entries, glob.Entry[*Stop]{Pattern: name, Name: name, Value: stop})
			}
			return glob.NewTable(entries)
		})
		next[k.Tenant] = tenantStops{byName, match, hasTeams}
	}
	if len(next) == 0 {
		t.tenants.Store(nil)
		return
	}
	t.tenants.Store(&next)
}

func stopKey(tenant, agent string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceStop, Tenant: tenant, Name: agent}
}

// Stop stops an agent, or all agents that a pattern matches: here at once, and on the other nodes
// when they receive it. A repeated call replaces the reason.
func (t *Stops) Stop(now crdt.Instant, tenant string, s Stop) (stored Stop, wait commit.Wait, err error) {
	s.At = now.Wall
	_, wait, err = t.regs.Update(now, stopKey(tenant, s.Agent), func(have crdt.Register, found bool) (crdt.Register, error) {
		if before := new(Stop); found && !have.Deleted && json.Unmarshal(have.Value, before) == nil {
			s.At = before.At
			s.Team = s.Team || before.Team
			s.SuspendedAt = before.SuspendedAt
			s.ByName = before.ByName
		}
		value, err := json.Marshal(s)
		return crdt.Register{Value: value}, err
	})
	return s, wait, err
}

// Resume ends the stop of exactly this name or pattern.
func (t *Stops) Resume(now crdt.Instant, tenant, agent string) (wait commit.Wait, err error) {
	_, wait, err = t.regs.Update(now, stopKey(tenant, agent), func(have crdt.Register, found bool) (crdt.Register, error) {
		if found && !have.Deleted {
			return crdt.Register{Deleted: true}, nil
		}
		return have, notStopped(agent, t.Of(tenant, agent))
	})
	return wait, err
}

// notStopped explains that an agent has no stop of its own. other is a stop that applies, or nil.
func notStopped(agent string, other *Stop) error {
	err := fmt.Errorf("a stop of agent %q: %w", agent, errkind.NotFound)
	switch {
	case other == nil:
		return err
	case other.IsBreak:
		return fmt.Errorf("%w; it is denied because %s", err, other.Reason)
	case other.Team:
		return fmt.Errorf("%w; its team %q is stopped, and must be resumed as a whole", err, other.Agent)
	}
	return fmt.Errorf("%w; it is stopped by the pattern %q, which must be resumed as a whole", err, other.Agent)
}

// List returns up to limit stops of a tenant in the order of their names, after the given one.
func (t *Stops) List(tenant, prefix, after string, limit int) (list []Stop) {
	stops := t.tenants.Load()
	if stops == nil {
		return nil
	}
	byName := (*stops)[tenant].byName
	for _, name := range slices.Sorted(maps.Keys(byName)) {
		if name > after && strings.HasPrefix(name, prefix) {
			list = append(list, *byName[name])
			if len(list) == limit {
				break
			}
		}
	}
	return list
}
