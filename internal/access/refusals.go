package access

import (
	"cmp"
	"crypto/sha256"
	"crypto/subtle"
	"fmt"
	"slices"
	"sync/atomic"
	"time"
)

// Refusal is the cause for which a caller was refused before any limit was asked.
type Refusal uint8

// The causes. A caller never learns which of the first four applies, but the operator does.
const (
	NoKey Refusal = iota
	UnknownKey
	RevokedKey
	ExpiredKey // or replaced, after the grace of its rotation
	Forbidden  // the role or the scope of a valid key does not allow the call
)

// RefusalNames has the name of each Refusal in metrics and in the status.
var RefusalNames = [...]string{
	NoKey: "no_key", UnknownKey: "unknown_key", RevokedKey: "revoked_key", ExpiredKey: "expired_key", Forbidden: "forbidden",
}

// endedKeyMemory is how long a key counts as in use after its last call.
const endedKeyMemory = 5 * time.Minute

// refusals counts the refused callers of a guard.
type refusals struct {
	counts [len(RefusalNames)]atomic.Uint64
	ended  map[string]*EndedKey // by ID; Guard.mu guards it. Only keys that have existed get an entry.
}

// EndedKey is a revoked or expired key with which somebody still calls this node.
type EndedKey struct {
	ID, Name, Tenant string
	Cause            Refusal
	Calls            uint64
	First, Last      int64 // unix ms
}

// CountRejection counts a call whose token Identify has rejected. now is unix ms. It is separate
// from Identify, because a listener may identify one call twice.
func (g *Guard) CountRejection(token []byte, now int64) {
	g.refusals.counts[g.noteRejected(token, now)].Add(1)
}

// noteRejected finds out why a token is not valid. A key counts as ended only with its right
// secret, so that a stranger who has seen its ID cannot raise an alert.
func (g *Guard) noteRejected(token []byte, now int64) Refusal {
	if len(token) == 0 {
		return NoKey
	}
	number, secret, isKey := split(token)
	if !isKey {
		return UnknownKey
	}
	id, sent := fmt.Sprintf("%0*x", idLen, number), sha256.Sum256(secret)
	g.mu.Lock()
	defer g.mu.Unlock()
	f := g.factsOf(id)
	if stored, err := f.record.hash(); err != nil || subtle.ConstantTimeCompare(stored[:], sent[:]) != 1 {
		return UnknownKey
	}
	k := g.refusals.ended[id]
	if k == nil {
		k = &EndedKey{ID: id, Name: f.record.Name, Tenant: cmp.Or(f.record.Tenant, DefaultTenant), First: now}
		g.refusals.ended[id] = k
	}
	k.Cause, k.Last = ExpiredKey, now
	if f.revoked {
		k.Cause = RevokedKey
	}
	k.Calls++
	return k.Cause
}

// CountForbidden counts a call that the role or the scope of the caller does not allow.
func (c *Caller) CountForbidden() {
	if c != nil && c.guard != nil {
		c.guard.refusals.counts[Forbidden].Add(1)
	}
}

// Refused returns how many calls this process has refused for a cause.
func (g *Guard) Refused(cause Refusal) uint64 { return g.refusals.counts[cause].Load() }

// EndedKeysInUse returns the ended keys that were used in the last five minutes, the busiest first.
func (g *Guard) EndedKeysInUse(now int64) (list []EndedKey) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for id, k := range g.refusals.ended {
		if now-k.Last > endedKeyMemory.Milliseconds() {
			delete(g.refusals.ended, id)
		} else {
			list = append(list, *k)
		}
	}
	slices.SortFunc(list, func(a, b EndedKey) int { return cmp.Or(cmp.Compare(b.Calls, a.Calls), cmp.Compare(a.ID, b.ID)) })
	return list
}
