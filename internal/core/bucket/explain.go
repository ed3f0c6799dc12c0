package bucket

import (
	"slices"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// This file tells an operator why an agent would be allowed or denied. Explain lists the agent's
// buckets with their levels and their rows, and consumes nothing. Beside the bucket of its policy,
// an agent has a bucket for each inline limit.
//
// A policy has several limits if one token bucket cannot express it, for example because it has a
// budget or belongs to a team. Its plan lists these limits, and explainLimits evaluates them. Their
// buckets have a scope in their keys, and are not in AgentView.Buckets.

// AgentView is what this node knows of an agent, with the reasons for its next decision.
type AgentView struct {
	Tenant, Agent string
	Total         crdt.Total // of all calls and runs, for ever
	// Buckets begins with the deciding one: that of the request's inline limit, else that of
	// the last call if callers send their limits, else that of the policy.
	Buckets    []View
	WouldAllow bool          // the tokens asked for
	RetryAfter time.Duration // until they would be allowed

	// Only for an agent with several limits.
	Plan     *ratelimit.Plan
	Decision ratelimit.Decision
}

// View is one bucket of an agent: that of its policy, or that of an inline limit.
type View struct {
	Inline    bool
	Policy    ratelimit.Policy
	Limit     ratelimit.Limit
	Source    string
	Decision  ratelimit.Decision // level and times; Allowed is about the tokens asked for
	Level     int64              // µtok, negative in debt
	Total     crdt.Total
	Overshoot int64 // an estimate of the µtok that peers have not reported yet
	Staleness time.Duration
	Rows      []RowView
	used      int64 // unix ms of the last known call; 0 = never
}

// RowView is the row of one run.
type RowView struct {
	Origin             crdt.Origin
	Node               crdt.NodeID // the table leaves this and Name empty, because it knows no runs
	Name               string
	Consumed, Refunded uint64
	Age                time.Duration // since the run wrote it, by its clock
}

// Explain returns the state of an agent's buckets, and whether q's tokens would be allowed
// now. It consumes nothing.
func (t *Table) Explain(now crdt.Instant, q *ratelimit.Request) (AgentView, error) {
	v := AgentView{Tenant: q.Tenant, Agent: q.Agent}
	// asked is the cell key of the bucket that would decide q. Its first byte is the kind of the
	// cell, which the listed keys lack. That bucket is shown even if no call has used it yet.
	asked := string(t.binder.bucketOf(nil, q))
	keys, err := t.bucketsOf(q.Tenant, q.Agent)
	if err != nil {
		return v, err
	}
	if !slices.Contains(keys, asked[1:]) {
		keys = append([]string{asked[1:]}, keys...)
	}
	for _, key := range keys {
		b, err := t.explainBucket(now, key, q.Tokens)
		if err != nil {
			return v, err
		}
		if !b.Limit.IsBeside {
			v.Total = v.Total.Plus(b.Total)
		}
		v.Buckets = append(v.Buckets, b)
		if key == asked[1:] {
			v.lead(len(v.Buckets) - 1)
		}
	}
	// The question has no inline limit, but the agent's callers may send one. The bucket of the
	// last call is then the best guess for the next call.
	if q.Inline.Capacity == 0 && t.Policies().Table(q.Tenant).InlineMode(q.Agent) == ratelimit.InlineRequest {
		v.lead(v.latest())
	}
	b := &v.Buckets[0]
	v.WouldAllow, v.RetryAfter = b.Decision.Allowed, b.Decision.RetryAfter
	// For a policy with several limits, one bucket cannot give the answer, and explainLimits
	// replaces it.
	if b.Inline || !b.Policy.Several() && !t.AppliesBeside(q) {
		return v, nil
	}
	return v, t.explainLimits(now, q, &v)
}

// lead moves the i-th bucket to the front.
func (v *AgentView) lead(i int) {
	b := v.Buckets[i]
	copy(v.Buckets[1:], v.Buckets[:i])
	v.Buckets[0] = b
}

// latest returns the index of the bucket of the last call. On a tie, the later bucket in the list
// wins. Explain has put the policy's bucket first, so that is an inline one.
func (v *AgentView) latest() (at int) {
	for i := range v.Buckets {
		if v.Buckets[i].used >= v.Buckets[at].used && !v.Buckets[i].Limit.IsBeside {
			at = i
		}
	}
	return at
}

// Own returns the bucket of the agent's policy.
func (v *AgentView) Own() *View {
	for i := range v.Buckets {
		if !v.Buckets[i].Inline {
			return &v.Buckets[i]
		}
	}
	return &v.Buckets[0]
}

// bucketsOf lists the keys of an agent's own bucket and of the buckets of its inline limits. It
// leaves out the keys with a scope, which belong to a policy with several limits.
func (t *Table) bucketsOf(tenant, agent string) ([]string, error) {
	keys, err := t.Cells.Keys(crdt.KindBucket, string(t.binder.appendBucketCellKey(nil, tenant, agent)[1:]))
	return slices.DeleteFunc(keys, func(key string) bool {
		k, err := crdt.ParseBucketKey(key)
		return err != nil || k.Limit.Scope != crdt.ScopeNone
	}), err
}

func (t *Table) explainBucket(now crdt.Instant, key string, tokens int64) (View, error) {
	name := appendCellKey(nil, crdt.KindBucket, key)
	sh, hash := t.Cells.locate(name)
	sh.mu.Lock()
	defer sh.mu.Unlock()
	c := sh.find(hash, name)
	resident := c != nil
	if !resident {
		var err error
		// The cell is not in memory, so read it from the disk.
		if c, err = t.binder.readLocked(sh, key, now); err != nil {
			return View{}, err
		}
	}
	t.editor.bindIfDueLocked(sh, c, now)
	view := t.View()
	k, err := crdt.ParseBucketKey(key)
	if err != nil {
		return View{}, err
	}
	b := View{Inline: k.Inline != "", Policy: c.policy.Policy, Limit: c.policy.Limit, Total: c.total(), Rows: t.rowViews(c, now)}
	b.used = t.lastUse(c, resident, b.Rows, now)
	switch {
	case !b.Inline:
		_, b.Source = t.Policies().Table(k.Tenant).Lookup(k.Agent)
	case b.Limit.IsLeftToPool():
		b.Source = ratelimit.SourcePool
	default:
		b.Source = ratelimit.SourceInline
	}
	b.Staleness = time.Duration(view.Staleness(now.Mono))
	// Such a bucket only counts consumption, and has no level; see AgentView.Plan.
	if c.policy.CountsOnly {
		return b, nil
	}
	b.Level = c.bucket.Level(now.Mono, c.limit(), view)
	// The tokens are also allowed if the bucket is the agent's only limit (Single), and an operator
	// has waived it, which turns its enforcement off.
	b.Decision = c.bucket.Describe(now.Mono, c.policy, view, tokens, b.Level >= tokens || c.policy.Single && t.isSingleLimitWaived(k.Tenant, c))
	// An agent with an adaptive rate may also draw from a pool. The pool may have less room than
	// the bucket.
	if a := c.adaptive(); a != nil {
		could, room, wait := a.Could(now.Mono, tokens, view)
		b.Decision.Allowed = b.Decision.Allowed && could
		narrow(&b.Decision, room, wait)
		b.Level = min(b.Level, room)
	}
	b.Overshoot = c.bucket.Unseen(now.Mono, c.limit(), view)
	return b, nil
}

// lastUse returns when a bucket was last used, in unix ms. Only this node's memory knows of denied
// calls, because they change no row.
//
// For a cell in memory (resident), c.used has the last use on this node, in ticks of 2^tickShift
// ns, about 134 ms. It replaces the time of this run's row. Calls on other nodes, and all calls of
// a cell from the disk, are known only by the age of their rows.
func (t *Table) lastUse(c *cell, resident bool, rows []RowView, now crdt.Instant) (at int64) {
	if resident {
		at = now.Wall - int64(tickOf(now.Mono)-c.used)<<tickShift/int64(time.Millisecond)
	}
	for i := range rows {
		if !resident || rows[i].Origin != t.node.Run {
			at = max(at, now.Wall-rows[i].Age.Milliseconds())
		}
	}
	return at
}

// Overshoot returns, in µtok, an estimate of what peers have consumed without this node's
// knowledge, and the present debt that such consumption has caused. If an agent has several
// buckets in memory, each is the maximum. It reads nothing from disk, so it may be called
// often.
func (t *Table) Overshoot(now crdt.Instant, tenant, agent string) (unseen, debt int64) {
	base := t.binder.appendBucketCellKey(nil, tenant, agent)
	sh, hash := t.Cells.locate(base)
	view := t.View()
	sh.mu.Lock()
	defer sh.mu.Unlock()
	sh.each(hash, base, func(c *cell) {
		t.editor.bindIfDueLocked(sh, c, now)
		if !c.policy.CountsOnly {
			unseen = max(unseen, c.bucket.Unseen(now.Mono, c.limit(), view))
			debt = max(debt, -c.bucket.Level(now.Mono, c.limit(), view))
		}
	})
	return unseen, debt
}

// rowViews lists the rows of a cell. It leaves out the collected ones, which no node needs any more
// and the next flush deletes. The total keeps their amounts, so it can exceed the sum of the listed
// rows. This run's row includes what is pending.
func (t *Table) rowViews(c *cell, now crdt.Instant) []RowView {
	var rows []RowView
	view := func(o crdt.Origin, row *crdt.Row) RowView {
		return RowView{
			Origin: o, Consumed: row.Consumed, Refunded: row.Refunded,
			Age: time.Duration(max(0, now.Wall-row.TS)) * time.Millisecond,
		}
	}
	for _, s := range c.slots() {
		if !s.collected {
			rows = append(rows, view(s.origin, &s.row))
		}
	}
	consumed, refunded := c.pending()
	if c.hasOwn() || consumed|refunded != 0 {
		v := view(t.node.Run, &c.own)
		v.Consumed += consumed
		v.Refunded += refunded
		if !c.hasOwn() {
			v.Age = 0
		}
		rows = append(rows, v)
	}
	return rows
}

// HasAgent reports whether this node has consumption of an agent with exactly this name. For
// an agent that is in use, it reads only memory.
func (t *Table) HasAgent(tenant, agent string) (found bool, err error) {
	var space [keySpace]byte
	prefix := t.binder.appendBucketCellKey(space[:0], tenant, agent)
	sh, hash := t.Cells.locate(prefix)
	sh.mu.Lock()
	sh.eachOf(hash, prefix, func(*cell) { found = true })
	sh.mu.Unlock()
	if found {
		return true, nil
	}
	err = t.node.Store.Cells(crdt.KindBucket, string(prefix[1:]), "", func(string, *storage.Cell) bool {
		found = true
		return false
	})
	return found, err
}
