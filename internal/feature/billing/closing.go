package billing

import (
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/rating"
)

// MaxClosing is the longest closing period.
const MaxClosing = 35 * 24 * time.Hour

// Closing is the time for which a tenant reports usage late. It is one register for all nodes, because an event that one node
// accepts must meet its claim at the others.
type Closing struct {
	Days int `json:"days"`
	// Details reports whether events count in detail rows. nil is the default, true, or to SetClosing no change.
	Details *bool `json:"details,omitempty"`
	// Backfill lets SetClosing apply the period to earlier usage, too, although its IDs may be forgotten.
	Backfill bool `json:"-"`
	// IncludedPrices reports whether included prices apply to all usage. nil is the default, false, or to SetClosing no change.
	IncludedPrices *bool `json:"included_prices,omitempty"`
}

// closingRecord is the value of the register. The IDs of events that were reported under a shorter period are forgotten sooner,
// so that period remains in force for them.
type closingRecord struct {
	Closing
	Lengthened  int64 `json:"lengthened,omitempty"`   // unix ms
	EarlierDays int   `json:"earlier_days,omitempty"` // for events that occurred before Lengthened
}

// ErrBeforeClosing reports an event that only the present closing period would accept, but that occurred under a shorter one.
var ErrBeforeClosing = fmt.Errorf("%w: it occurred before the closing period was lengthened, "+
	"so it may have been billed and its ID forgotten; "+
	"to accept such events, set the closing period again with backfill", ErrTooLate)

func closingPeriod(days int) time.Duration {
	return min(max(time.Duration(days)*24*time.Hour, MaxEventAge), MaxClosing)
}

// changedTo returns the record that follows this one.
func (c closingRecord) changedTo(next Closing, now crdt.Instant) closingRecord {
	if next.Details == nil {
		next.Details = c.Details
	}
	if next.IncludedPrices == nil {
		next.IncludedPrices = c.IncludedPrices
	}
	if next.Backfill || now.Wall-c.Lengthened > MaxClosing.Milliseconds() {
		c.Lengthened, c.EarlierDays = 0, 0
	}
	if !next.Backfill && closingPeriod(next.Days) > closingPeriod(c.Days) {
		if c.Lengthened == 0 || c.Days < c.EarlierDays {
			c.EarlierDays = c.Days
		}
		c.Lengthened = now.Wall + MaxEventAhead.Milliseconds()
	}
	c.Closing = next
	return c
}

// checkAge returns an error if an event is too old, or in the future.
func (c closingRecord) checkAge(now crdt.Instant, occurred int64) error {
	if err := rating.CheckAge(occurred, now.Wall, closingPeriod(c.Days)); err != nil {
		return err
	}
	if occurred <= c.Lengthened && now.Wall-occurred > closingPeriod(c.EarlierDays).Milliseconds() {
		return ErrBeforeClosing
	}
	return nil
}

func closingKey(tenant string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceClosing, Tenant: tenant, Name: "usage"}
}

// closingOf returns the settings of a tenant. The zero value is the default.
func (b *Ledger) closingOf(tenant string) closingRecord { return (*b.closing.Load())[tenant] }

// keepsDetails reports whether new events of a tenant count in detail rows.
func (b *Ledger) keepsDetails(tenant string) bool {
	details := b.closingOf(tenant).Details
	return details == nil || *details
}

// eventLife returns how long the ID of an event is remembered: a late duplicate meets either the claim, or the refusal because of
// its age.
func (b *Ledger) eventLife(tenant string) time.Duration {
	return closingPeriod(b.closingOf(tenant).Days) + claim.EventLife - MaxEventAge
}

// longestLife is the greatest eventLife of all tenants.
func (b *Ledger) longestLife() time.Duration {
	longest := claim.EventLife
	for tenant := range *b.closing.Load() {
		longest = max(longest, b.eventLife(tenant))
	}
	return longest
}

// closingChanged follows a change of a tenant's closing period, or of the ages of usage.
func (b *Ledger) closingChanged(_ commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	if k == agesKey {
		b.agesChanged(reg)
		return
	}
	next := maps.Clone(*b.closing.Load())
	var c closingRecord
	if !reg.Deleted && json.Unmarshal(reg.Value, &c) != nil {
		b.regs.NoteUnreadable()
		return
	}
	next[k.Tenant] = c
	b.closing.Store(&next)
}

// Closing returns the closing period of a tenant in days.
func (b *Ledger) Closing(tenant string) Closing {
	c := b.closingOf(tenant)
	return Closing{Days: int(closingPeriod(c.Days) / (24 * time.Hour)), Details: new(b.keepsDetails(tenant)), IncludedPrices: c.IncludedPrices}
}

// IncludesPrices reports whether included prices apply to all usage of a tenant.
func (b *Ledger) IncludesPrices(tenant string) bool {
	include := b.closingOf(tenant).IncludedPrices
	return include != nil && *include
}

// SetClosing sets the closing period of a tenant on all nodes. A longer one applies to usage that occurs from now on.
func (b *Ledger) SetClosing(now crdt.Instant, tenant string, c Closing) (wait commit.Wait, err error) {
	if days := int(MaxClosing / (24 * time.Hour)); c.Days < 1 || c.Days > days {
		return commit.Wait{}, fmt.Errorf("%w: the closing period must be 1 to %d days, not %d", errkind.Invalid, days, c.Days)
	}
	agents, err := b.UsageAgents(tenant, "", 1)
	if err != nil {
		return commit.Wait{}, err
	}
	c.Backfill = c.Backfill || len(agents) == 0 // without usage, no ID was forgotten
	_, wait, err = b.regs.Update(now, closingKey(tenant), func(crdt.Register, bool) (crdt.Register, error) {
		value, err := json.Marshal(b.closingOf(tenant).changedTo(c, now))
		return crdt.Register{Value: value}, err
	})
	return wait, err
}
