package wire

// MaxClosingDays is the longest closing period.
const MaxClosingDays = 35

// UsageClosing is the number of days for which usage is accepted after it occurred. It is billed on the day on which it occurred.
type UsageClosing struct {
	Days int `json:"days"`
	// Details reports whether nodes record the time of day, the session and the tag of usage, which statements in a time zone or by
	// these labels need. nil in a request keeps the setting.
	Details *bool `json:"details,omitempty"`
	// Backfill in a request applies the period to earlier usage, too. Events that were reported before and whose IDs are
	// forgotten would be billed again.
	Backfill bool `json:"backfill,omitempty"`
	// IncludedPrices reports whether the prices that are included in clawd apply to all usage, and not only under limits of money.
	// nil in a request keeps the setting.
	IncludedPrices *bool `json:"included_prices,omitempty"`
}
