package replica

import (
	"errors"
	"slices"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/hold"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/ratelimit"
)

// A detached settlement has no hold that it could settle: the hold has not arrived, was lost in a
// crash, was cancelled, or expired long ago.
//
//   - Its usage is billed under the same ID as with the hold, so the bill counts once.
//   - Its consumption is charged under the claim of a call, so that counts once, too.
//   - If the hold arrives later, the node withdraws that charge and settles the hold instead; see
//     holdawaited.go.

// LacksHold reports whether Holds.Settle has failed for a cause that SettleDetached does not have.
func LacksHold(err error) bool {
	causes := []error{errkind.NotFound, hold.ErrCancelled, hold.ErrExpired}
	return slices.ContainsFunc(causes, func(cause error) bool { return errors.Is(err, cause) })
}

// SettleDetached counts a final settlement that names its agent, after LacksHold. The answer may
// leave after the wait.
func (ic *Calls) SettleDetached(now crdt.Instant, s *hold.Settlement) (out SettleOutcome, wait commit.Wait, err error) {
	event, prepared, err := ic.holds.usageOfHold(now, s)
	if err != nil {
		return out, wait, err
	}
	if err := ic.holds.regs.Admit(now, s.Tenant); err != nil {
		return out, wait, err
	}
	tx := ic.node.Begin(now)
	defer tx.End()
	id := detachedClaim(s.Tenant, s.Agent, s.ID)
	earlier, _, err := claim.Find(tx, ic.claims, id, claim.DecodeCall)
	if err != nil {
		return out, wait, err
	}
	// The tenant's quota of changes, or a backlog, can postpone the charge. That must happen before the bill.
	if _, err := ic.buckets.Charge(tx, &ratelimit.Request{Tenant: s.Tenant, Agent: s.Agent}); err != nil {
		return out, wait, err
	}
	if s.Usage != nil {
		if out.Usage, _, err = ic.holds.ledger.Count(tx, s.Tenant, &event, &prepared); err != nil {
			return out, wait, err
		}
	}
	out.EventID = event.EventID
	out.Again = out.Usage.Duplicate || len(claim.Unexpired(now.Wall, earlier)) > 0
	out.Hold = hold.View{ID: s.ID, Agent: s.Agent, State: hold.Settled, Tokens: s.Used, Used: s.Used, Charged: s.Used, Expires: now.Wall}
	var charge *claim.Charge
	if !out.Again {
		charge, err = ic.chargeDetached(tx, s, id, &out.Usage)
	}
	return out, ic.node.RequestFlush(), errors.Join(err, ic.holds.ledger.Remember(tx, &prepared, charge))
}

// detachedClaim names the claim of a detached settlement. No key of a caller has a control character.
func detachedClaim(tenant, agent string, id hold.ID) claim.ID {
	return claim.ForCall(tenant, "\x00settled "+id.String()+agent)
}

// chargeDetached takes a settlement from the limits of its agent, and returns what it has taken.
func (ic *Calls) chargeDetached(tx commit.Tx, s *hold.Settlement, id claim.ID, billed *billing.Outcome) (*claim.Charge, error) {
	standIn, err := ic.holds.standIn(tx, s.Tenant, s.ID)
	if err != nil {
		return nil, err
	}
	q := consumptionOf(s, s.Agent, billed)
	q.Tokens = max(q.Tokens, s.Used)
	d := &detached{claim: id, settlement: hold.Settlement{
		// The caller may reuse the memory of its strings.
		Tenant: s.Tenant, Agent: strings.Clone(s.Agent), ID: standIn, Final: true, Used: s.Used, AsHeld: s.AsHeld, Classes: s.Classes,
		Money: q.Money, MoneyGiven: s.MoneyGiven || billed.Priced,
	}}
	taken, err := ic.buckets.Charge(tx, &q)
	if err != nil {
		return nil, err
	}
	call := claim.Call{Header: claim.Header{Node: ic.node.ID, At: ic.node.Clock.Now(tx.Now.Wall), Applied: true}}
	var isReplaced bool
	if !ic.canSettle(tx, d) {
		call.Effects, isReplaced, err = ic.returnCharge(tx, &d.settlement)
	}
	if !isReplaced && len(ic.awaited) < maxAwaited {
		ic.awaited = append(ic.awaited, d)
	}
	call.Effects = append(call.Effects, taken...)
	err = errors.Join(err, ic.writeCall(tx, d.claim, &call))
	ic.holds.failIf(err) // The rows have changed without their claim.
	return &claim.Charge{Stated: s.MoneyGiven, Effects: taken}, err
}

// returnCharge refunds what the cancelled or expired hold of a settlement still takes, in the rows
// and in the rights. isReplaced is false if nothing is known of such a charge.
func (ic *Calls) returnCharge(tx commit.Tx, s *hold.Settlement) (effects []ratelimit.Effect, isReplaced bool, err error) {
	expiry, err := ic.findExpiry(tx, s.Tenant, s.Agent, s.ID)
	if err != nil {
		return nil, false, err
	}
	var recorded []hold.Cost
	if expiry != nil {
		recorded = expiry.Costs
	}
	if effects, err = ic.holds.table.ReturnCharge(tx.Now, holdRows{ic.holds}, s, recorded); err != nil {
		return nil, false, err
	}
	for _, e := range effects {
		if err := ic.buckets.RefundBudgetRights(tx.Now, e.Bucket, -e.Tokens); err != nil {
			return nil, false, err
		}
	}
	if expiry == nil {
		return effects, len(effects) > 0, nil
	}
	reported, err := ic.settleExpired(tx, s, expiry)
	return append(effects, reported...), true, err
}

// canSettle reports whether the hold has arrived since Holds.Settle looked for it.
func (ic *Calls) canSettle(tx commit.Tx, d *detached) bool {
	h := ic.holds.table.Get(tx.Now, d.settlement.Tenant, d.settlement.ID)
	if h == nil {
		return false
	}
	_, err := ic.holds.table.CheckSettle(tx.Now, h, &d.settlement)
	return !LacksHold(err)
}
