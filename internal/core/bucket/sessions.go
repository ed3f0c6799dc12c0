package bucket

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// This file bounds the sessions of an agent. Callers choose the names of sessions, so one agent
// could otherwise create any number of buckets. admitSession refuses a new session beyond the
// bounds. Only a new call that needs its session fails then; see mayOmitSession.
//
// A limit with the scope session has a bucket for each session of an agent. maxSessionRows bounds
// the sessions whose rows are kept, for each agent and limit. Under a rate, those are the sessions
// of the last day, and maxSessions also bounds the active ones, whose buckets are not full.
//
// A budget has no such second bound, because its sums never fill again: each finished run would
// stay active until the period ends. A budget keeps the sums of its sessions for weeks, but only
// those since the start of the period and the last reset count. On disk, they lie among all earlier
// ones, so a node counts them as they arrive instead of reading them there. After a restart, that
// count begins anew.
const (
	maxSessions    = 4096
	maxSessionRows = 16384
	// sessionSweep is the number of new sessions after which inactive ones are evicted.
	sessionSweep = 1024
)

// TooManySessionsError refuses a new session of an agent.
type TooManySessionsError struct {
	Rule *ratelimit.Rule
	Most int
	Wait time.Duration // until one of the others may be forgotten
}

func (e *TooManySessionsError) Error() string {
	remedy := "use one again, or wait until the limits of others have begun anew"
	if e.Rule.Budget != nil {
		remedy = "divide them among several agents, reset the agent, or wait for the next period"
	}
	return fmt.Sprintf("too many sessions of this agent: limit %s counts at most %d; %s", e.Rule.Label, e.Most, remedy)
}

// Unwrap returns the kind.
func (e *TooManySessionsError) Unwrap() error { return errkind.Conflict }

// RetryAfter returns when to retry.
func (e *TooManySessionsError) RetryAfter() time.Duration { return e.Wait }

// mayOmitSession reports whether a request goes on without the limit of a rule, after findBucket
// has returned err for it. The bound protects the node from new calls. It must not make an agent's
// other limits and its bill miss usage that has happened, nor refuse a call that would pass without
// any session.
func mayOmitSession(rule *ratelimit.Rule, q *ratelimit.Request, m mode, err error) bool {
	_, isFull := errors.AsType[*TooManySessionsError](err)
	return isFull && (m&happened != 0 || !rule.NeedsSession(q))
}

// sessionCount is the number of an agent's sessions under one limit. It comes from a scan,
// increases with each new session, and is computed again when it reaches a bound.
type sessionCount struct {
	used, rows int
	fresh      int // added since the scan
	// until is when a full count is computed again, mono ns: a refusal must not cost a scan.
	until int64
	most  int // the bound that was reached

	scanned int64    // mono ns
	period  int64    // the start of the budget's sums that the count is about, unix ms
	reset   crdt.HLC // the agent's last reset
}

// admitSession returns an error if an agent has as many sessions as allowed. It runs only before a
// new bucket is created, with the shard locked. A session whose bucket is on disk is not new, and
// always passes. The counts are kept in the cell of the agent's own bucket.
func (t *Table) admitSession(sh *shard, rule *ratelimit.Rule, key string, now crdt.Instant) error {
	if found, err := t.node.Store.Cell(crdt.KindBucket, key, &sh.scratch); err != nil || found {
		return err
	}
	k, err := crdt.ParseBucketKey(key)
	if err != nil {
		return err
	}
	own := crdt.BucketKey{Tenant: k.Tenant, Agent: k.Agent, Epoch: k.Epoch}.Append([]byte{byte(crdt.KindBucket)})
	_, hash := t.Cells.locate(own)
	c, err := t.editor.cellLocked(sh, hash, own, now, lookup{create: true})
	if err != nil {
		return err
	}
	if c.extra().sessions == nil {
		c.needExtra().sessions = make(map[string]*sessionCount)
	}
	n := c.more.sessions[k.Limit.Name]
	reset := t.binder.lastReset(rule, own)
	var period int64
	if rule.Budget != nil {
		period = sumNames{reset}.of(rule.Budget.Period(now.Wall)) * 1000
	}
	if n == nil || n.period != period || n.reset != reset {
		n = &sessionCount{period: period, reset: reset, fresh: sessionSweep}
	}
	if n.needsScan(now) {
		if n, err = t.countSessions(sh, hash, own, rule, n, now); err != nil {
			return err
		}
		c.more.sessions[k.Limit.Name] = n
	}
	if n.full() {
		return &TooManySessionsError{Rule: rule, Most: n.most, Wait: time.Duration(n.until - now.Mono)}
	}
	if rule.Budget == nil {
		n.used++
	}
	n.rows++
	n.fresh++
	return nil
}

func (n *sessionCount) full() bool { return n.used >= maxSessions || n.rows >= maxSessionRows }

// needsScan reports whether the count may be too high. Between two scans it only grows, although
// sessions become inactive, and those whose first call was denied never were active.
func (n *sessionCount) needsScan(now crdt.Instant) bool {
	mayHaveRoom := now.Mono >= n.until || n.fresh > 0 && now.Mono >= n.scanned+time.Second.Nanoseconds()
	return n.fresh >= sessionSweep || n.full() && mayHaveRoom
}

