package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/internal/access"
	"github.com/openclaw/clawd/internal/service/translate"
	"github.com/openclaw/clawd/rating"
)

// A price that has been in force cannot be taken back, because bills refer to it. So each kind of
// change has its own reverse. A version that is still to come is withdrawn or restored. A version in
// force is followed by a new one with the earlier amounts, and the bills in between stay. A correction
// is corrected back, which restores the bills, too.

// priceEdit is a logged change of one version.
type priceEdit struct {
	object        *wire.AuditObject
	before, after *rating.Price
}

// pricePlan collects the writes of prices, so that one comparison finds their effects.
type pricePlan struct {
	*undo
	all wire.Change
}

func (u *undo) planPrices(ctx context.Context, objects []wire.AuditObject) error {
	plan := &pricePlan{undo: u}
	var inForce, corrections []priceEdit
	for i := range objects {
		e, isCorrection, err := readPriceEdit(&objects[i])
		switch {
		case err != nil:
		case e.before == nil && e.after == nil: // The change has withdrawn what it had published.
		case isCorrection:
			corrections = append(corrections, e)
			err = plan.correctBack(e)
		case int64(e.from()) > u.node.Now().Wall:
			err = plan.revertComing(e)
		case e.after == nil:
			u.stays(fmt.Sprintf("The withdrawn price of %s would have begun by now. Publish it again with clawd price set.", e.object.Name))
		default:
			inForce = withLatest(inForce, e)
		}
		if err != nil {
			return err
		}
	}
	for _, correction := range corrections {
		inForce = plan.withCopiesOf(correction, inForce)
	}
	for _, e := range inForce {
		if err := plan.supersede(e); err != nil {
			return err
		}
	}
	return plan.findEffects(ctx, inForce)
}

func readPriceEdit(o *wire.AuditObject) (e priceEdit, isCorrection bool, err error) {
	e.object = o
	if e.before, err = decode[rating.Price](o.Before); err != nil {
		return e, false, err
	}
	if e.after, err = decode[rating.Price](o.After); err != nil {
		return e, false, err
	}
	state, err := decode[translate.PriceState](o.State)
	return e, state != nil && state.Corrected && e.before != nil && e.after != nil, err
}

// from returns the beginning of the version.
func (e *priceEdit) from() rating.UnixMS { return cmp.Or(e.after, e.before).EffectiveFrom }

// withLatest adds an edit to a list that has one edit for each model: from the price before the first
// new version to the last new version.
func withLatest(list []priceEdit, e priceEdit) []priceEdit {
	i := slices.IndexFunc(list, func(other priceEdit) bool { return other.object.Name == e.object.Name })
	switch {
	case i < 0:
		return append(list, e)
	case e.from() > list[i].from():
		list[i].after = e.after
	default:
		list[i].before = e.before
	}
	return list
}

// withCopiesOf keeps the amounts of an undone correction from staying in force in a later version.
//
// Suppose that a price of 9 is corrected to 196, and that a new version of 77 is published and undone.
// That undo has published a copy of the 196. Correcting the first version back to 9 is then not enough.
func (p *pricePlan) withCopiesOf(correction priceEdit, inForce []priceEdit) []priceEdit {
	model := correction.object.Name
	if i := slices.IndexFunc(inForce, func(e priceEdit) bool { return e.object.Name == model }); i >= 0 {
		if correction.beginningAt(inForce[i].before) != nil {
			inForce[i].before = correction.before
		}
		return inForce
	}
	latest := p.latestVersion(model, rating.UnixMS(p.node.Now().Wall))
	if latest != nil && latest.EffectiveFrom > correction.from() && latest.SameAmounts(correction.after) {
		return append(inForce, priceEdit{correction.object, correction.before, latest})
	}
	return inForce
}

// latestVersion returns the last version of a model that begins at or before a time, or nil.
func (p *pricePlan) latestVersion(model string, at rating.UnixMS) *rating.Price {
	for _, v := range slices.Backward(p.replica.Billing.Versions(p.call.Tenant, model)) {
		if v.EffectiveFrom <= at {
			return &v
		}
	}
	return nil
}

// beginningAt returns a price if it is the version that an edit is about, and otherwise nil.
func (e *priceEdit) beginningAt(price *rating.Price) *rating.Price {
	if price == nil || price.Model != e.object.Name || price.EffectiveFrom != e.from() {
		return nil
	}
	return price
}

