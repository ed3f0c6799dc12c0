package policy

import (
	"encoding/json"
	"hash/maphash"
	"iter"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/ratelimit"
)

// Assignments has the assignments of one tenant. All generations of a Set share it, because one
// assignment must neither copy the others nor make all buckets look their policy up again.
// Calls of Follow must not be concurrent with each other. All other calls may be.
//
// An assignment puts one agent under a policy, or gives it its own amounts. Agents with equal terms
// share one copy of them. The kept credit, which is the starting credit that an agent keeps of
// earlier policies, differs for each agent, and so is stored apart. An assignment that has ended
// can remain, to remember the budgets whose periods still run.
//
// The invariant is that terms has exactly the terms that some agent has, each with the number of
// its agents. If 1,000 agents have the same assignment, terms has one entry with 1,000, which goes
// when the last of them changes. Only Follow changes these counts.
type Assignments struct {
	shards atomic.Pointer[[assignmentShards]assignmentShard] // nil until the first assignment

	mu       sync.Mutex
	terms    map[string]*sharedTerms // by their encoding
	byPolicy map[string]int          // agents whose assignment has not ended, by GroupName
	agents   int
}

// assignmentShards keeps a walk over all agents from delaying decisions.
const assignmentShards = 256

type assignmentShard struct {
	mu      sync.RWMutex
	byAgent map[string]*sharedTerms
	credit  map[string]ratelimit.KeptCredit // of the agents that have some
}

// sharedTerms is one assignment for all agents that have it. It has no kept credit.
type sharedTerms struct {
	ratelimit.Assignment
	encoded string
	agents  int
}

var assignmentSeed = maphash.MakeSeed()

// AssignmentKey returns the register of an agent's assignment. Unicode can write an accented letter
// as one character or as two, and both spellings of a name have the same register.
func AssignmentKey(tenant, agent string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceAssignment, Tenant: tenant, Name: glob.Composed(agent)}
}

// Assignments returns the assignments of a tenant.
func (s *Set) Assignments(tenant string) *Assignments {
	tenant = storedTenant(tenant)
	all, found := s.assignments.Load(tenant)
	if !found {
		all, _ = s.assignments.LoadOrStore(strings.Clone(tenant), new(Assignments))
	}
	return all.(*Assignments)
}

// ServesMany reports whether a policy is for any number of agents: by a pattern, or by assignments.
func (s *Set) ServesMany(tenant string, p *ratelimit.Policy) bool {
	return glob.IsPattern(p.Match) || s.Assignments(tenant).Count(p) > 0
}

// IsAgentsOwn reports whether a policy is only for the agent of its name.
func (s *Set) IsAgentsOwn(tenant string, p *ratelimit.Policy) bool {
	return p.Match == "" && !s.Table(tenant).IsParent(p.Name) && !s.ServesMany(tenant, p)
}

// WithAmountsOf returns the set whose MinCapacity covers an assignment, which may be nil.
// MinCapacity must not exceed the capacity of any limit of tokens, because a batch skips the check
// of capacities for requests up to that size. A Set is shared, so a lower value needs a copy.
//
// If the smallest policy has 100 tokens, and an assignment gives an agent 10, MinCapacity becomes
// 10. minAssigned passes the 10 on to all later sets, even after that assignment is gone. A value
// that is too low only costs checks.
func (s *Set) WithAmountsOf(a *ratelimit.Assignment) *Set {
	if a == nil {
		return s
	}
	for _, o := range a.Amounts {
		if size := o.Unit.Amount(o.Amount); o.Unit == ratelimit.Tokens && size > 0 && size < s.minAssigned {
			s = new(*s)
			s.minAssigned = size
			s.MinCapacity = min(s.MinCapacity, size)
		}
	}
	return s
}

// CountAssigned returns the number of assigned agents of all tenants.
func (s *Set) CountAssigned() (n int) {
	for _, value := range s.assignments.Range {
		all := value.(*Assignments)
		all.mu.Lock()
		for _, agents := range all.byPolicy {
			n += agents
		}
		all.mu.Unlock()
	}
	return n
}

func (all *Assignments) shardOf(agent string) *assignmentShard {
	return &all.shards.Load()[maphash.String(assignmentSeed, agent)%assignmentShards]
}

// Of returns the assignment of an agent, which may have ended, or nil.
func (all *Assignments) Of(agent string) *ratelimit.Assignment {
	if all.shards.Load() == nil {
		return nil
	}
	agent = glob.Composed(agent)
	sh := all.shardOf(agent)
	sh.mu.RLock()
	terms := sh.byAgent[agent]
	sh.mu.RUnlock()
	if terms == nil {
		return nil
	}
	return &terms.Assignment
}

// CreditOf returns the starting credit that an agent keeps of earlier policies.
func (all *Assignments) CreditOf(agent string) ratelimit.KeptCredit {
	if all.shards.Load() == nil {
		return nil
	}
	agent = glob.Composed(agent)
	sh := all.shardOf(agent)
	sh.mu.RLock()
	defer sh.mu.RUnlock()
	return sh.credit[agent]
}

// KeptCredit returns the least starting credit of a bucket with a prepaid rule, or 0. The caller
// uses the greater of this amount and the starting credit of the rule.
//
// A prepaid limit is a balance: the starting credit plus the top-ups, minus all that the agent has
// ever spent. An agent that changes its policy keeps the part of the credit that it has spent.
// Suppose that it spends $30 of a trial's $100, buys $20, and moves to a policy without credit. It
// keeps $30, and has $30 + $20 − $30 = $20. Otherwise it would have −$10, and repay the trial.
func (s *Set) KeptCredit(key string, rule *ratelimit.Rule) int64 {
	k, err := crdt.ParseBucketKey(key)
	if err != nil || k.Limit.Scope != crdt.ScopeAgent {
		return 0
	}
	return s.Assignments(k.Tenant).CreditOf(k.Agent).For(rule)
}

