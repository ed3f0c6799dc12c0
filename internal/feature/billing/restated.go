package billing

import (
	"slices"
	"strings"

	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/rating"
)

// Restates reports whether an event was billed with the facts that its caller states again. It
// ignores what a node derives from its prices, because those change: the marks in the billed name,
// the division into parts, and a computed cost.
func (b *Ledger) Restates(tenant string, e *rating.Event, names rating.ModelNames) (bool, error) {
	tx := b.node.Read()
	defer tx.End()
	first, _, err := b.countedClaim(tx, claim.ForEvent(tenant, e.EventID))
	if err != nil || first == nil {
		return false, err
	}
	parts, err := b.claimedParts(tx, tenant, e.EventID)
	if err != nil {
		return false, err
	}
	billed, _ := rating.Unsplit(first.Event.Model, first.Price.Pattern)
	sameModel := slices.Contains([]string{plainName(e.Model), plainName(names.Answered)}, plainName(billed))
	sameTime := e.OccurredAt == 0 || e.OccurredAt == first.Event.OccurredAt
	return e.Agent == first.Event.Agent && sameModel && sameTime && sameAmounts(e, first, parts), nil
}

// plainName returns a model without its provider and without the mark of an estimate.
func plainName(model string) string {
	if estimate, _, marked := rating.ParseEstimate(model); marked {
		model = estimate.Model
	}
	return model[strings.LastIndex(model, "/")+1:]
}

// sameAmounts compares the total tokens, and the units and the cost as far as the event states them.
func sameAmounts(e *rating.Event, first *claim.Event, parts []claimedPart) bool {
	total := first.Event.Usage
	for _, p := range parts {
		total.InputTokens += p.Event.Event.InputTokens
		total.OutputTokens += p.Event.Event.OutputTokens
	}
	stated := *e
	if e.Cost.UnlessPriced {
		stated.Cost = rating.Cost{}
	}
	for _, want := range noPrices.Split(&stated)[1:] {
		if !slices.ContainsFunc(parts, func(p claimedPart) bool { return p.class == want.Class && p.Event.Event.Usage == want.Usage }) {
			return false
		}
	}
	return total.Quantities() == e.Quantities()
}