// mustRevertAmounts is undo.mustRevert for prices, whose dates and histories do not count.
func (p *pricePlan) mustRevertAmounts(e priceEdit, current *rating.Price) (bool, error) {
	equals := func(other *rating.Price) bool {
		if current == nil || other == nil {
			return current == other
		}
		return current.SameAmounts(other)
	}
	switch {
	case equals(e.before):
		p.hasSkipped = true
		return false, nil
	case equals(e.after):
		return true, nil
	}
	return false, changedSince(e.object)
}

func (p *pricePlan) correctBack(e priceEdit) error {
	current := e.beginningAt(p.latestVersion(e.object.Name, e.from()))
	if must, err := p.mustRevertAmounts(e, current); !must {
		return err
	}
	by := ""
	if p.call.By.Key != "" {
		by = access.PrefixOf(p.call.By.Key)
	}
	p.all.CorrectedPrices = append(p.all.CorrectedPrices, *e.before)
	p.out.Changes = append(p.out.Changes, translate.PriceCorrection(current, e.before))
	p.writes = append(p.writes, func(ctx context.Context) error {
		_, err := p.statements.CorrectPrice(ctx, p.call.Tenant, *e.before, "undo of "+p.request, by)
		return err
	})
	return nil
}

// revertComing gives a version that is not in force yet its earlier amounts, or withdraws it.
func (p *pricePlan) revertComing(e priceEdit) error {
	from := e.from()
	current := e.beginningAt(p.latestVersion(e.object.Name, from))
	e.before = e.beginningAt(e.before)
	if must, err := p.mustRevertAmounts(e, current); !must {
		return err
	}
	if e.before != nil {
		p.publish(current, *e.before)
		return nil
	}
	change := translate.PriceChange(current, nil)
	p.out.Changes = append(p.out.Changes, change)
	p.writes = append(p.writes, func(ctx context.Context) error {
		wait, err := p.replica.Billing.WithdrawVersion(p.node.Now(), p.call.Tenant, e.object.Name, from)
		if err == nil {
			api.NoteChanges(ctx, change)
		}
		return p.node.Durably(ctx, wait, err)
	})
	return nil
}

// supersede publishes the amounts that a version in force has replaced.
func (p *pricePlan) supersede(e priceEdit) error {
	model := e.object.Name
	if e.before == nil {
		p.stays(fmt.Sprintf("The price of %s stays, because the model had no price before, and a price in force cannot be withdrawn. "+
			"To change it together with its bills, run %s with the right amounts.", model, correctionCommand(model, e.from())))
		return nil
	}
	current := p.latestVersion(model, rating.UnixMS(p.node.Now().Wall))
	if must, err := p.mustRevertAmounts(e, current); !must {
		return err
	}
	next := *e.before
	next.Model = model // The earlier price may be a wider pattern, or an included price.
	next.Source = e.after.Source
	next.EffectiveFrom = 0
	p.publish(current, next)
	return nil
}

func (p *pricePlan) publish(current *rating.Price, next rating.Price) {
	p.all.Prices = append(p.all.Prices, next)
	p.out.Changes = append(p.out.Changes, translate.PriceChange(current, &next))
	p.writes = append(p.writes, func(ctx context.Context) error {
		_, _, err := p.node.PutPrice(ctx, p.call.Tenant, next)
		return err
	})
}

// findEffects checks the writes, and says which bills change and which stay.
func (p *pricePlan) findEffects(ctx context.Context, inForce []priceEdit) error {
	if len(p.all.Prices)+len(p.all.CorrectedPrices) > 0 {
		// The comparison may run out of patience before it has checked the prices.
		if _, err := p.replica.Billing.DraftPrices(p.node.Now(), p.call.Tenant, p.all.Prices, p.all.CorrectedPrices); err != nil {
			return translate.Error(err)
		}
		found, err := p.Change(ctx, p.dryRun(), p.all)
		if err != nil {
			return err
		}
		p.out.Effects = append(p.out.Effects, found.Effects...)
	}
	for _, e := range inForce {
		model := e.object.Name
		namesBill := func(effect wire.Effect) bool { return effect.Kind == wire.EffectBillStays && effect.Owner == model }
		if e.before != nil && !slices.ContainsFunc(p.out.Effects, namesBill) {
			p.stays(fmt.Sprintf("Any usage of %s that was billed at the undone price stays at that price. To change it, run %s with the earlier amounts.",
				model, correctionCommand(model, e.from())))
		}
	}
	return nil
}
