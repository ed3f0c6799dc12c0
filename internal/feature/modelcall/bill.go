package modelcall

import "github.com/openclaw/clawd/rating"

// Bill has what the cost of a call that took place depends on.
type Bill struct {
	Rate  Rate
	Usage rating.Usage
	Tools rating.ToolUse
	// RunRates has an element for each run in Tools.
	RunRates []Rate
	// Assumes lets searches without a price cost an assumed fee, even if nothing else changes the cost.
	Assumes bool
}

// Cost returns the cost of the call if it differs from what the tariff says about its usage, and otherwise the zero value. estimated
// reports that the cost includes a fee.
func (b *Bill) Cost() (_ rating.Cost, estimated bool) {
	t, u := b.Rate.Tariff, b.Usage
	unpricedSearches := u.Searches > 0 && LacksSearchPrice(t)
	mayDiffer := b.Tools != rating.ToolUse{} || b.Rate.percent != 100 || unpricedSearches && b.Assumes
	if !mayDiffer || !t.Priced() {
		return rating.Cost{}, false
	}
	fees := feesOf(&b.Tools)
	if unpricedSearches {
		fees += rating.Nano(min(u.Searches, rating.MaxToolUse)) * searchFee
		u.Searches = 0
	}
	if !hasFees(t) {
		fees = 0
	}
	listed, err := t.Cost(&u)
	if err != nil {
		return rating.Cost{}, false
	}
	amount := b.byRuns(u) + fees
	if amount == listed {
		return rating.Cost{}, false
	}
	return rating.Cost{Amount: min(amount, rating.MaxPrice), Currency: t.Price().Currency}, fees > 0
}

// byRuns prices each run by its own model, and the rest of a usage by the model of the call, which has a price for all of it.
func (b *Bill) byRuns(rest rating.Usage) (amount rating.Nano) {
	for i, run := range b.Tools.ListRuns() {
		run.ServiceTier = rest.ServiceTier
		run.Units = rating.Units{}
		cost, err := b.RunRates[i].CostOfRun(run.Usage)
		if err != nil {
			continue // its tokens stay in the rest
		}
		amount.Add(scaled(cost, b.RunRates[i].percent))
		parts := quantities(&run.Usage)
		for i, total := range quantities(&rest) {
			*total -= min(*total, *parts[i])
		}
	}
	cost, _ := b.Rate.Cost(&rest)
	return amount + scaled(cost, b.Rate.percent)
}
