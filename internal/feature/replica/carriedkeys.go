package replica

import (
	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/claim"
)

// A hold carries its retry key, which then needs no claim; see internal/core/hold/retry.go. This
// file connects those keys with the ones that have a claim.

func retryKeyOf(id claim.ID) hold.RetryKey { return hold.RetryKeyOf(id.Tenant, id.Hash) }

// carry lets the hold of a call carry its key. If it reports false, the key needs a claim.
func (ic *Calls) carry(now crdt.Instant, once *Once, call *claim.Call) bool {
	if call.Hold == (hold.ID{}) || once.lookup.ID == (claim.ID{}) {
		return false
	}
	retry := &hold.Retry{Key: retryKeyOf(once.lookup.ID), Digest: once.Digest, Answer: call.Answer}
	tx := ic.node.Begin(now)
	defer tx.End()
	if !ic.holds.table.MayCarry(call.Hold, retry) || !ic.isUnclaimed(tx, once) {
		return false
	}
	ic.holds.table.Carry(now, call.Hold, retry)
	once.carrier = call.Hold
	ic.stats.kept.Add(1)
	ic.resolveNewPairs(tx) // The hold of another node may have arrived during the decision.
	return true
}

// isUnclaimed reports whether a key still has no claim, as when Recall looked for it.
func (ic *Calls) isUnclaimed(tx commit.Tx, once *Once) bool {
	if ic.claims.Unclaimed(tx, &once.lookup) {
		return true
	}
	claims, _, err := claim.Find(tx, ic.claims, once.lookup.ID, claim.DecodeCall)
	return err == nil && len(claim.Unexpired(tx.Now.Wall, claims)) == 0
}

// recallCarried is Recall for a key without a claim.
func (ic *Calls) recallCarried(tx commit.Tx, once *Once) (answer []byte, found bool, err error) {
	if !ic.holds.table.HasRetries() {
		return nil, false, nil
	}
	first, err := ic.holds.table.FindRetry(tx.Now.Wall, retryKeyOf(once.lookup.ID), func(segment crdt.RegisterKey) ([]byte, error) {
		reg, _, err := ic.holds.regs.Get(segment.Encode())
		return reg.Value, err
	})
	if first == nil || err != nil {
		return nil, false, err
	}
	return ic.replay(once, first.Digest, first.Answer)
}

// compareWithCarried notes that the claim of a peer makes a hold of this node a duplicate.
func (ic *Calls) compareWithCarried(tx commit.Tx, key crdt.RegisterKey, reg *crdt.Register) {
	id, node, ok := claim.ParseKey(key)
	isOfPeer := ok && node != ic.node.ID
	if !isOfPeer || !reg.Visible(tx.Now.Wall) || !ic.holds.table.HasRetries() {
		return
	}
	if call, isReadable := claim.DecodeCall(node, reg); isReadable {
		ic.holds.table.NoteClaim(tx.Now.Wall, retryKeyOf(id), call.Hold)
	}
}

func (ic *Calls) resolveNewPairs(tx commit.Tx) {
	cancelled := ic.holds.table.ResolveNewPairs(tx.Now, holdRows{ic.holds}, replacements{ic.holds, tx})
	ic.stats.corrected.Add(uint64(cancelled))
}

func (ic *Calls) resolvePairs(tx commit.Tx) {
	cancelled := ic.holds.table.ResolvePairs(tx.Now, holdRows{ic.holds}, replacements{ic.holds, tx})
	ic.stats.corrected.Add(uint64(cancelled))
}
