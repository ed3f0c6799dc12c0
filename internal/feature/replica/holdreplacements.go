package replica

import (
	"fmt"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/ratelimit"
)

// A node that cancels a duplicate hold records the original in a register, because the caller may
// have only the ID of the duplicate; see internal/core/hold/duplicates.go. The register sorts before
// the segment with the cancellation, so a peer that knows of the cancellation has the register, too.

// maxReplacements bounds a chain of replacements. Each attempt of one call can add one hold.
const maxReplacements = 8

func replacementSpace() register.Space {
	return register.Space{ID: crdt.SpaceReplacement, ShortLived: true, Collect: collectAlways}
}

func collectAlways(commit.Tx, crdt.RegisterKey, crdt.Register) bool { return true }

func replacementKey(tenant string, duplicate hold.ID) string {
	return crdt.RegisterKey{Space: crdt.SpaceReplacement, Tenant: tenant, Name: duplicate.String()}.Encode()
}

// replacements implements hold.Replacements under one commit.Tx.
type replacements struct {
	holds *Holds
	tx    commit.Tx
}

func (r replacements) Replace(tenant string, p hold.Pair) error {
	reg := crdt.Register{Value: hold.EncodeIDs([]hold.ID{p.Original}), ExpiresAt: r.tx.Now.Wall + hold.MaxTTL.Milliseconds()}
	return r.holds.regs.Put(r.tx, replacementKey(tenant, p.Duplicate), reg, register.Quiet)
}

func (r replacements) Replacer(tenant string, duplicate hold.ID) (crdt.NodeID, error) {
	reg, _, err := r.holds.regs.Get(replacementKey(tenant, duplicate))
	return reg.Writer, err
}

func (r replacements) IsFormerMember(n crdt.NodeID) bool {
	_, isFormer := r.holds.peers.Ended(r.tx, n)
	return isFormer
}

// standIn returns the hold that a caller means by an ID: the original if the ID belongs to a
// replaced duplicate, and otherwise the ID itself. It reads the disk only for a hold that is
// cancelled or unknown.
func (b *Holds) standIn(tx commit.Tx, tenant string, id hold.ID) (hold.ID, error) {
	for range maxReplacements {
		if h := b.table.Get(tx.Now, tenant, id); h != nil && h.State(tx.Now.Mono) != hold.Cancelled {
			break
		}
		original, isReplaced, err := b.originalOf(tx, tenant, id)
		if !isReplaced {
			return id, err
		}
		id = original
	}
	return id, nil
}

// originalOf returns the hold that has replaced a duplicate. It returns false after an error.
func (b *Holds) originalOf(tx commit.Tx, tenant string, duplicate hold.ID) (original hold.ID, isReplaced bool, err error) {
	reg, _, err := b.regs.Get(replacementKey(tenant, duplicate))
	originals, isReadable := hold.DecodeIDs(reg.Value)
	if err != nil || !isReadable || len(originals) != 1 || !reg.Visible(tx.Now.Wall) {
		return original, false, err
	}
	return originals[0], true, nil
}

// findStandIn is find for a caller that ends or extends a hold.
func (b *Holds) findStandIn(tx commit.Tx, tenant string, id hold.ID) (*hold.Hold, error) {
	if h := b.table.Get(tx.Now, tenant, id); h != nil && h.State(tx.Now.Mono) != hold.Cancelled {
		return h, nil
	}
	id, err := b.standIn(tx, tenant, id)
	if err != nil {
		return nil, err
	}
	return b.find(tx, tenant, id)
}

// viewAs returns a hold under the ID by which the caller knows it.
func viewAs(id hold.ID, h *hold.Hold, mono int64) hold.View {
	v := h.View(mono)
	v.ID = id
	return v
}

// resolveContested refunds the duplicates that a caller has used beside their originals; see
// internal/core/hold/contested.go.
func (ic *Calls) resolveContested(tx commit.Tx) {
	b := ic.holds
	if !b.table.HasContested() || b.awaitsPeers(tx) {
		return
	}
	members, present := b.correctors(tx)
	b.table.ResolveContested(members, present, func(duplicate *hold.Hold) bool {
		isDone, err := ic.takeOver(tx, duplicate)
		b.failIf(err) // Otherwise, both holds would count.
		return isDone
	})
}

// takeOver returns false while a duplicate has an original that is unknown or unused.
func (ic *Calls) takeOver(tx commit.Tx, duplicate *hold.Hold) (isDone bool, err error) {
	b, tenant := ic.holds, duplicate.Tenant
	id, isReplaced, err := b.originalOf(tx, tenant, duplicate.ID)
	if !isReplaced {
		return true, err
	}
	if id, err = b.standIn(tx, tenant, id); err != nil {
		return false, err
	}
	original := b.table.Get(tx.Now, tenant, id)
	if original == nil {
		return false, nil
	}
	taken, isTaken, err := b.table.TakeOver(tx.Now, holdRows{b}, original, duplicate)
	if !isTaken {
		return false, err
	}
	return true, ic.refundDuplicate(tx, duplicate, taken)
}

// refundDuplicate returns what a duplicate takes, less its earlier refunds. Each refund has a numbered
// claim, so it counts once although several nodes or runs may make it. The claims outlast the record of
// the replacement.
func (ic *Calls) refundDuplicate(tx commit.Tx, duplicate *hold.Hold, taken []ratelimit.Effect) error {
	call := claim.Call{Header: claim.Header{Node: ic.node.ID, At: ic.node.Clock.Now(tx.Now.Wall), Applied: true}, Effects: taken}
	for i := range taken {
		call.Effects[i].Tokens = -taken[i].Tokens
	}
	for n := 0; ; n++ {
		id := claim.ForCall(duplicate.Tenant, fmt.Sprintf("\x00replaced %s %d", duplicate.ID, n))
		earlier, _, err := claim.Find(tx, ic.claims, id, claim.DecodeCall)
		if err != nil {
			return err
		}
		if len(earlier) > 0 {
			call.Effects = lessEffects(call.Effects, claim.Winner(earlier, ic.claims.Gone(tx)).Effects)
			continue
		}
		if call.Effects = lessEffects(call.Effects, nil); len(call.Effects) == 0 {
			return nil
		}
		if err := ic.buckets.Apply(tx.Now, call.Effects); err != nil {
			return err
		}
		ic.stats.corrected.Add(1)
		return ic.writeCall(tx, id, &call)
	}
}

// lessEffects subtracts earlier refunds from refunds, and drops those of which nothing is left.
func lessEffects(refunds, earlier []ratelimit.Effect) []ratelimit.Effect {
	for _, e := range earlier {
		if i := slices.IndexFunc(refunds, func(r ratelimit.Effect) bool { return r.Bucket == e.Bucket }); i >= 0 {
			refunds[i].Tokens -= e.Tokens
		}
	}
	return slices.DeleteFunc(refunds, func(r ratelimit.Effect) bool { return r.Tokens >= 0 })
}
