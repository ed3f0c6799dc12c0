package control

import (
	"cmp"
	"encoding/json"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/ratelimit"
)

// A waiver turns enforcement off: the limits that it covers allow the calls that they would deny, and
// still count them. It is the operator's remedy for a wrong limit, so it must not leave that limit
// in debt. Otherwise, the customers would be denied again when it ends, for calls that were allowed.
//
// Each rate limit that a waiver has covered therefore starts full when the waiver ends, as after a
// reset. Suppose that a limit of 10 calls an hour is waived until 15:00, and an agent makes 500 calls
// on three nodes in that time. At 15:00, each node fills the agent's bucket, and no longer charges
// rows that were written before. A budget keeps its usage, because the customer is billed for it.
//
// An ended waiver stays in its register, so that a node which was down fills its buckets, too.

// AllPolicies is the policy of a waiver for a whole tenant.
const AllPolicies = ""

// The kinds of limits that a waiver covers only if it names them.
const (
	WaiveCredit = "credit" // prepaid balances
	WaiveMoney  = "money"  // the other limits of money
	WaiveStrict = "strict" // the other strict limits
)

// waiverLag is the time within which all running nodes have noticed the end of a waiver.
const waiverLag = 2 * time.Second

// Waiver turns enforcement off for the limits of one policy, or for all limits of a tenant.
type Waiver struct {
	Policy string   `json:"-"` // or AllPolicies
	Also   []string `json:"also,omitempty"`
	Reason string   `json:"reason,omitempty"`
	By     string   `json:"by,omitempty"` // the caller who turned enforcement off, if callers have API keys
	Since  int64    `json:"since"`        // unix ms
	Until  int64    `json:"until"`        // unix ms

	hasEnded  bool  // on this node
	noticedMS int64 // see Ending
}

// covers reports whether the waiver applies to a limit of its policy. No waiver covers a closed
// limit, which has the size 0 and denies every call.
func (w *Waiver) covers(r *ratelimit.Rule) bool {
	switch {
	case r.Closed():
		return false
	case r.Prepaid():
		return slices.Contains(w.Also, WaiveCredit)
	case r.Unit == ratelimit.Money:
		return slices.Contains(w.Also, WaiveMoney)
	case r.Strict:
		return slices.Contains(w.Also, WaiveStrict)
	}
	return true
}

// Waivers has the waivers of all tenants, including the ended ones.
type Waivers struct {
	node  *commit.Node
	regs  *register.Store
	ended func(commit.Tx)
	table atomic.Pointer[waiverTable]
}

// waiverTable is immutable.
type waiverTable struct {
	byKey   map[waiverKey]Waiver
	nextEnd int64 // unix ms, of the running waivers; 0 = none runs
	lastEnd int64 // unix ms, the greatest noticedMS
}

type waiverKey struct{ tenant, policy string }

// NewWaivers returns an empty set of waivers. It calls ended after a waiver has ended.
func NewWaivers(node *commit.Node, regs *register.Store, ended func(commit.Tx)) *Waivers {
	t := &Waivers{node: node, regs: regs, ended: ended}
	t.table.Store(&waiverTable{byKey: make(map[waiverKey]Waiver)})
	return t
}

// Space returns the space of the registers from which the waivers are loaded.
func (t *Waivers) Space() register.Space {
	return register.Space{ID: crdt.SpaceWaiver, Load: true, Changed: t.changed}
}

func (t *Waivers) changed(tx commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	byKey, w := maps.Clone(t.table.Load().byKey), Waiver{Policy: k.Name[1:]}
	delete(byKey, waiverKey{k.Tenant, w.Policy})
	switch {
	case reg.Deleted:
	case json.Unmarshal(reg.Value, &w) != nil:
		t.regs.NoteUnreadable()
	default:
		byKey[waiverKey{k.Tenant, w.Policy}] = w
	}
	t.publish(tx, byKey)
}

// publish puts a set of waivers into force, and ends those whose time is over.
func (t *Waivers) publish(tx commit.Tx, byKey map[waiverKey]Waiver) {
	next, anyEnds := &waiverTable{byKey: byKey}, false
	for key, w := range byKey {
		if !w.hasEnded && w.Until > tx.Now.Wall {
			next.nextEnd = min(cmp.Or(next.nextEnd, w.Until), w.Until)
			continue
		}
		if !w.hasEnded {
			anyEnds = true
			w.hasEnded = true
			w.noticedMS = w.Until
			if t.regs.Loaded() {
				w.noticedMS = tx.Now.Wall
			}
			byKey[key] = w
		}
		next.lastEnd = max(next.lastEnd, w.noticedMS)
	}
	t.table.Store(next)
	if anyEnds {
		t.ended(tx)
	}
}

