package terms

import (
	"fmt"
	"time"

	"github.com/openclaw/clawd/rating"
)

// TimeText names a time for a reader at the time now.
func TimeText(at, now time.Time) string {
	if at = at.In(now.Location()); at.Sub(now) <= 24*time.Hour {
		return "at " + at.Format("15:04")
	}
	return "on " + at.Format("2 January at 15:04")
}

// FormatMoney rounds an amount to cents. An amount below a cent keeps its digits, so that it does not look free.
func FormatMoney(amount rating.Nano, currency string) string {
	const cent = 10_000_000
	text := amount.String()
	if amount == 0 || amount >= cent {
		cents := (amount + cent/2) / cent
		text = fmt.Sprintf("%d.%02d", cents/100, cents%100)
	}
	if currency == "" || currency == "USD" {
		return "$" + text
	}
	return text + " " + currency
}
