package bucket

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/control"
	"github.com/openclaw/clawd/internal/core/escrow"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/core/rights"
	"github.com/openclaw/clawd/ratelimit"
)

// A change of the policies must not visit a million cells. So each cell remembers the generation of
// the policies in which it has looked up its limit, and looks it up again when it is next used.
//
// A late binding must give the same level as an immediate one. Suppose that a bucket of 1,000 is
// empty at second 0 and refills 1 token a second. Its rate rises to 10 at second 20, and its next
// call comes at second 30. The binder resizes the bucket as of second 20, so it has 20 + 100
// tokens. As of second 30, it would have only 30. Only the time of the latest change is known, so
// this is exact if the policies have changed once since the cell was used.
//
// c.strict() is the account of a strict limit. That account has the kind Periodic for a budget, and
// Refilling for a rate limit.

// binder gives one cell the limit that the present policies, shares and resets define. Each of
// these is replaced as a whole, and a cell follows when it is used next. The caller has locked the
// cell.
type binder struct {
	node    *commit.Node
	opts    *Options
	epochs  *control.Epochs
	topUps  *control.TopUps
	waivers *control.Waivers

	hasOlderMember *atomic.Bool // see Table.SetHasOlderMember

	policies  atomic.Pointer[policy.Set]
	view      atomic.Pointer[ratelimit.View]
	shares    atomic.Pointer[rights.Shares]
	absence   Absence
	startMono int64    // of the process
	starts    sync.Map // see Handover.TakeStarts
}

// bindLocked binds the cell to its policy in the present table, and resizes its bucket to that
// policy's limit.
//
// c.bound is the generation in which the cell was bound, or 0 if it has to be bound again.
func (bn *binder) bindLocked(c *cell, now crdt.Instant) {
	set := bn.policies.Load()
	// present is set once the cell's bucket has a level. A cell that only counts needs none: it
	// belongs to a budget, whose remainder follows from the total, or to a strict limit.
	if c.bound == set.Gen && (c.present || c.policy.CountsOnly) {
		return
	}
	bn.rebindLocked(c, now, set.Since)
	bn.fillAfterWaiver(c, now)
}

// reassignLocked is bindLocked for a cell whose agent has just got another policy.
func (bn *binder) reassignLocked(c *cell, now crdt.Instant) {
	c.unbind()
	bn.rebindLocked(c, now, now.Mono)
	bn.fillAfterWaiver(c, now)
}

// unbind makes a cell look its policy up again, although the generation of the policies stays.
func (c *cell) unbind() {
	c.bound = 0
	if account := c.strict(); account != nil {
		account.Invalidate()
	}
}

// beginBucket gives a cell the bucket of an unknown agent, which is full. While the node is
// catching up, the bucket counts as full since the node went down. What the peers have admitted in
// that time then meets the refill of that time; see absence.go.
func (bn *binder) beginBucket(c *cell, now crdt.Instant) {
	if bn.absence.IsCatchingUp(now.Mono) {
		c.bucket = bn.absence.newBucket(now, c.limit(), bn.view.Load())
		return
	}
	c.bucket = ratelimit.NewBucket(now.Mono, c.limit(), bn.view.Load())
	c.bucket.Align(now.Mono, now.Wall, c.limit())
}

// rebindLocked does the work of bindLocked. since is when the policy arrived, in mono ns.
//
// A cell without a level gets the bucket of an unknown agent, from which leaveStrict deducts what
// was used while the limit was strict. A cell with a level keeps its bucket, which is resized.
func (bn *binder) rebindLocked(c *cell, now crdt.Instant, since int64) {
	old := c.policy
	bn.bindPolicy(c, now)
	bn.bindRights(c, now)
	if c.policy.CountsOnly {
		return
	}
	switch {
	case old != nil && old.CountsOnly: // no level was kept
		// The bucket begins when the policy arrived. Otherwise, it could miss the start of a fixed
		// window, and charge a peer's calls of the window before to the present one.
		bn.beginBucket(c, earlier(now, since))
		c.present = true
		bn.leaveStrict(c, now)
	case !c.present:
		bn.beginBucket(c, now)
		c.present = true
		bn.leaveStrict(c, now)
	case old != nil && old.Limit != c.policy.Limit:
		// As of the time at which the policy arrived, so that it does not matter when the bucket
		// is used.
		c.bucket.ResizeAsOf(min(now.Mono, since), now.Mono, now.Wall, &old.Limit, c.limit(), bn.view.Load())
		// The policy may have changed while this node was down. The peers have then admitted calls
		// at the higher rate, and their rows are about to be charged here. So the bucket gets the
		// refill that it has missed: 540 tokens if the node was down for 60 s, and the rate rose
		// from 1 to 10. The time of the change is unknown, so the whole absence counts.
		if bn.absence.IsCatchingUp(since) {
			c.bucket.Refund(min(now.Mono, since), c.limit(), bn.view.Load(), bn.absence.missedRefill(&old.Limit, c.limit()))
		}
	}
}