// AnyRuns reports whether enforcement is off for any limit.
func (t *Waivers) AnyRuns() bool { return t.table.Load().nextEnd != 0 }

// EndDue ends the waivers whose time is over. Call it once a second.
func (t *Waivers) EndDue(now crdt.Instant) {
	if end := t.table.Load().nextEnd; end != 0 && now.Wall >= end {
		tx := t.node.Begin(now)
		defer tx.End()
		t.publish(tx, maps.Clone(t.table.Load().byKey))
	}
}

// Covers reports whether enforcement is off for a limit.
func (t *Waivers) Covers(tenant string, r *ratelimit.Rule) bool {
	table := t.table.Load()
	if table.nextEnd == 0 {
		return false
	}
	for _, policy := range [...]string{AllPolicies, r.Policy} {
		if w, found := table.byKey[waiverKey{tenant, policy}]; found && !w.hasEnded && w.covers(r) {
			return true
		}
	}
	return false
}

// LastEnd returns the greatest Ending.NoticedMS of all limits. It is 0 if no waiver has ended.
func (t *Waivers) LastEnd() int64 { return t.table.Load().lastEnd }

// Ending is the end of a waiver. The zero value stands for none.
type Ending struct {
	// Reset is the version of the reset that the end gives to a limit. A bucket is filled once for
	// each version. The version is a time, and follows from the waiver alone, so all nodes compute
	// the same one. It lies waiverLag after the end, when no running node allows calls under the
	// waiver any more.
	Reset crdt.HLC
	// NoticedMS is when this node has learnt of the end, in unix ms. Until then, rows from the time
	// of the waiver could put its buckets into debt.
	NoticedMS int64
}

// EndingOf returns the end of the last waiver that has covered a limit.
func (t *Waivers) EndingOf(tenant string, r *ratelimit.Rule) (last Ending) {
	byKey := t.table.Load().byKey
	for _, policy := range [...]string{AllPolicies, r.Policy} {
		if w, found := byKey[waiverKey{tenant, policy}]; found && w.hasEnded && w.covers(r) {
			last.Reset = max(last.Reset, crdt.NewHLC(w.Until+waiverLag.Milliseconds(), 0))
			last.NoticedMS = max(last.NoticedMS, w.noticedMS)
		}
	}
	return last
}

// Running returns the waivers of a tenant that have not ended, in the order of their policies.
func (t *Waivers) Running(tenant string) (list []Waiver) {
	for key, w := range t.table.Load().byKey {
		if key.tenant == tenant && !w.hasEnded {
			list = append(list, w)
		}
	}
	slices.SortFunc(list, func(a, b Waiver) int { return cmp.Compare(a.Policy, b.Policy) })
	return list
}

// HasAny reports whether one of some policies has a waiver, running or ended. A waiver for all policies counts, too.
func (t *Waivers) HasAny(tenant string, policies ...string) bool {
	byKey := t.table.Load().byKey
	return slices.ContainsFunc(append(slices.Clone(policies), AllPolicies), func(policy string) bool {
		_, found := byKey[waiverKey{tenant, policy}]
		return found
	})
}

// CountRunning returns the number of running waivers of all tenants, and the end of the last one in unix ms.
func (t *Waivers) CountRunning() (count int, until int64) {
	for _, w := range t.table.Load().byKey {
		if !w.hasEnded {
			count++
			until = max(until, w.Until)
		}
	}
	return count, until
}

// Put stores waivers in one flush. Each replaces an earlier one for the same policy.
func (t *Waivers) Put(now crdt.Instant, tenant string, waivers []Waiver) (commit.Wait, error) {
	tx := t.node.Begin(now)
	defer tx.End()
	for i := range waivers {
		value, err := json.Marshal(&waivers[i])
		if err != nil {
			return commit.Wait{}, err
		}
		// The slash keeps the name from being empty for AllPolicies. changed removes it again.
		key := crdt.RegisterKey{Space: crdt.SpaceWaiver, Tenant: tenant, Name: "/" + waivers[i].Policy}
		if err := t.regs.Put(tx, key.Encode(), crdt.Register{Value: value}, 0); err != nil {
			return commit.Wait{}, err
		}
	}
	return t.node.RequestFlush(), nil
}