// Follow applies the register of an agent, which stores its assignment. An unreadable register
// counts as no assignment.
func (all *Assignments) Follow(agent string, reg *crdt.Register) (readable bool) {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.shards.Load() == nil {
		all.terms = make(map[string]*sharedTerms)
		all.byPolicy = make(map[string]int)
		all.shards.Store(new([assignmentShards]assignmentShard))
	}
	var next *sharedTerms
	var credit ratelimit.KeptCredit
	if !reg.Deleted {
		next, credit = all.decodeLocked(reg.Value)
	}
	// Count the new terms first. If they equal the replaced ones, their count would otherwise reach
	// 0, which deletes them from all.terms.
	all.countLocked(next, 1)
	all.countLocked(all.shardOf(agent).swap(agent, next, credit), -1)
	return reg.Deleted || next != nil
}

func (sh *assignmentShard) swap(agent string, next *sharedTerms, credit ratelimit.KeptCredit) (replaced *sharedTerms) {
	sh.mu.Lock()
	defer sh.mu.Unlock()
	replaced = sh.byAgent[agent]
	delete(sh.credit, agent)
	if next == nil {
		delete(sh.byAgent, agent)
		return replaced
	}
	if sh.byAgent == nil {
		sh.byAgent = make(map[string]*sharedTerms)
		sh.credit = make(map[string]ratelimit.KeptCredit)
	}
	agent = strings.Clone(agent) // the name may be a part of a whole page
	sh.byAgent[agent] = next
	if len(credit) > 0 {
		sh.credit[agent] = credit
	}
	return replaced
}

// decodeLocked returns the shared terms of a stored assignment, or nil, and the agent's own credit.
// New terms enter all.terms without an agent, so the caller must count them.
func (all *Assignments) decodeLocked(value []byte) (*sharedTerms, ratelimit.KeptCredit) {
	// The keys of all.terms are encoded without credit, so a value that equals one has no credit.
	if terms := all.terms[string(value)]; terms != nil {
		return terms, nil
	}
	terms, credit := splitTerms(value)
	if terms == nil {
		return nil, nil
	}
	if known := all.terms[terms.encoded]; known != nil {
		return known, credit
	}
	all.terms[terms.encoded] = terms
	return terms, credit
}

// splitTerms decodes a stored assignment. The terms are nil if it is unreadable.
func splitTerms(value []byte) (*sharedTerms, ratelimit.KeptCredit) {
	terms := new(sharedTerms)
	if json.Unmarshal(value, &terms.Assignment) != nil || terms.Validate() != nil {
		return nil, nil
	}
	credit := terms.TakeCredit()
	if len(credit) > 0 {
		var err error
		if value, err = json.Marshal(&terms.Assignment); err != nil {
			return nil, nil
		}
	}
	terms.encoded = string(value)
	return terms, credit
}

// countLocked adds change to the number of agents that have some terms, which may be nil. An ended
// assignment counts as an agent in memory, but not for its policy. terms.Policy is the policy's
// GroupName, which a rename keeps.
func (all *Assignments) countLocked(terms *sharedTerms, change int) {
	if terms == nil {
		return
	}
	all.agents += change
	terms.agents += change
	if terms.agents == 0 {
		delete(all.terms, terms.encoded)
	}
	if !terms.Ended {
		all.byPolicy[terms.Policy] += change
	}
	if all.byPolicy[terms.Policy] == 0 {
		delete(all.byPolicy, terms.Policy)
	}
}

// Count returns the number of agents that are assigned to a policy.
func (all *Assignments) Count(p *ratelimit.Policy) int {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byPolicy[p.GroupName()]
}

// Size returns the numbers of agents and of different terms in memory, with the ended ones.
func (all *Assignments) Size() (agents, terms int) {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.agents, len(all.terms)
}

// NewTerms returns the terms of a stored assignment if no agent has them yet, and otherwise "".
func (all *Assignments) NewTerms(value []byte) string {
	if all.hasTerms(string(value)) {
		return ""
	}
	terms, _ := splitTerms(value)
	if terms == nil || all.hasTerms(terms.encoded) {
		return ""
	}
	return terms.encoded
}

func (all *Assignments) hasTerms(encoded string) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.terms[encoded] != nil
}

// Terms returns each different assignment once, in no order.
func (all *Assignments) Terms() []*ratelimit.Assignment {
	all.mu.Lock()
	defer all.mu.Unlock()
	list := make([]*ratelimit.Assignment, 0, len(all.terms))
	for _, terms := range all.terms {
		list = append(list, &terms.Assignment)
	}
	return list
}

// All yields the agents with their assignments, in no order. The loop's body runs without a lock.
func (all *Assignments) All() iter.Seq2[string, *ratelimit.Assignment] {
	type entry struct {
		agent string
		terms *sharedTerms
	}
	return func(yield func(string, *ratelimit.Assignment) bool) {
		shards := all.shards.Load()
		if shards == nil {
			return
		}
		var entries []entry
		for i := range shards {
			sh := &shards[i]
			entries = entries[:0]
			sh.mu.RLock()
			for agent, terms := range sh.byAgent {
				entries = append(entries, entry{agent, terms})
			}
			sh.mu.RUnlock()
			for _, e := range entries {
				if !yield(e.agent, &e.terms.Assignment) {
					return
				}
			}
		}
	}
}