// countSessions returns the count that follows an earlier one. It evicts the sessions whose bucket is
// full again. A session that is only on disk counts for maxSessionRows, but not as active.
func (t *Table) countSessions(
	sh *shard, hash uint64, own []byte, rule *ratelimit.Rule, earlier *sessionCount, now crdt.Instant,
) (n *sessionCount, err error) {
	n = &sessionCount{period: earlier.period, reset: earlier.reset, scanned: now.Mono}
	soonest := time.Hour
	view := t.View()
	var idle []*cell
	neverUsed := 0
	inMemory := map[string]bool{}
	sh.eachSession(hash, own[:len(ownerOf(own))], func(c *cell) {
		key := c.key()
		k, err := crdt.ParseBucketKey(key)
		if err != nil || k.Limit.Name != rule.Key || inMemory[key] {
			return
		}
		inMemory[key] = true
		t.editor.bindIfDueLocked(sh, c, now)
		isCurrent := k.Limit.Start*1000 >= n.period
		if isCurrent {
			n.rows++
		}
		if wait := t.sessionWait(c, &k.Limit, view, now); wait > 0 {
			if rule.Budget == nil {
				n.used++
			}
			soonest = min(soonest, wait)
		} else if t.binder.evictable(c, now, false) {
			idle = append(idle, c)
			if isCurrent && c.rows() == 0 {
				neverUsed++
			}
		}
	})
	for _, c := range idle {
		t.Cells.removeLocked(sh, c)
	}
	if rule.Budget != nil {
		n.rows = max(n.rows, earlier.rows) - neverUsed
	} else {
		var stored []string
		stored, err = t.Cells.storedKeys(crdt.KindBucket, sessionsPrefix(own, rule))
		n.rows += len(slices.DeleteFunc(stored, func(key string) bool { return inMemory[key] }))
	}
	n.most = maxSessions
	if n.rows >= maxSessionRows {
		n.most = maxSessionRows
		if rule.Budget == nil {
			soonest = time.Hour
		}
	}
	n.until = now.Mono + max(soonest, time.Second).Nanoseconds()
	return n, err
}

// sessionsPrefix returns how the keys of an agent's sessions under a limit begin. own is the key of the
// agent's own cell.
func sessionsPrefix(own []byte, rule *ratelimit.Rule) string {
	return string(crdt.LimitKey{Scope: crdt.ScopeSession, Name: rule.Key}.Append(slices.Clone(own[1:])))
}

// sessionWait is the time until the bucket of a session is full, and 0 if the session is not
// active. Under a budget, a session that has spent anything in the present period is active until
// that period ends. Any other bucket that only counts has no level, and is never active.
func (t *Table) sessionWait(c *cell, k *crdt.LimitKey, view *ratelimit.View, now crdt.Instant) time.Duration {
	switch rule := c.policy.Rule; {
	case k.Unit != 0 && rule != nil && rule.Budget != nil:
		if p := rule.Budget.Period(now.Wall); k.Start*1000 >= p.Start && c.spent() > 0 {
			return time.Duration(max(p.End-now.Wall, 1)) * time.Millisecond
		}
		return 0
	case c.policy.CountsOnly:
		return 0
	}
	return c.bucket.TimeToFull(now.Mono, c.limit(), view)
}

// sessionParts is the number of hashes over which the sessions of an agent are spread. All other
// cells of an agent have one hash, and a lookup reads each of them; with thousands of sessions
// that would take longer than the decision.
const sessionParts = 256

// sessionHash returns the hash of the cells of a session. It keeps the lower half of the agent's
// hash, so that the cells are in the agent's shard.
func sessionHash(owner uint64, session string) uint64 {
	return partHash(owner, xxh3.HashString(session)%sessionParts)
}

// partHash changes only the upper half of the hash, which is the tag in the shard's index. The
// factor, 2^32 divided by the golden ratio, spreads the parts over that index.
func partHash(owner, part uint64) uint64 { return owner + (part+1)*0x9E3779B9<<32 }

// cellHash is the hash of a cell in its shard. rest is the key after the name of its owner.
func cellHash(owner uint64, rest []byte) uint64 {
	n := 1 // after the name
	for n < len(rest) && rest[n] >= 0x80 {
		n++
	}
	n++ // after the epoch
	if len(rest) < n+2 || rest[n] != 0 || crdt.Scope(rest[n+1]) != crdt.ScopeSession {
		return owner
	}
	if k, err := crdt.ParseLimitKey(string(rest[n:])); err == nil {
		return sessionHash(owner, k.Session)
	}
	return owner
}

// eachSession calls fn with the cells of an agent's sessions, if prefix is no more than the name
// of the agent.
func (sh *shard) eachSession(hash uint64, prefix []byte, fn func(c *cell)) {
	if crdt.Kind(prefix[0]) != crdt.KindBucket || len(prefix) > len(ownerOf(prefix))+1 {
		return
	}
	for part := range uint64(sessionParts) {
		sh.eachOf(partHash(hash, part), prefix, fn)
	}
}
