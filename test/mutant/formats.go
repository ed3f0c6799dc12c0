package mutant

const sumsEvents = "internal/feature/replica.TestBillsAndBudgetsEqualTheSumOfTheEvents"

// compactFormats are bugs in the records of bills, and in the reading of their forms from schema 5.
var compactFormats = []Mutant{
	{
		Name:   "linecarry",
		Why:    "a line row takes an event although one of its fields is full",
		Edits:  []Edit{{"crdt.Total.AddToLine", " - have[i];", " - have[i]&0;"}},
		Breaks: []string{Failed},
		Test:   sumsEvents, Seeds: 1,
	},
	{
		Name:   "linereversal",
		Why:    "a reversal is subtracted only from a row of its own kind",
		Edits:  []Edit{{"crdt.Total.Quantities", "subtracted[i] = t.Refunded.Sub(t.Consumed).Uint64()", ""}},
		Breaks: []string{Failed},
		Test:   sumsEvents, Seeds: 1,
	},
	{
		Name:   "staleline",
		Why:    "the cache of statements overlooks the line rows of peers",
		Edits:  []Edit{{"internal/feature/billing.(*lineCache).merged", "claim.IsDayMeter(k.Meter)", "k.Meter <= 5"}},
		Breaks: []string{Failed},
		Test:   sumsEvents, Seeds: 1,
	},
	{
		Name:   "chargeunsaved",
		Why:    "a charge in the claim of an event is repriced in the budgets, but not in the claim",
		Edits:  []Edit{{"internal/feature/billing.(*Ledger).rerateEvent", "claimed = claimed || settled", ""}},
		Breaks: []string{Failed},
		Test:   sumsEvents, Seeds: 1,
	},
	{
		Name:   "chargeapartunread",
		Why:    "a correction overlooks a charge that is stored beside its claim",
		Edits:  []Edit{{"internal/feature/billing.(*Ledger).chargeApart", "!found || reg.Deleted", "!found || !reg.Deleted"}},
		Breaks: []string{Failed},
		Test:   sumsEvents, Seeds: 1,
	},
	{
		Name:   "onekeyform",
		Why:    "the event of a hold without the mark also gets a key that sorts by time",
		Edits:  []Edit{{"internal/feature/claim.ForEvent", "; found {", "; found || len(eventID) == 29 {"}},
		Breaks: []string{Failed},
		Test:   "internal/feature/claim.TestOnlyTheMarkOfAHoldSortsItsEventByTime", Seeds: 1,
	},
	{
		Name:   "claimignored",
		Why:    "a hold that carries its key stays open beside one that has a claim of that key",
		Edits:  []Edit{{"internal/core/hold.(*Table).NoteClaim", "found && c.opener == t.Node", "found && c.opener == 0"}},
		Breaks: []string{Failed},
		Test:   "internal/feature/replica.TestTheClaimOfAKeyWinsAgainstAnEarlierHoldThatCarriesIt", Seeds: 1,
	},
}
