package replica

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// ErrParent reports that another policy has this one as its parent.
var ErrParent = errkind.New(errkind.Conflict, "is the parent")

// PutPolicy stores a policy of a tenant for the whole cluster. It takes effect here at once,
// and on other nodes when they receive it.
func (cfg *Config) PutPolicy(
	now crdt.Instant, tenant string, p ratelimit.Policy, cond Cond,
) (version crdt.HLC, created bool, wait commit.Wait, err error) {
	d, wait, err := cfg.EditPolicies(now, tenant, Edit{Put: []ratelimit.Policy{p}}, cond.OnPolicy(p.Name))
	if err != nil {
		return 0, false, wait, err
	}
	_, version, _ = d.After.Policy(tenant, p.Name)
	return version, d.Earlier(p.Name) == nil, wait, nil
}

// DeletePolicy deletes a policy. Its agents get the next one that matches.
func (cfg *Config) DeletePolicy(now crdt.Instant, tenant, name string, cond Cond) (wait commit.Wait, err error) {
	_, wait, err = cfg.EditPolicies(now, tenant, Edit{Delete: []string{name}}, cond.OnPolicy(name))
	return wait, err
}

// OnPolicy returns the check of an edit that applies the condition to one policy.
func (c Cond) OnPolicy(name string) func(*Draft) error {
	return func(d *Draft) error {
		_, version, found := d.Before.Policy(d.Tenant, name)
		return c.check(crdt.Register{Version: version}, found)
	}
}

// Policy reads one policy and its version.
func (cfg *Config) Policy(tenant, name string) (ratelimit.Policy, crdt.HLC, error) {
	p, version, found := cfg.buckets.Policies().Policy(tenant, name)
	if !found {
		return p, 0, fmt.Errorf("policy %q: %w", name, errkind.NotFound)
	}
	return p, version, nil
}

// PoliciesOf lists up to limit policies that match an agent, beginning with the one in force.
// exact reports for each whether it matches only this name.
func (cfg *Config) PoliciesOf(tenant, agent string, limit int) (list []ratelimit.Policy, exact []bool) {
	for c, own := range cfg.buckets.Policies().Table(tenant).Matching(agent) {
		if len(list) == limit {
			break
		}
		list, exact = append(list, c.Policy), append(exact, own)
	}
	return list, exact
}

// Policies lists the policies of a tenant in the order of their names, after the given one.
func (cfg *Config) Policies(tenant, prefix, after string, limit int) []ratelimit.Policy {
	var list []ratelimit.Policy
	for _, p := range cfg.buckets.Policies().Policies(tenant) {
		if p.Name > after && strings.HasPrefix(p.Name, prefix) {
			if list = append(list, p); len(list) == limit {
				break
			}
		}
	}
	return list
}

// ReadPolicy returns a policy with its version and the node that wrote it.
func (cfg *Config) ReadPolicy(tenant, name string) (p ratelimit.Policy, version crdt.HLC, writer crdt.NodeID, err error) {
	defer cfg.node.Read().End()
	if p, version, err = cfg.Policy(tenant, name); err == nil {
		writer, err = cfg.PolicyWriter(tenant, name)
	}
	return p, version, writer, err
}

// PolicyWriter returns the node that wrote a policy, for a Cond; 0 if there is no policy.
func (cfg *Config) PolicyWriter(tenant, name string) (crdt.NodeID, error) {
	return cfg.writer(policy.Key(tenant, name))
}

// loadPolicies compiles the stored policies once, instead of once for each.
func (cfg *Config) loadPolicies(tx commit.Tx) error {
	var changes []policy.Change
	err := cfg.node.Store.Registers(string(crdt.SpacePolicy), "", func(key string, reg crdt.Register) bool {
		if k, err := crdt.ParseRegisterKey(key); err != nil {
			cfg.regs.NoteUnreadable()
		} else {
			changes = append(changes, policy.Change{Key: k, Register: reg})
		}
		return true
	})
	cfg.changePolicies(tx, changes...)
	return err
}

// lacksLineage selects the tombstones of policies that can be collected. A lineage still decides how
// teams and members merge, and which keys are revoked.
func lacksLineage(_ commit.Tx, _ crdt.RegisterKey, reg crdt.Register) bool {
	return reg.Deleted && reg.Meta == ""
}

func (cfg *Config) policyChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	if !cfg.writing {
		cfg.arrivals.policies = append(cfg.arrivals.policies, policy.Change{Key: k, Register: reg})
		cfg.arrived(tx, k)
	}
}

// policyJoining keeps what the register of a peer has changed, if it loses. The set has that already for a register that is replaced.
func (cfg *Config) policyJoining(tx commit.Tx, key string, have, in crdt.Register) {
	k, err := crdt.ParseRegisterKey(key)
	if _, wins, _ := have.Join(in); wins || err != nil {
		return
	}
	cfg.applyArrivals(tx)
	set := cfg.buckets.Policies()
	if next := set.WithLoser(tx.Now.Mono, policy.Change{Key: k, Register: in}); next != set {
		cfg.setPolicies(tx, next, policy.TenantOf(k))
	}
}

// changePolicies replaces the policy set.
func (cfg *Config) changePolicies(tx commit.Tx, changes ...policy.Change) {
	next, unreadable := cfg.buckets.Policies().With(tx.Now.Mono, changes...)
	for range unreadable {
		cfg.regs.NoteUnreadable()
	}
	tenants := make(map[string]bool)
	for i := range changes {
		tenants[policy.TenantOf(changes[i].Key)] = true
	}
	cfg.setPolicies(tx, next, slices.Collect(maps.Keys(tenants))...)
}

// writePolicies writes registers that have their versions. The caller compiles them, all at once.
func (cfg *Config) writePolicies(tx commit.Tx, changes []policy.Change) error {
	cfg.writing = true
	defer func() { cfg.writing = false }()
	for i := range changes {
		if err := cfg.regs.Offer(tx, changes[i].Key.Encode(), changes[i].Register, &register.Seen{}); err != nil {
			return err
		}
	}
	return nil
}

// repairPolicies writes what simultaneous changes have merged into. It follows each page of a peer, so the result is in the flush that has
// that page. A repair is the successor of what it replaces, and loses against every later write.
func (cfg *Config) repairPolicies(tx commit.Tx) {
	if !cfg.buckets.Policies().NeedsRepair {
		return
	}
	changes, err := cfg.buckets.Policies().Repairs()
	for i := 0; i < len(changes) && err == nil; i++ {
		var have crdt.Register
		have, _, err = cfg.regs.Get(changes[i].Key.Encode())
		if next := &changes[i].Register; next.Version <= have.Version {
			succeed(next, &have)
		}
	}
	if err == nil {
		err = cfg.writePolicies(tx, changes)
	}
	if err != nil {
		cfg.node.Store.Fail(err) // otherwise a restart would lose a change that the peers take for delivered
		return
	}
	cfg.changePolicies(tx, changes...)
	cfg.node.RequestFlush()
}

// succeed gives next the earliest version and writer that replace have.
func succeed(next, have *crdt.Register) {
	next.Version = have.Version
	next.Writer = have.Writer + 1
	if next.Writer == 0 {
		next.Version++
	}
}
