package bucket

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
)

// measureBudget sets the size and the remainder of a budget, and returns the most that a call can take of it. The size of a prepaid
// balance is what it had after its last top-up.
func (d *debit) measureBudget() (most int64) {
	rule, spent, extra := d.rule, d.c.spent(), d.c.extra().topUps
	d.left = rule.Budget.Left(rule.Size, d.period, spent, &d.before) + extra.Amount()
	d.size = d.left + spent
	if rule.Prepaid() {
		d.size = max(d.size-min(extra.Spent(), spent), 0)
	}
	return rule.Budget.Most(rule.Size + extra.Amount())
}

// noteSpendingLocked is called before the sum of a bucket changes. It keeps the trend of a budget, and has its warnings checked.
func (t *Table) noteSpendingLocked(c *cell, now crdt.Instant) {
	rule := c.policy.Rule
	if rule == nil || rule.Budget == nil || rule.Quiet {
		return
	}
	if len(rule.WarnAt) > 0 {
		t.watchLocked(c)
	}
	x := c.needExtra()
	if x.trend == nil {
		x.trend = new(ratelimit.Trend)
	}
	x.trend.Observe(ratelimit.Reading{At: now.Wall, Spent: c.spent()}, rule.Budget.PeriodAt(now.Wall)) // a merge begins no period
}

// readings returns the consumption of a budget without the open holds that the debit knows, and the reading for its forecast.
func (d *debit) readings(now crdt.Instant) (reading, earlier ratelimit.Reading) {
	var trend ratelimit.Trend
	if have := d.c.extra().trend; have != nil {
		trend = *have
	}
	began := d.began
	if d.period.Endless() {
		began = 0
	}
	reading = ratelimit.Reading{At: now.Wall, Spent: d.c.spent() - d.held}
	return reading, trend.Since(reading, d.period, began)
}

// withLimit finds the bucket of d.rule for the agent of q, which a group's limit does not need. It measures a budget, and calls fn with
// the shard locked.
func (t *Table) withLimit(now crdt.Instant, q *ratelimit.Request, d *debit, fn func(*debit)) error {
	var space [keySpace]byte
	var owner []byte
	var hash uint64
	if d.rule.Scope == ratelimit.ScopeGroup {
		var at int
		owner = appendGroup(space[:0], q.Tenant, d.rule.Group)
		at, hash = t.locateGroup(owner, q.Tenant, d.rule.Group)
		d.sh = &t.shards[at]
	} else {
		owner = t.appendBucketCellKey(space[:0], q.Tenant, q.Agent)
		d.sh, hash = t.locateOwner(owner[:ownerLen(q)])
	}
	d.sh.mu.Lock()
	defer d.sh.mu.Unlock()
	if err := t.findBucket(d, hash, owner, now, q); err != nil {
		return err
	}
	switch {
	case d.rule.Budget == nil:
	case d.rule.Closed():
		d.left = -d.c.spent()
	default:
		d.measureBudget()
	}
	fn(d)
	return nil
}

// Budget returns the state of one budget of q's agent or of a group, in which open holds count as consumed. It loads no bucket into
// memory, and does not take the state lock.
func (t *Table) Budget(now crdt.Instant, q *ratelimit.Request, rule *ratelimit.Rule) (s ratelimit.LimitState, err error) {
	err = t.withLimit(now, q, &debit{rule: rule, peeks: true}, func(d *debit) { s = t.stateOf(d, now, q.Tenant, false) })
	return s, err
}

// SettledBudget is Budget with the amount of the open holds, which then do not count for the forecast.
func (t *Table) SettledBudget(now crdt.Instant, q *ratelimit.Request, rule *ratelimit.Rule) (s ratelimit.LimitState, err error) {
	tx := t.node.Begin(now)
	defer tx.End()
	t.opts.Holds.Expire(tx)
	err = t.withLimit(now, q, &debit{rule: rule, peeks: true}, func(d *debit) {
		d.held = t.opts.Holds.Amount(d.c.key())
		s = t.stateOf(d, now, q.Tenant, false)
	})
	return s, err
}

// IsAgent reports whether an agent of a name has consumed anything. Unlike HasAgent, it does not mistake the limits of a policy with
// that name, or a bucket that was only looked at, for consumption.
func (t *Table) IsAgent(tenant, name string) (bool, error) {
	if name == "" {
		return false, nil
	}
	names, err := t.agentNames(tenant, name+"\x00", "", 1)
	return len(names) > 0, err
}

// namesPerScan is the number of names that BudgetOwners has in memory, beside those of policies and top-ups.
const namesPerScan = 4096

