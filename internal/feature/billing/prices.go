package billing

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/rating"
)

// Errors of prices.
var (
	// ErrPriceFrozen reports a change of a version that is or was in force.
	ErrPriceFrozen = errkind.New(errkind.Conflict,
		"a price that is in force changes only by a correction; give the new one a later effective_from")
	// ErrCurrency reports a second currency of one tenant.
	ErrCurrency = rating.ErrCurrency
	// ErrOtherParts reports a correction that would have to divide usage which is billed already.
	ErrOtherParts = errkind.New(errkind.Unprocessable, "a correction cannot add cache writes or searches to a price, "+
		"or change its ranges of context length, because past usage was not divided by them: publish a new version")
)

var noPrices = rating.NewBook(nil)

// tenantPrices has the price versions of a tenant. Their book is compiled when it is read after a change, because thousands of
// versions change one after the other when a node starts, and when a list is imported.
type tenantPrices struct {
	book atomic.Pointer[rating.Book] // nil after a change

	mu       sync.Mutex
	versions map[string]rating.Price // by the names of their registers
}

func (p *tenantPrices) compiled() *rating.Book {
	if b := p.book.Load(); b != nil {
		return b
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	b := p.book.Load()
	if b == nil {
		currency := p.currencyLocked()
		isForeign := func(v rating.Price) bool { return v.Currency != currency && !rating.IsReported(v.Model) }
		b = rating.NewBook(slices.DeleteFunc(slices.Collect(maps.Values(p.versions)), isForeign))
		p.book.Store(b)
	}
	return b
}

// change replaces a version, or removes it if it is nil.
func (p *tenantPrices) change(name string, version *rating.Price) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.versions, name)
	if version != nil {
		p.versions[name] = *version
	}
	p.book.Store(nil)
}

// currency returns that of the prices, or "" if there are none. Reported costs do not bind the operator.
func (p *tenantPrices) currency() string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.currencyLocked()
}

// currencyLocked chooses the currency of the first price, because two nodes may each have accepted a first price in another currency.
// The book leaves the other prices out, so that no sum adds two currencies.
func (p *tenantPrices) currencyLocked() (currency string) {
	model, from := "", rating.UnixMS(0)
	for _, v := range p.versions {
		isFirst := currency == "" || v.Model < model || v.Model == model && v.EffectiveFrom < from
		if isFirst && !rating.IsReported(v.Model) {
			currency, model, from = v.Currency, v.Model, v.EffectiveFrom
		}
	}
	return currency
}

// Book returns the present prices of a tenant.
func (b *Ledger) Book(tenant string) *rating.Book {
	if p := (*b.prices.Load())[tenant]; p != nil {
		return p.compiled()
	}
	return noPrices
}

// priceKey returns the register of a version, which its pattern and its EffectiveFrom identify.
func priceKey(tenant, pattern string, from rating.UnixMS) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpacePrice, Tenant: tenant, Name: pattern + "/" + strconv.FormatInt(int64(from), 10)}
}

// parsePriceName is the reverse of priceKey.
func parsePriceName(name string) (pattern string, from rating.UnixMS, ok bool) {
	i := strings.LastIndexByte(name, '/')
	if i < 0 {
		return "", 0, false
	}
	ms, err := strconv.ParseInt(name[i+1:], 10, 64)
	return name[:i], rating.UnixMS(ms), err == nil
}

// priceChanged follows a change of one version.
func (b *Ledger) priceChanged(tx commit.Tx, key crdt.RegisterKey, reg crdt.Register) {
	prices := (*b.prices.Load())[key.Tenant]
	if prices == nil {
		prices = &tenantPrices{versions: make(map[string]rating.Price)}
		tenants := maps.Clone(*b.prices.Load())
		tenants[key.Tenant] = prices
		b.prices.Store(&tenants)
	}
	if reg.Deleted {
		prices.change(key.Name, nil)
		return
	}
	var p rating.Price
	pattern, from, ok := parsePriceName(key.Name)
	ok = ok && json.Unmarshal(reg.Value, &p) == nil
	p.Model, p.EffectiveFrom = pattern, from
	if !ok || p.Validate() != nil {
		b.regs.NoteUnreadable()
		prices.change(key.Name, nil)
		return
	}
	prices.change(key.Name, &p)
	b.noteCharge(p.Currency, 0)
	if len(p.Corrections) > 0 {
		b.resumeRerating(tx, &p)
	}
	b.priceArrived(tx, reg.Version)
}

// PutPrice publishes a version of a price; EffectiveFrom 0 means now. A version cannot be changed from that time on. A
// version for the past is accepted only if nothing that it matches had a price at that time. Repeating a call changes nothing.
func (b *Ledger) PutPrice(
	now crdt.Instant, tenant string, p rating.Price,
) (stored rating.Price, created bool, wait commit.Wait, err error) {
	if p, err = datedVersion(now, p); err != nil {
		return p, false, commit.Wait{}, err
	}
	value, err := json.Marshal(p)
	if err != nil {
		return p, false, commit.Wait{}, err
	}
	key := priceKey(tenant, p.Model, p.EffectiveFrom)
	_, wait, err = b.regs.Update(now, key, func(have crdt.Register, found bool) (crdt.Register, error) {
		created = !found || have.Deleted
		if !created && samePrice(have.Value, value) {
			return have, nil
		}
		if err := b.admitVersion(now, tenant, &p, !created); err != nil {
			return have, err
		}
		return crdt.Register{Value: value}, nil
	})
	return p, created, wait, err
}

