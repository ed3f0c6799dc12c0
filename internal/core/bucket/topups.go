package bucket

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// A top-up raises the size of one sum of a budget. Each is a register whose name is the hash of its ID, so it counts once even if two
// nodes accept it. The nodes divide a strict budget by the size that they know. A part never shrinks when the size grows, so a node
// that lacks a top-up only admits less.

// TopUp is the value of such a register.
type TopUp struct {
	Bucket []byte `json:"bucket"`
	Amount int64  `json:"amount"` // in the smallest amounts of the unit; negative to take an earlier top-up back
	Spent  int64  `json:"spent"`  // of the bucket at that time
	At     int64  `json:"at"`     // unix ms
}

// topUpLife is the time for which the top-up of a period is kept after the end of that period.
const topUpLife = 35 * 24 * time.Hour

// maxTopUps bounds the sum of the top-ups of a bucket, so that it fits into an int64 beside the largest budget and its rollover.
const maxTopUps = 1 << 59

// ErrTopUpReused reports that the ID belongs to another top-up.
var ErrTopUpReused = errkind.New(errkind.Unprocessable, "the ID belongs to a top-up of another budget or amount: use a new ID")

// topUpSum has all top-ups of one bucket. It is immutable.
type topUpSum struct {
	amount  int64
	spent   int64 // at the last top-up: a prepaid balance shows its use since then
	expires int64 // unix ms; 0 = never
}

// topUpTable has the sums by the keys of their buckets. The cells in memory have theirs, so a decision does not read it.
type topUpTable struct {
	used   atomic.Bool
	mu     sync.RWMutex
	sums   map[string]*topUpSum
	pruned int64 // unix ms
}

func (t *Table) topUpSpace() register.Space {
	return register.Space{
		ID: crdt.SpaceTopUp, Load: true, Round: t.pruneTopUps,
		Collect: func(commit.Tx, crdt.RegisterKey, crdt.Register) bool { return true },
		Changed: func(tx commit.Tx, _ crdt.RegisterKey, reg crdt.Register) {
			if !t.regs.Loaded() {
				t.countTopUp(tx, &reg, 1)
			}
		},
		Replacing: func(tx commit.Tx, _ string, have, next crdt.Register, _ bool) {
			t.countTopUp(tx, &have, -1) // first, so that no decision sees both
			t.countTopUp(tx, &next, 1)
		},
	}
}

// countTopUp adds a register to the sum of its bucket, or subtracts it.
func (t *Table) countTopUp(tx commit.Tx, reg *crdt.Register, sign int64) {
	if len(reg.Value) == 0 {
		return
	}
	var u TopUp
	if json.Unmarshal(reg.Value, &u) != nil || u.Amount > maxTopUps || u.Amount < -maxTopUps {
		t.regs.NoteUnreadable()
		return
	}
	key := string(u.Bucket)
	if _, err := crdt.ParseBucketKey(key); err != nil {
		t.regs.NoteUnreadable()
		return
	}
	t.topUps.add(key, &topUpSum{sign * u.Amount, u.Spent, reg.ExpiresAt})
	err := t.edit(tx.Now, crdt.KindBucket, key, lookup{}, func(_ *shard, c *cell) bool {
		t.bindTopUps(c)
		if s := c.strict(); s != nil {
			s.bound = 0 // divides the budget again
		}
		return false
	})
	if err != nil {
		t.node.Store.Fail(err)
	}
}

func (tt *topUpTable) add(key string, sum *topUpSum) {
	tt.mu.Lock()
	defer tt.mu.Unlock()
	if have := tt.sums[key]; have != nil {
		sum.amount = have.amount + sum.amount
		sum.spent = max(have.spent, sum.spent)
		sum.expires = max(have.expires, sum.expires)
	} else if tt.sums == nil {
		tt.sums = make(map[string]*topUpSum)
	}
	tt.sums[key] = sum
	tt.used.Store(true)
}

// pruneTopUps forgets the sums of periods that have long ended.
func (t *Table) pruneTopUps(tx commit.Tx) {
	tt, wall := &t.topUps, tx.Now.Proven()
	tt.mu.Lock()
	defer tt.mu.Unlock()
	if wall-tt.pruned >= time.Hour.Milliseconds() {
		tt.pruned = wall
		maps.DeleteFunc(tt.sums, func(_ string, s *topUpSum) bool { return s.expires != 0 && s.expires < wall })
	}
}

// toppedUpAgents calls fn with the agents of a tenant that have top-ups, with some of them twice.
func (t *Table) toppedUpAgents(tenant string, fn func(agent string)) {
	t.topUps.mu.RLock()
	defer t.topUps.mu.RUnlock()
	for key := range t.topUps.sums {
		if !strings.HasPrefix(key, tenant+"\x00") {
			continue
		}
		if agent, ok := t.listed(key, ""); ok {
			fn(agent)
		}
	}
}