// firstScan is the number of names with which BudgetOwners begins, since most pages are short.
const firstScan = 16

// BudgetOwners calls fn with the names that may have budgets, in order and from the given one on, until it returns false. agent is
// false for the name of a policy that no agent has. An agent is known by its consumption, a top-up, or a policy for just its name.
func (t *Table) BudgetOwners(tenant, from string, fn func(name string, agent bool) bool) error {
	isAgent := t.namedOwners(tenant)
	if found, err := t.IsAgent(tenant, from); err != nil {
		return err
	} else if found {
		isAgent[from] = true // the scan begins after it
	}
	var named []string
	for name := range isAgent {
		if name >= from {
			named = append(named, name)
		}
	}
	slices.Sort(named)
	prefixes, _ := t.budgetPrefixes(tenant)
	for after, limit := from, firstScan; len(prefixes) > 0; limit = min(2*limit, namesPerScan) {
		var used []string
		if passed := after > prefixes[0] && !strings.HasPrefix(after, prefixes[0]); !passed {
			var err error
			if used, err = t.agentNames(tenant, prefixes[0], after, limit); err != nil {
				return err
			}
		}
		if len(used) < limit {
			prefixes = prefixes[1:]
		}
		for _, after = range used {
			for ; len(named) > 0 && named[0] <= after; named = named[1:] {
				if named[0] < after && !fn(named[0], isAgent[named[0]]) {
					return nil
				}
			}
			if !fn(after, true) {
				return nil
			}
		}
	}
	for _, name := range named {
		if !fn(name, isAgent[name]) {
			break
		}
	}
	return nil
}

// SpendingOwners returns those results of BudgetOwners whose budgets may be in use. If complete is
// false, any other name may have a used budget, too.
func (t *Table) SpendingOwners(now crdt.Instant, tenant string) (isAgent map[string]bool, complete bool, err error) {
	isAgent = t.namedOwners(tenant)
	prefixes, empty := t.budgetPrefixes(tenant)
	if len(prefixes) == 0 || empty {
		return isAgent, !empty, nil
	}
	complete, err = t.spendingAgents(now, tenant, prefixes, func(agent string) { isAgent[agent] = true })
	return isAgent, complete, err
}

// namedOwners returns the names of policies and of agents with top-ups, and which of them are agents.
func (t *Table) namedOwners(tenant string) (isAgent map[string]bool) {
	set := t.policies.Load()
	table, policies := set.Table(tenant), set.Policies(tenant)
	isAgent = map[string]bool{table.Default().Policy.Name: false}
	for i := range policies {
		p := &policies[i]
		isAgent[p.Name] = p.Match == "" && !table.IsParent(p.Name)
	}
	for _, key := range t.TopUps.Buckets(tenant) {
		if agent, ok := t.listed(key, ""); ok {
			isAgent[agent] = true
		}
	}
	return isAgent
}

// budgetPrefixes returns how the other agents with budgets of their own begin, in order and without
// overlaps. empty reports that such a budget has the size 0, so that it is exhausted without any use.
func (t *Table) budgetPrefixes(tenant string) (prefixes []string, empty bool) {
	set := t.policies.Load()
	table, policies := set.Table(tenant), set.Policies(tenant)
	var all []string
	add := func(c *ratelimit.Compiled, pattern string) {
		for _, r := range c.Plan.Rules {
			if r.Budget != nil && r.Scope == ratelimit.ScopeAgent {
				all = append(all, literalPrefix(pattern))
				empty = empty || r.Size == 0 || r.Closed()
			}
		}
	}
	add(table.Default(), "*")
	for i := range policies {
		p := &policies[i]
		if p.Match != "" || table.IsParent(p.Name) {
			add(table.Named(p.Name), cmp.Or(p.Match, p.Name))
		}
		if p.Envoy != nil && p.Envoy.Alias != "" {
			add(table.Named(p.Name), p.Envoy.Alias)
		}
	}
	slices.Sort(all)
	for _, prefix := range all {
		if len(prefixes) == 0 || !strings.HasPrefix(prefix, prefixes[len(prefixes)-1]) {
			prefixes = append(prefixes, prefix)
		}
	}
	return prefixes, empty
}

// literalPrefix returns how all names begin that match a pattern. An accented letter has two
// spellings, and the second one begins with a plain letter.
func literalPrefix(pattern string) string {
	for i, r := range pattern {
		if r == '*' || r == '?' {
			return pattern[:i]
		}
		if r >= utf8.RuneSelf {
			return pattern[:max(i-1, 0)]
		}
	}
	return pattern
}
