package replica

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/refill"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// poolID is a pool of a tenant.
type poolID struct{ tenant, name string }

// versionedPool is a pool and its register's version.
type versionedPool struct {
	ratelimit.Pool
	version crdt.HLC
}

// storedPool is the value of a pool's register.
//
// Release 0.9.0 ignores the member learn_slots. After a rollback, it would keep the queue of such a
// pool and let every request pass, and the next edit there would drop the setting. So a pool that learns
// is stored as the member learning of an otherwise empty pool, which 0.9.0 counts as unreadable. That
// node's middlewares then warn that the pool is missing, and newer nodes keep the queue without it.
type storedPool struct {
	ratelimit.Pool
	Learning *ratelimit.Pool `json:"learning,omitempty"`
}

func storePool(p ratelimit.Pool) storedPool {
	if p.LearnSlots {
		return storedPool{Learning: &p}
	}
	return storedPool{Pool: p}
}

func (s storedPool) applied() ratelimit.Pool { return *cmp.Or(s.Learning, &s.Pool) }

// Validate checks the pool that this version applies.
func (s storedPool) Validate() error { return s.applied().Validate() }

func poolKey(tenant, name string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpacePool, Tenant: tenant, Name: name}
}

// PutPool stores a pool of a tenant for the whole cluster.
func (cfg *Config) PutPool(
	now crdt.Instant, tenant string, p ratelimit.Pool, cond Cond,
) (version crdt.HLC, created bool, wait commit.Wait, err error) {
	return cfg.putNamed(now, poolKey(tenant, p.Name), storePool(p), cond)
}

// DeletePool removes a pool. Agents whose policy names it have their static rate.
func (cfg *Config) DeletePool(now crdt.Instant, tenant, name string, cond Cond) (wait commit.Wait, err error) {
	return cfg.remove(now, poolKey(tenant, name), fmt.Sprintf("pool %q", name), cond)
}

// Pool reads one pool and its version.
func (cfg *Config) Pool(tenant, name string) (ratelimit.Pool, crdt.HLC, error) {
	p, ok := (*cfg.pools.Load())[poolID{tenant, name}]
	if !ok {
		return ratelimit.Pool{}, 0, fmt.Errorf("pool %q: %w", name, errkind.NotFound)
	}
	return p.Pool, p.version, nil
}

// Pools lists a tenant's pools by name, after the given one.
func (cfg *Config) Pools(tenant, prefix, after string, limit int) []ratelimit.Pool {
	var list []ratelimit.Pool
	for id, p := range *cfg.pools.Load() {
		if id.tenant == tenant && id.name > after && strings.HasPrefix(id.name, prefix) {
			list = append(list, p.Pool)
		}
	}
	slices.SortFunc(list, func(a, b ratelimit.Pool) int { return strings.Compare(a.Name, b.Name) })
	return list[:min(len(list), limit)]
}

// poolChanged follows a pool's register.
func (cfg *Config) poolChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	id := poolID{k.Tenant, k.Name}
	next := maps.Clone(*cfg.pools.Load())
	delete(next, id)
	var spec *ratelimit.Pool
	if !reg.Deleted {
		var stored storedPool
		if json.Unmarshal(reg.Value, &stored) != nil || stored.Validate() != nil {
			cfg.regs.NoteUnreadable()
		} else {
			p := versionedPool{stored.applied(), reg.Version}
			p.Name = k.Name
			next[id] = p
			if p.Upstream == "" {
				spec = &p.Pool
			}
		}
	}
	cfg.pools.Store(&next)
	cfg.listUpstreamPools(next)
	if cfg.opts.Refill != nil && cfg.opts.Refill.SetPool(tx.Now.Mono, k.Tenant, k.Name, spec) {
		cfg.changePolicies(tx) // buckets look their pool up when they are bound
	}
}

// refillChanged passes registers about refill to the controller, at the start those on disk.
func (cfg *Config) refillChanged(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	c := cfg.opts.Refill
	if c == nil || reg.Deleted {
		return
	}
	understood := true
	switch k.Space {
	case crdt.SpaceLedger:
		begin, err := refill.ParseBeginning(reg.Value)
		if understood = err == nil; understood {
			c.SetLedger(tx.Now.Mono, k.Tenant, k.Name, uint64(reg.Version), begin)
		}
	case crdt.SpaceShare:
		understood = c.HearStatement(tx.Now.Mono, k.Tenant, k.Name, reg.Value, !cfg.regs.Loaded())
	case crdt.SpaceRates:
		if cfg.regs.Loaded() { // what was expected before the start is too old
			understood = c.HearRates(tx.Now.Mono, k.Name, reg.Value)
		}
	}
	if !understood {
		cfg.regs.NoteUnreadable()
	}
}

// ReadPool returns a pool with its version and the node that wrote it.
func (cfg *Config) ReadPool(tenant, name string) (p ratelimit.Pool, version crdt.HLC, writer crdt.NodeID, err error) {
	defer cfg.node.Read().End()
	if p, version, err = cfg.Pool(tenant, name); err == nil {
		writer, err = cfg.PoolWriter(tenant, name)
	}
	return p, version, writer, err
}

// PoolWriter returns the node that wrote a pool, for a Cond; 0 if there is no pool.
func (cfg *Config) PoolWriter(tenant, name string) (crdt.NodeID, error) {
	return cfg.writer(poolKey(tenant, name))
}

var refillSpaces = map[refill.Kind]byte{
	refill.WriteStatement: crdt.SpaceShare, refill.WriteLedger: crdt.SpaceLedger, refill.WriteRates: crdt.SpaceRates,
}

// PublishRefill writes a register of the refill controller. It leaves this node after the next flush.
func (cfg *Config) PublishRefill(now crdt.Instant, w refill.Write) (commit.Wait, error) {
	return cfg.regs.Set(now, crdt.RegisterKey{Space: refillSpaces[w.Kind], Tenant: w.Tenant, Name: w.Name}, crdt.Register{Value: w.Value})
}