// bindTopUps gives a cell the sum of its top-ups.
func (t *Table) bindTopUps(c *cell) {
	if !t.topUps.used.Load() {
		return
	}
	t.topUps.mu.RLock()
	defer t.topUps.mu.RUnlock()
	if sum := t.topUps.sums[c.borrowKey()]; sum != nil {
		c.needExtra().topUps = sum
	}
}

// toppedUp returns the top-ups of a budget. Two nodes may each have taken the same one back.
func (c *cell) toppedUp() (sum topUpSum) {
	if have := c.extra().topUps; have != nil {
		sum = *have
		sum.amount = min(max(sum.amount, 0), 2*maxTopUps)
	}
	return sum
}

// budgetSize is the amount of a budget that the nodes divide, without the rollover.
func (c *cell) budgetSize() int64 { return c.policy.Rule.Size + c.toppedUp().amount }

// toppedUpStep is what top-ups add to reserveStep: a hundredth of what is left of them. A crash charges it, so it must not grow with
// all that a prepaid balance has ever received.
func (c *cell) toppedUpStep() uint64 {
	if c.extra().topUps == nil || c.policy.Rule == nil {
		return 0
	}
	return uint64(max(min(c.toppedUp().amount, c.budgetSize()-c.spent()), 0) / 100)
}

// TopUp adds an amount to the running period of a budget of q's agent, once for each ID. It returns the top-up that has the ID, and
// whether this call has added it. The answer may leave after the wait.
func (t *Table) TopUp(
	now crdt.Instant, q *ratelimit.Request, rule *ratelimit.Rule, id string, amount int64,
) (u TopUp, added bool, wait commit.Wait, err error) {
	if err := t.regs.Admit(now, q.Tenant); err != nil {
		return u, false, wait, err
	}
	hash := sha256.Sum256([]byte(id))
	key := crdt.RegisterKey{Space: crdt.SpaceTopUp, Tenant: q.Tenant, Name: hex.EncodeToString(hash[:16])}.Encode()
	tx := t.node.Begin(now)
	defer tx.End()
	var reg crdt.Register
	var total int64
	err = t.withLimit(now, q, &debit{rule: rule, peeks: true}, func(d *debit) {
		u, total = TopUp{Bucket: []byte(d.c.key()), Amount: amount, Spent: d.c.spent(), At: now.Wall}, d.c.toppedUp().amount
		if !d.period.Endless() {
			reg.ExpiresAt = d.period.End + topUpLife.Milliseconds()
		}
	})
	if err != nil {
		return u, false, wait, err
	}
	have, found, err := t.regs.Get(key)
	if err != nil {
		return u, false, wait, err
	}
	if found {
		var first TopUp
		if json.Unmarshal(have.Value, &first) != nil || !first.repeatedBy(&u) {
			return u, false, wait, ErrTopUpReused
		}
		return first, false, t.node.RequestFlush(), nil
	}
	if err := t.checkTopUp(q.Tenant, rule, total, amount); err != nil {
		return u, false, wait, err
	}
	if reg.Value, err = json.Marshal(u); err != nil {
		return u, false, wait, err
	}
	if err := t.regs.Put(tx, key, reg, 0); err != nil {
		return u, false, wait, err
	}
	return u, true, t.node.RequestFlush(), nil
}

func (t *Table) checkTopUp(tenant string, rule *ratelimit.Rule, total, amount int64) error {
	currency := t.currencyOf(tenant, rule)
	switch {
	case rule.Closed():
		return fmt.Errorf("%w: limit %q is 0, and denies every call whatever its top-ups: raise the limit", errkind.Conflict, rule.Label)
	case amount < -total:
		return fmt.Errorf("%w: a negative amount takes top-ups back, and limit %q has only %s of them", errkind.Conflict, rule.Label,
			rule.Unit.Text(total, currency))
	case amount > maxTopUps-total:
		return fmt.Errorf("%w: the top-ups of a budget can add up to %s at most", errkind.Conflict, rule.Unit.Text(maxTopUps, currency))
	}
	return nil
}

// repeatedBy reports whether another top-up has the same amount and budget. The period may have ended in between.
func (u *TopUp) repeatedBy(other *TopUp) bool {
	a, errA := crdt.ParseBucketKey(string(u.Bucket))
	b, errB := crdt.ParseBucketKey(string(other.Bucket))
	return errA == nil && errB == nil && u.Amount == other.Amount &&
		a.Agent == b.Agent && a.Limit.Scope == b.Limit.Scope && a.Limit.Name == b.Limit.Name
}