// earlier returns the instant at which the steady clock showed mono, or now if that is in the
// future. It steps back by whole milliseconds, so that both clocks move by the same time.
func earlier(now crdt.Instant, mono int64) crdt.Instant {
	ms := max(now.Mono-mono, 0) / int64(time.Millisecond)
	now.Wall -= ms
	now.Mono -= ms * int64(time.Millisecond)
	return now
}

// bindPolicy looks the cell's policy up in the present table.
func (bn *binder) bindPolicy(c *cell, now crdt.Instant) {
	set := bn.policies.Load()
	if c.bound == set.Gen {
		return
	}
	c.policy = set.Of(c.key())
	c.bound = set.Gen
	bn.bindTopUps(c)
	c.bindKeptCredit(set)
	if bn.opts.Refill != nil {
		bn.bindAdaptive(c, now)
	}
}

// bindAdaptive creates or removes the adaptive state of a bucket, which then has a limit of its
// own.
func (bn *binder) bindAdaptive(c *cell, now crdt.Instant) {
	have := c.adaptive()
	if c.kind != crdt.KindBucket || !c.policy.Adaptive {
		if have != nil {
			c.more.adaptive = nil
		}
		return
	}
	name := c.key()
	a := bn.opts.Refill.Bind(have, ownerOf(name), c.policy, now.Mono, bn.view.Load())
	c.needExtra().adaptive = a
	c.policy = a.Policy()
}

// bindRights follows a change of a bucket's policy. It comes before any consumption under the new
// one, so that a budget knows what was consumed without rights.
//
// If 300 of a budget of 900 are consumed when it becomes strict, strictOf opens the account with
// that reading, and three nodes get 200 each. When a budget stops being strict, Pause notes the
// reading, so that the account can pay for the consumption in between if it becomes strict again.
// Pause does nothing for other kinds.
func (bn *binder) bindRights(c *cell, now crdt.Instant) {
	switch s := c.strict(); {
	case c.policy.Strict:
		// The account cannot wait for the first call if it depends on the present state: the
		// consumption of a budget, the level of a limit that was eventual, or existing rights.
		if c.strictKind() == escrow.Periodic || c.present || s != nil {
			bn.strictOf(c, now)
		}
	case s != nil:
		s.Pause(c.terms())
	}
}

// bindTopUps gives a cell the sum of its top-ups, so that a decision need not look the sum up.
func (bn *binder) bindTopUps(c *cell) {
	if sum := bn.topUps.Of(c.borrowKey()); sum != nil {
		c.needExtra().topUps = sum
	}
}

// bindKeptCredit gives a prepaid balance the starting credit that its agent keeps of earlier
// policies.
func (c *cell) bindKeptCredit(set *policy.Set) {
	var kept int64
	if rule := c.policy.Rule; rule != nil && rule.Prepaid() {
		kept = set.KeptCredit(c.borrowKey(), rule)
	}
	if kept != c.extra().keptCredit {
		c.needExtra().keptCredit = kept
	}
}

// strictOf returns the rights to the strict limit that a bucket belongs to, by the present shares
// and policies. Called with the shard locked and the policy bound.
//
// An existing account keeps what it has spent, given and received, and Follow only gives it this
// node's present part. A limit that has changed its kind needs a new account.
func (bn *binder) strictOf(c *cell, now crdt.Instant) *escrow.Account {
	shares, s := bn.shares.Load(), c.strict()
	if s != nil && s.Follows(shares, c.bound) {
		return s
	}
	if s == nil || s.Kind() != c.strictKind() {
		s = bn.newStrict(c, shares, now)
		c.needExtra().strict = s
	}
	s.Follow(c.terms(), shares)
	if s.Kind() == escrow.Periodic && now.Wall-s.Start() > longPeriod.Milliseconds() {
		bn.starts.LoadOrStore(s.Start(), true)
	}
	return s
}