// datedVersion validates a price of the operator, and gives it the present time if it has none.
func datedVersion(now crdt.Instant, p rating.Price) (rating.Price, error) {
	if err := p.Validate(); err != nil {
		return p, err
	}
	if rating.IsReported(p.Model) {
		return p, fmt.Errorf("%w: the name %q is reserved", errkind.Invalid, p.Model)
	}
	if p.EffectiveFrom == 0 {
		p.EffectiveFrom = rating.UnixMS(now.Wall)
	}
	return p, nil
}

// admitVersion returns an error if a version does not go with the prices of a tenant. replaces reports that the tenant has this
// version with other amounts.
func (b *Ledger) admitVersion(now crdt.Instant, tenant string, p *rating.Price, replaces bool) error {
	currency := ""
	if prices := (*b.prices.Load())[tenant]; prices != nil {
		currency = prices.currency()
	}
	switch {
	case currency != "" && currency != p.Currency:
		return fmt.Errorf("%s: %w (%s)", p.Currency, ErrCurrency, currency)
	case int64(p.EffectiveFrom) < now.Wall && (replaces || b.Book(tenant).Priced(p.Model, int64(p.EffectiveFrom))):
		return fmt.Errorf("price of %q: %w", p.Model, ErrPriceFrozen)
	}
	return nil
}

// PublishPrice publishes an included price, whatever its date. It changes nothing if that version exists, or if the tenant has
// prices in another currency.
func (b *Ledger) PublishPrice(now crdt.Instant, tenant string, p rating.Price) error {
	value, err := json.Marshal(p)
	if err != nil {
		return err
	}
	_, _, err = b.regs.Update(now, priceKey(tenant, p.Model, p.EffectiveFrom), func(have crdt.Register, found bool) (crdt.Register, error) {
		if found && !have.Deleted {
			return have, ErrNoChange
		}
		if prices := (*b.prices.Load())[tenant]; prices != nil && cmp.Or(prices.currency(), p.Currency) != p.Currency {
			return have, ErrNoChange
		}
		return crdt.Register{Value: value}, nil
	})
	if errors.Is(err, ErrNoChange) {
		return nil
	}
	return err
}

// samePrice reports whether two stored versions have the same amounts. The first may have been corrected.
func samePrice(have, value []byte) bool {
	if string(have) == string(value) {
		return true
	}
	var p rating.Price
	if json.Unmarshal(have, &p) != nil || len(p.Corrections) == 0 {
		return false
	}
	p.Corrections = nil
	amounts, err := json.Marshal(p)
	return err == nil && string(amounts) == string(value)
}

// CorrectPrice replaces the amounts of a version that is or was in force, from the beginning. p.EffectiveFrom selects the
// version; 0 is the one in force.
func (b *Ledger) CorrectPrice(
	now crdt.Instant, tenant string, p rating.Price, c rating.PriceCorrection,
) (stored rating.Price, wait commit.Wait, err error) {
	p.EffectiveFrom = selectedVersion(now, b.Book(tenant), &p)
	c.At = rating.UnixMS(now.Wall)
	_, wait, err = b.regs.Update(now, priceKey(tenant, p.Model, p.EffectiveFrom), func(crdt.Register, bool) (_ crdt.Register, err error) {
		if stored, err = correctedVersion(b.Book(tenant), p, c); err != nil {
			return crdt.Register{}, err
		}
		value, err := json.Marshal(stored)
		return crdt.Register{Value: value}, err
	})
	return stored, wait, err
}

// VersionToCorrect returns the version that a correction is about.
func (b *Ledger) VersionToCorrect(now crdt.Instant, tenant string, p *rating.Price) (rating.Price, bool) {
	book := b.Book(tenant)
	return book.Version(p.Model, int64(selectedVersion(now, book, p)))
}

// selectedVersion returns the beginning of the version that a correction is about.
func selectedVersion(now crdt.Instant, book *rating.Book, p *rating.Price) (from rating.UnixMS) {
	if p.EffectiveFrom != 0 {
		return p.EffectiveFrom
	}
	for _, v := range book.Prices() {
		if v.Model == p.Model && int64(v.EffectiveFrom) <= now.Wall {
			from = v.EffectiveFrom
		}
	}
	return from
}

