package replica

import (
	"cmp"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/format/glob"
)

// A node refuses a change that frees a key from its budget, but only for the keys that it knows. So a key states what it was issued
// with, and every node denies its agents while that is missing.

// boundKeys are the API keys that were issued with a budget or for a member. The state lock guards them.
type boundKeys struct {
	byTenant map[string]map[string]*boundKey // and by ID
	tenantOf map[string]string               // by ID
	endings  map[string]int64                // by the name of the register; an ending may arrive before its key
	// nextEnd is when the next key ends that has a break, in unix ms; 0 = never.
	nextEnd int64
}

type boundKey struct {
	agents           string
	budgeted, member bool
	expires          int64
}

func newBoundKeys() boundKeys {
	return boundKeys{byTenant: make(map[string]map[string]*boundKey), tenantOf: make(map[string]string), endings: make(map[string]int64)}
}

// follow applies a register of crdt.SpaceAPIKey, and returns the ID of its key.
func (b *boundKeys) follow(name string, reg *Setting) (id string) {
	id, suffix, isEnding := strings.Cut(name, "/")
	if isEnding {
		delete(b.endings, name)
		ending, err := access.ParseEnding(reg.Value)
		switch {
		case reg.Deleted || err != nil:
		case "/"+suffix == access.RevokedSuffix:
			b.endings[name] = 1 // whatever its time
		default:
			b.endings[name] = max(ending.At, 1)
		}
		return id
	}
	delete(b.byTenant[b.tenantOf[id]], id)
	if r, err := access.ParseKeyRecord(reg.Value); !reg.Deleted && err == nil && (r.Budgeted || r.Member) {
		if b.byTenant[r.Tenant] == nil {
			b.byTenant[r.Tenant] = make(map[string]*boundKey)
		}
		b.byTenant[r.Tenant][id] = &boundKey{glob.Composed(r.Scope.Agents), r.Budgeted, r.Member, r.Expires}
		b.tenantOf[id] = r.Tenant
	}
	return id
}

// end returns when a key ends, in unix ms; 0 = never.
func (b *boundKeys) end(id string, k *boundKey) int64 {
	return earlierEnd(k.expires, earlierEnd(b.endings[id+access.RevokedSuffix], b.endings[id+access.ReplacedSuffix]))
}

func earlierEnd(a, b int64) int64 { return cmp.Or(min(a, b), a, b) }

func (cfg *Config) keyChanged(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
	cfg.arrivals.keys = append(cfg.arrivals.keys, Setting{Key: key, Value: reg.Value, Deleted: reg.Deleted})
	cfg.arrived(tx, key)
}

// changeKeys applies the breaks of some keys before those keys admit any caller.
func (cfg *Config) changeKeys(tx commit.Tx, keys []Setting) {
	set, affected := cfg.buckets.Policies(), make(map[string]bool)
	for i := range keys {
		id := cfg.keys.follow(keys[i].Key.Name, &keys[i])
		tenant, isBound := cfg.keys.tenantOf[id]
		k := cfg.keys.byTenant[tenant][id]
		if k == nil {
			delete(cfg.keys.tenantOf, id)
		}
		if isBound && cfg.regs.Loaded() && (len(set.Breaks(tenant)) > 0 || k != nil && cfg.lossOf(set, tenant, k) != "") {
			affected[tenant] = true
		}
	}
	if len(affected) > 0 {
		cfg.setPolicies(tx, set, slices.Collect(maps.Keys(affected))...)
	}
	if cfg.opts.Setting == nil {
		return
	}
	for i, key := range keys {
		key.More = i < len(keys)-1
		cfg.opts.Setting(key)
	}
}

// lossOf returns what a key has lost, or "".
func (cfg *Config) lossOf(set *policy.Set, tenant string, k *boundKey) string {
	if k.member && set.Table(tenant).Named(k.agents) == nil {
		c := policy.Change{Key: policy.Key(tenant, k.agents)}
		var err error
		if c.Register, _, err = cfg.regs.Get(c.Key.Encode()); err != nil || policy.RevokesKeys(c) {
			return "its member"
		}
	}
	if k.budgeted && !set.HasBudget(tenant, k.agents) {
		return "its budget"
	}
	return ""
}

// setPolicies puts a set into force, with the breaks of the tenants that have changed.
func (cfg *Config) setPolicies(tx commit.Tx, set *policy.Set, tenants ...string) {
	for _, tenant := range tenants {
		var breaks []policy.Break
		for id, k := range cfg.keys.byTenant[tenant] {
			lost := cfg.lossOf(set, tenant, k)
			if lost == "" {
				continue
			}
			if end := cfg.keys.end(id, k); end == 0 || end > tx.Now.Wall {
				breaks = append(breaks, policy.KeyBreak(id, k.agents, lost))
				cfg.keys.nextEnd = earlierEnd(cfg.keys.nextEnd, end)
			}
		}
		slices.SortFunc(breaks, func(a, b policy.Break) int { return strings.Compare(a.Key, b.Key) })
		set = set.WithBreaks(tenant, breaks)
	}
	cfg.buckets.SetPolicies(tx, set)
}

// reviewKeys finds the breaks of all keys.
func (cfg *Config) reviewKeys(tx commit.Tx) {
	cfg.keys.nextEnd = 0
	cfg.setPolicies(tx, cfg.buckets.Policies(), slices.Collect(maps.Keys(cfg.keys.byTenant))...)
}

// EndBreaks ends the breaks of the keys that have expired. Replica.Tick includes it.
func (cfg *Config) EndBreaks(now crdt.Instant) {
	if !cfg.buckets.Policies().HasBreaks() {
		return
	}
	tx := cfg.node.Begin(now)
	defer tx.End()
	if cfg.keys.nextEnd != 0 && cfg.keys.nextEnd <= now.Wall {
		cfg.reviewKeys(tx)
	}
}