// newStrict begins the state of a bucket without a record of its rights.
//
// A rate limit that was eventual until now keeps its level: if 40 of 100 tokens are left, each of
// two nodes starts with at most 20, and not with 50. From then on, c.bucket decides nothing, and
// setWholeLeft makes it an estimate of what all nodes have left. Open ignores left for a limit that
// does not refill.
func (bn *binder) newStrict(c *cell, shares *rights.Shares, now crdt.Instant) *escrow.Account {
	left := c.limit().Capacity
	wasEventual := c.present && c.strictKind() == escrow.Refilling
	c.present = false
	if wasEventual {
		left = c.bucket.Level(now.Mono, c.limit(), bn.view.Load())
		c.setWholeLeft(now.Mono, left)
	}
	return escrow.Open(c.key(), c.terms(), shares, now.Mono, left)
}

// leaveStrict sets the level of a new bucket whose limit was strict until now, and drops the
// account. A budget never gets here, because it has no level, so its account survives.
//
// The node knows only its own rights, and assumes that the others have used the same fraction of
// theirs. If it has 10 left of its part of 50, the new bucket of 100 is charged 80, and begins with
// 20. A debt counts as no tokens left.
func (bn *binder) leaveStrict(c *cell, now crdt.Instant) {
	s := c.strict()
	if s == nil {
		return
	}
	if s.Kind() == escrow.Refilling {
		left := s.Estimate(max(s.Left(now.Mono), 0), c.limit().Capacity)
		c.bucket.Charge(now.Mono, c.limit(), bn.view.Load(), c.limit().Capacity-min(left, c.limit().Capacity))
	}
	c.more.strict = nil
}

// applyReset applies the newest known reset of its agent to a bucket. followReset fills the bucket
// once for each reset, so a repeated call adds nothing. A budget begins a new sum instead; see
// lastReset.
func (bn *binder) applyReset(c *cell, now crdt.Instant) {
	if !bn.epochs.Any() {
		return
	}
	k, err := crdt.ParseBucketKey(c.key())
	if err != nil || k.Limit.Scope == crdt.ScopeGroup {
		return
	}
	c.followReset(now, bn.epochs.Of(k.Tenant, k.Agent).Reset)
}

// lastReset is when the budgets of an owner were last reset, 0 for never. owner is what the key of
// the agent's or the group's buckets begins with. A prepaid balance has been paid for, so a reset
// neither fills nor empties it.
func (bn *binder) lastReset(rule *ratelimit.Rule, owner []byte) crdt.HLC {
	if !bn.epochs.Any() || rule.Prepaid() {
		return 0
	}
	// A key begins with one byte that is not part of the name. The tenant, a zero byte and the
	// agent or group follow.
	name := ownerOf(owner)[1:]
	if rule.Scope == ratelimit.ScopeGroup {
		var space [2*keySpace + crdt.MaxNameBytes]byte
		tenant := name[:len(name)-len(rule.Group)]
		name = crdt.AppendGroupResetName(append(space[:0], tenant...), rule.Group)
	}
	// A deletion counts as a reset, too, but needs no new sum, because it gives the agent new keys.
	// ResetDate is the time of the reset, even if a wrong clock has moved its version ahead.
	if ctl := bn.epochs.Lookup(name); ctl.Reset > ctl.Deleted {
		return ctl.ResetDate
	}
	return 0
}

// evictable reports whether a cell may leave the memory, because loading it again would give the
// same decisions. crowded means that its shard is far above its bound.
func (bn *binder) evictable(c *cell, now crdt.Instant, crowded bool) bool {
	age := evictAge
	if crowded {
		age = 0
	}
	// The next flush has to write a dirty cell, and to delete a void one. want is a mark that the
	// flush has to store for a limit with the durability `reserve`; see reserve.go.
	awaitsFlush := c.dirty != clean || c.void || c.marks().want != 0
	usedRecently := tickOf(now.Mono)-c.used <= tickOf(age.Nanoseconds())
	if awaitsFlush || usedRecently {
		return false
	}
	if account := c.strict(); account != nil && account.AwaitsTokens(now.Mono) {
		return false
	}
	if c.kind != crdt.KindBucket || c.policy.CountsOnly || c.bucket.Level(now.Mono, c.limit(), bn.view.Load()) >= 0 {
		return true
	}
	// The bucket is in debt, and stays unless the shard is crowded. Even then it stays if its level
	// includes predictions, which are tokens that peers are expected to have consumed, but have not
	// reported yet. The record on disk omits those: a level of −30 with 20 predicted would come
	// back as −10, and a debtor must not gain by that.
	return crowded && !c.bucket.HasPredictions()
}

// longPeriod is the age from which this node reports that a period is still in use. The nodes keep
// only a bounded list of their parts of past periods, and might otherwise drop their parts of this
// one; see rights.Rosters.NoteStart.
const longPeriod = 24 * time.Hour
