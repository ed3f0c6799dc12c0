package replica

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/ratelimit"
)

// UpstreamPools returns the pools of a tenant that have an upstream. A call passes through the first
// one that serves it: pools for certain models come first. The caller must not change the list.
func (cfg *Config) UpstreamPools(tenant string) []ratelimit.Pool {
	if byTenant := cfg.upstreamPools.Load(); byTenant != nil {
		return (*byTenant)[tenant]
	}
	return nil
}

func (cfg *Config) listUpstreamPools(all map[poolID]versionedPool) {
	byTenant := make(map[string][]ratelimit.Pool)
	for id, p := range all {
		if p.Upstream != "" {
			byTenant[id.tenant] = append(byTenant[id.tenant], p.Pool)
		}
	}
	for _, pools := range byTenant {
		slices.SortFunc(pools, func(a, b ratelimit.Pool) int {
			return cmp.Or(cmp.Compare(min(len(b.Models), 1), min(len(a.Models), 1)), cmp.Compare(a.Name, b.Name))
		})
	}
	cfg.upstreamPools.Store(&byTenant)
}
