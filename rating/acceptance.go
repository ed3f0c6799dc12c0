package rating

import (
	"fmt"
	"time"

	"github.com/openclaw/clawd/internal/platform/errkind"
)

// The rules in this file decide which events a node accepts. A dry run of an import applies them, too.

// MaxAhead is how far in the future an event may occur, because clocks differ.
const MaxAhead = 5 * time.Minute

var (
	// ErrTooOld reports an event that occurred before the closing period.
	ErrTooOld = errkind.New(errkind.Unprocessable, "the event is too old")
	// ErrFuture reports an event that is to occur more than MaxAhead from now.
	ErrFuture = errkind.New(errkind.Unprocessable, "the event is in the future")
)

// CheckAge returns an error if an event is older than the closing period, or in the future. The instants are in unix ms.
func CheckAge(occurred, now int64, closing time.Duration) error {
	switch age := now - occurred; {
	case age < -MaxAhead.Milliseconds():
		return ErrFuture
	case age > closing.Milliseconds():
		return ErrTooOld
	}
	return nil
}

// ErrCurrency reports an amount in another currency than that of the tenant's prices.
var ErrCurrency = errkind.New(errkind.Unprocessable, "the tenant's prices are in another currency")

// AdmitCost returns an error if the reported cost of an event cannot be billed. It removes a cost that gives way to the prices.
func (b *Book) AdmitCost(e *Event) error {
	switch {
	case e.Cost == Cost{}, b.AcceptsCost(e):
	case e.Cost.UnlessPriced:
		e.Cost = Cost{}
	default:
		return fmt.Errorf("cost in %s: %w (%s)", e.Cost.Currency, ErrCurrency, b.Currency())
	}
	return nil
}
