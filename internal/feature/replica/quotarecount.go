package replica

import (
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/core/bucket"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/storage"
)

// QuotaRecount counts what one tenant has on disk, and corrects the counts of its quotas, which
// otherwise follow changes. Call Step until it is done.
type QuotaRecount struct {
	r     *Replica
	t     *access.Tenant
	wait  commit.Wait // after which all entries of the beginning are on disk
	steps []func(now crdt.Instant, budget int) (done bool, err error)
	from  string
	owner string // the last agent counted
}

// NewQuotaRecount begins to count a tenant.
func (r *Replica) NewQuotaRecount(t *access.Tenant) *QuotaRecount {
	c := &QuotaRecount{r: r, t: t}
	if t.Quota().Agents > 0 {
		t.Agents.BeginRecount()
		c.steps = append(c.steps, c.agents)
	}
	if t.Quota().KVBytes > 0 {
		t.KVBytes.BeginRecount()
		c.steps = append(c.steps, c.counters, c.registers(crdt.SpaceKV), c.registers(crdt.SpaceSet))
	}
	r.Node.RequestFull() // deferred rows count, too
	c.wait = r.Node.RequestFlush()
	return c
}

// Step counts up to budget records.
func (c *QuotaRecount) Step(now crdt.Instant, budget int) (done bool, err error) {
	if c.r.Node.Durable() < c.wait.Flush {
		return false, nil
	}
	for len(c.steps) > 0 {
		done, err := c.steps[0](now, budget)
		if err != nil || !done {
			return false, err
		}
		c.steps, c.from = c.steps[1:], ""
	}
	c.t.Agents.EndRecount()
	c.t.KVBytes.EndRecount()
	return true, nil
}

// agents counts the agents that have rows.
func (c *QuotaRecount) agents(_ crdt.Instant, budget int) (done bool, err error) {
	return c.cells(crdt.KindBucket, budget, func(key string, cell *storage.Cell) {
		owner, ofAgent := bucket.AgentOf(key)
		if owner == c.owner || len(cell.Slots) == 0 || !ofAgent {
			return
		}
		c.owner = owner
		c.t.Agents.Recount(owner, 1)
	})
}

// counters counts the counters of the store.
func (c *QuotaRecount) counters(_ crdt.Instant, budget int) (done bool, err error) {
	return c.cells(crdt.KindCounter, budget, func(key string, _ *storage.Cell) {
		if k, err := crdt.ParseCounterKey(key); err == nil {
			c.t.KVBytes.Recount(keyvalue.CounterSize(k.Tenant, k.Name))
		}
	})
}

func (c *QuotaRecount) cells(kind crdt.Kind, budget int, see func(key string, cell *storage.Cell)) (done bool, err error) {
	n := 0
	err = c.r.Node.Store.Cells(kind, c.t.Name()+"\x00", c.from, func(key string, cell *storage.Cell) bool {
		see(key, cell)
		c.from = key + "\x00"
		n++
		return n < budget
	})
	return n < budget, err
}

// registers returns the step that counts the values of the store, or the members of its sets.
func (c *QuotaRecount) registers(space byte) func(now crdt.Instant, budget int) (done bool, err error) {
	prefix := crdt.RegisterKey{Space: space, Tenant: c.t.Name()}.Encode()
	return func(now crdt.Instant, budget int) (done bool, err error) {
		n := 0
		err = c.r.Node.Store.Heads(prefix, c.from, func(key string, reg crdt.Register) bool {
			c.t.KVBytes.Recount(keyvalue.RegisterSize(space, strings.TrimPrefix(key, prefix), &reg, now.Wall))
			c.from = key + "\x00"
			n++
			return n < budget
		})
		return n < budget, err
	}
}