// correctedVersion returns the version that replaces the one with the pattern and the time of p.
func correctedVersion(book *rating.Book, p rating.Price, c rating.PriceCorrection) (rating.Price, error) {
	have, found := book.Version(p.Model, int64(p.EffectiveFrom))
	switch {
	case !found || have.IsPart() || rating.IsReported(p.Model):
		return rating.Price{}, fmt.Errorf("price of %q at this effective_from: %w", p.Model, errkind.NotFound)
	case p.Currency != "" && p.Currency != have.Currency:
		return rating.Price{}, fmt.Errorf("%s: %w (%s)", p.Currency, ErrCurrency, have.Currency)
	case len(have.Corrections) >= rating.MaxCorrections:
		return rating.Price{}, fmt.Errorf("price of %q: %w: it was corrected %d times", p.Model, ErrPriceFrozen, rating.MaxCorrections)
	}
	next := have.Corrected(p, c)
	if have.SameAmounts(&next) {
		return next, fmt.Errorf("price of %q: %w", p.Model, ErrNoChange)
	}
	if !have.SameParts(&next) {
		return next, fmt.Errorf("price of %q: %w", p.Model, ErrOtherParts)
	}
	return next, next.Validate()
}

// PriceDraft is a change of prices that is not made.
type PriceDraft struct {
	Before, After *rating.Book
	// Earliest and Latest are the times at which the first and the last of the changed versions begin, in unix ms.
	Earliest, Latest int64
}

// DraftPrices returns the prices that a tenant would have after PutPrice for some versions and CorrectPrice for others, or the
// error of one of those calls. It changes nothing.
func (b *Ledger) DraftPrices(now crdt.Instant, tenant string, published, corrected []rating.Price) (*PriceDraft, error) {
	d := &PriceDraft{Before: b.Book(tenant), Earliest: math.MaxInt64}
	var changed []rating.Price
	for _, p := range published {
		p, err := datedVersion(now, p)
		if err != nil {
			return nil, err
		}
		have, exists := d.Before.Version(p.Model, int64(p.EffectiveFrom))
		exists = exists && !have.IsPart()
		if exists && have.SameAmounts(&p) {
			continue
		}
		if err := b.admitVersion(now, tenant, &p, exists); err != nil {
			return nil, err
		}
		changed = append(changed, p)
	}
	for _, p := range corrected {
		p.EffectiveFrom = selectedVersion(now, d.Before, &p)
		next, err := correctedVersion(d.Before, p, rating.PriceCorrection{})
		if err != nil {
			return nil, err
		}
		changed = append(changed, next)
	}
	for i := range changed {
		d.Earliest = min(d.Earliest, int64(changed[i].EffectiveFrom))
		d.Latest = max(d.Latest, int64(changed[i].EffectiveFrom))
	}
	d.After = rating.NewBook(slices.Concat(d.Before.Prices(), changed)) // the later of two equal versions counts
	return d, nil
}

// DeletePrice deletes the versions of a pattern that are not in force yet.
func (b *Ledger) DeletePrice(now crdt.Instant, tenant, pattern string) (wait commit.Wait, err error) {
	var known, deleted bool
	for _, p := range b.Book(tenant).Prices() {
		if p.Model != pattern {
			continue
		}
		known = true
		if int64(p.EffectiveFrom) <= now.Wall {
			continue
		}
		wait, err = b.WithdrawVersion(now, tenant, pattern, p.EffectiveFrom)
		if err != nil {
			return commit.Wait{}, err
		}
		deleted = true
	}
	switch {
	case !known:
		return commit.Wait{}, fmt.Errorf("price of %q: %w", pattern, errkind.NotFound)
	case !deleted:
		return commit.Wait{}, fmt.Errorf("price of %q: %w", pattern, ErrPriceFrozen)
	}
	return wait, nil
}

// Prices returns about limit versions, ordered by pattern and time, after the given pattern. It always returns all versions
// of a pattern, even if that exceeds the limit.
func (b *Ledger) Prices(tenant, prefix, after string, limit int) []rating.Price {
	var list []rating.Price
	for _, p := range b.Book(tenant).Prices() {
		if p.Model <= after || !strings.HasPrefix(p.Model, prefix) {
			continue
		}
		if len(list) >= limit && p.Model != list[len(list)-1].Model {
			break
		}
		list = append(list, p)
	}
	return list
}

// Statement returns the priced usage of an agent from one day to another, both included.
func (b *Ledger) Statement(tenant, agent string, from, to uint32) ([]rating.Rated, error) {
	lines, err := b.Usage(tenant, agent, rating.MonthStart(from), to)
	if err != nil {
		return nil, err
	}
	rated, err := b.Book(tenant).Statement(lines)
	for len(rated) > 0 && rated[0].Day < from {
		rated = rated[1:]
	}
	return rated, err
}

// Currency returns the currency of a tenant's prices, or "" if there are none.
func (b *Ledger) Currency(tenant string) string { return b.Book(tenant).Currency() }

// PriceAt returns the price of a model at an instant in unix ms.
func (b *Ledger) PriceAt(tenant, model string, ms int64) (rating.Price, bool) {
	return b.Book(tenant).Of(model, ms)
}

// PriceVersion returns the version of a price that a claim names.
func (b *Ledger) PriceVersion(tenant string, ref claim.PriceRef) (rating.Price, bool) {
	return b.Book(tenant).Version(ref.Pattern, ref.From)
}
