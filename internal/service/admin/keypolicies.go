package admin

import (
	"errors"
	"maps"
	"slices"

	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/internal/format/glob"
)

// A key with a budget or an allow list creates a policy, unless its agents have one. That policy belongs to the key until somebody else
// changes it. When the key has ended, the policy counts against no bound, and it is deleted with the record of the key.

// defaultMaxPolicies bounds the policies of a tenant, which every node compiles.
const defaultMaxPolicies = 10_000

// ownsPolicy reports whether the policy of a key's agents is still the one that the key has created.
func ownsPolicy(set *policy.Set, k *access.KeyRecord) bool {
	if k.PolicyVersion == "" {
		return false
	}
	_, version, found := set.Policy(k.Tenant, glob.Composed(k.Scope.Agents))
	return found && version.String() == k.PolicyVersion
}

// policyVersion returns the version of the policy of a key's agents, or "" if there is none.
func (s *Admin) policyVersion(k *access.KeyRecord) string {
	_, version, found := s.replica.Buckets.Policies().Policy(k.Tenant, glob.Composed(k.Scope.Agents))
	if !found {
		return ""
	}
	return version.String()
}

// mayOwnPolicy reports whether the agents of a new key have no policy, or one that only keys have written.
func (s *Admin) mayOwnPolicy(r *access.KeyRecord) bool {
	version := s.policyVersion(r)
	return version == "" || slices.ContainsFunc(s.node.Guard.Keys(), func(k access.Key) bool {
		return k.PolicyVersion == version && k.Tenant == r.Tenant && k.Scope.Agents == r.Scope.Agents
	})
}

// policiesOfEnded returns the names of the policies of a tenant that belong to ended keys among some, and that no live key or other
// policy needs.
func (s *Admin) policiesOfEnded(set *policy.Set, tenant string, keys []access.Key) map[string]bool {
	names := make(map[string]bool)
	live, table := s.liveKeys(tenant), set.Table(tenant)
	for i := range keys {
		if k := &keys[i]; k.Tenant == tenant && ownsPolicy(set, &k.KeyRecord) {
			if name := glob.Composed(k.Scope.Agents); len(live[name]) == 0 && !table.IsParent(name) {
				names[name] = true
			}
		}
	}
	return names
}

// countedPolicies returns how many policies of a draft count against the bound of their tenant.
func (s *Admin) countedPolicies(d *replica.Draft) int {
	all := len(d.After.Policies(d.Tenant))
	if all <= s.MaxPolicies {
		return all // which spares most edits a look at all keys
	}
	return all - len(s.policiesOfEnded(d.After, d.Tenant, s.node.Guard.Keys()))
}

// forgetKeys deletes the records of ended keys, and the policies that belong to no other key.
func (s *Admin) forgetKeys(keys []access.Key) {
	owners := make(map[string][]access.Key) // by tenant
	for _, k := range keys {
		s.forgetSetting(k.ID)
		if k.PolicyVersion != "" {
			owners[k.Tenant] = append(owners[k.Tenant], k)
		}
	}
	for _, tenant := range slices.Sorted(maps.Keys(owners)) {
		if err := s.deletePoliciesOf(tenant, owners[tenant]); err != nil {
			s.node.Logger.Warn("the policies of ended keys were not deleted", "tenant", tenant, "error", err)
		}
	}
}

func (s *Admin) deletePoliciesOf(tenant string, forgotten []access.Key) error {
	set := s.replica.Buckets.Policies()
	names := s.policiesOfEnded(set, tenant, forgotten)
	for name := range s.policiesOfEnded(set, tenant, s.node.Guard.Keys()) {
		delete(names, name) // A key that ended later takes the policy with it.
	}
	if len(names) == 0 {
		return nil
	}
	edit := replica.Edit{Delete: slices.Sorted(maps.Keys(names))}
	_, _, err := s.replica.Config.EditPolicies(s.node.Now(), tenant, edit, func(d *replica.Draft) error {
		return errors.Join(unchangedSince(set, d), s.liveKeys(tenant).keepTheirLimits(d))
	})
	return err
}
