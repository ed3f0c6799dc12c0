package mutant

const comparesFormats = "internal/feature/replica.TestBothFormatsGiveTheSameBills"

// compactFormats are bugs that would make a bill or a budget depend on the formats that a node writes.
var compactFormats = []Mutant{
	{
		Name:   "linecarry",
		Why:    "a line row takes an event although one of its fields is full",
		Edits:  []Edit{{"crdt.Total.AddToLine", " - have[i];", " - have[i]&0;"}},
		Breaks: []string{Failed},
		Test:   comparesFormats, Seeds: 1,
	},
	{
		Name:   "linereversal",
		Why:    "a reversal is subtracted only from a row of its own kind",
		Edits:  []Edit{{"crdt.Total.Quantities", "subtracted[i] = t.Refunded.Sub(t.Consumed).Uint64()", ""}},
		Breaks: []string{Failed},
		Test:   comparesFormats, Seeds: 1,
	},
	{
		Name:   "staleline",
		Why:    "the cache of statements overlooks the line rows of peers",
		Edits:  []Edit{{"internal/feature/billing.(*lineCache).merged", "claim.IsDayMeter(k.Meter)", "k.Meter <= 5"}},
		Breaks: []string{Failed},
		Test:   comparesFormats, Seeds: 1,
	},
	{
		Name:   "chargeunsaved",
		Why:    "a charge in the claim of an event is repriced in the budgets, but not in the claim",
		Edits:  []Edit{{"internal/feature/billing.(*Ledger).rerateEvent", "claimed = claimed || settled", ""}},
		Breaks: []string{Failed},
		Test:   comparesFormats, Seeds: 1,
	},
	{
		Name: "keybynode",
		Why:  "the formats of the node select the key of an event, instead of the mark in its ID",
		Edits: []Edit{{
			"internal/feature/billing.(*Ledger).Prepare", "claim.ForEvent(tenant, e.EventID)",
			"claim.ForEvent(tenant, e.EventID+map[bool]string{true: \"'\"}[e.EventID[0] == 'u' && !b.node.Store.HasCompactFormats()])",
		}},
		Breaks: []string{Failed},
		Test:   comparesFormats, Seeds: 1,
	},
	{
		Name:   "claimignored",
		Why:    "a hold that carries its key stays open beside one that has a claim of that key",
		Edits:  []Edit{{"internal/core/hold.(*Table).NoteClaim", "found && c.opener == t.Node", "found && c.opener == 0"}},
		Breaks: []string{Failed},
		Test:   comparesFormats, Seeds: 1,
	},
}
