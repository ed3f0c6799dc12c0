package replica

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/policy"
	"github.com/openclaw/clawd/ratelimit"
)

// ErrParent: another policy has this one as its parent.
var ErrParent = errors.New("is the parent")

// configuration has the policies and pools of the cluster, and passes its settings on.
type configuration struct {
	*registerStore
	policies *atomic.Pointer[policy.Set] // what buckets look their policy up in
	pools    atomic.Pointer[map[poolID]versionedPool]
}

// PutPolicy stores a policy of a tenant for the whole cluster. It takes effect here at once,
// and on other nodes when they receive it.
func (cfg *configuration) PutPolicy(now Instant, tenant string, p ratelimit.Policy, cond Cond) (version crdt.HLC, created bool, wait uint64, err error) {
	if !p.Several() {
		return cfg.putNamed(now, policy.Key(tenant, p.Name), p, cond)
	}
	have, _, _ := cfg.Policy(tenant, p.Name)
	p.SetSince(&have, time.UnixMilli(now.Wall))
	return cfg.putNamed(now, policy.Key(tenant, p.Name), policy.Store(p), func(have crdt.HLC, found bool) error {
		if cond != nil {
			if err := cond(have, found); err != nil {
				return err
			}
		}
		return ratelimit.ChainError(slices.Clone(cfg.policies.Load().Policies(tenant)), &p)
	})
}

// DeletePolicy deletes a policy. Its agents get the next one that matches.
func (cfg *configuration) DeletePolicy(now Instant, tenant, name string, cond Cond) (wait uint64, err error) {
	return cfg.deleteRegister(now, policy.Key(tenant, name), fmt.Sprintf("policy %q", name), func(have crdt.HLC, found bool) error {
		for _, p := range cfg.policies.Load().Policies(tenant) {
			if p.Parent == name && p.Name != name {
				return fmt.Errorf("policy %q: %w of policy %q: without it that one's limits would be loosened", name, ErrParent, p.Name)
			}
		}
		if cond == nil {
			return nil
		}
		return cond(have, found)
	})
}

// Policy reads one policy and its version.
func (cfg *configuration) Policy(tenant, name string) (ratelimit.Policy, crdt.HLC, error) {
	p, version, found := cfg.policies.Load().Policy(tenant, name)
	if !found {
		return p, 0, fmt.Errorf("policy %q: %w", name, ErrNotFound)
	}
	return p, version, nil
}

// PoliciesOf lists up to limit policies that match an agent, beginning with the one in force.
// exact reports for each whether it matches only this name.
func (cfg *configuration) PoliciesOf(tenant, agent string, limit int) (list []ratelimit.Policy, exact []bool) {
	for c, own := range cfg.policies.Load().Table(tenant).Matching(agent) {
		if len(list) == limit {
			break
		}
		list, exact = append(list, c.Policy), append(exact, own)
	}
	return list, exact
}

// Policies lists the policies of a tenant in the order of their names, after the given one.
func (cfg *configuration) Policies(tenant, prefix, after string, limit int) []ratelimit.Policy {
	var list []ratelimit.Policy
	for _, p := range cfg.policies.Load().Policies(tenant) {
		if p.Name > after && strings.HasPrefix(p.Name, prefix) {
			if list = append(list, p); len(list) == limit {
				break
			}
		}
	}
	return list
}

// changePolicies replaces the policy set.
func (cfg *configuration) changePolicies(now Instant, changes ...policy.Change) {
	next, unreadable := cfg.policies.Load().With(now.Mono, changes...)
	cfg.counters.unreadable.Add(uint64(unreadable))
	cfg.policies.Store(next)
}

// ReadPolicy returns a policy with its version and the node that wrote it.
func (cfg *configuration) ReadPolicy(tenant, name string) (p ratelimit.Policy, version crdt.HLC, writer crdt.NodeID, err error) {
	cfg.merge.Lock()
	defer cfg.merge.Unlock()
	if p, version, err = cfg.Policy(tenant, name); err == nil {
		writer, err = cfg.PolicyWriter(tenant, name)
	}
	return p, version, writer, err
}

// PolicyWriter returns the node that wrote a policy, for a Cond; 0 if there is no policy.
func (cfg *configuration) PolicyWriter(tenant, name string) (crdt.NodeID, error) {
	return cfg.writer(policy.Key(tenant, name))
}
