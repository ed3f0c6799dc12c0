package billing

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/format/glob"
	"github.com/openclaw/clawd/rating"
)

// versionsWhere returns some stored versions, oldest first. It does not compile the book of the
// tenant, which an import would otherwise do once for each of thousands of prices.
func (b *Ledger) versionsWhere(tenant string, keep func(pattern string) bool) (list []rating.Price) {
	prices := (*b.prices.Load())[tenant]
	if prices == nil {
		return nil
	}
	prices.mu.Lock()
	defer prices.mu.Unlock()
	for _, v := range prices.versions {
		if keep(v.Model) {
			list = append(list, v)
		}
	}
	slices.SortFunc(list, func(x, y rating.Price) int { return cmp.Compare(x.EffectiveFrom, y.EffectiveFrom) })
	return list
}

// Versions returns the versions of one pattern, oldest first.
func (b *Ledger) Versions(tenant, pattern string) []rating.Price {
	return b.versionsWhere(tenant, func(stored string) bool { return stored == pattern })
}

// ReplacedBy returns the price that would apply without a new version, or nil. That is a version of
// the same pattern, or else a wider pattern or an included price.
func (b *Ledger) ReplacedBy(now crdt.Instant, tenant string, p *rating.Price) *rating.Price {
	from := cmp.Or(p.EffectiveFrom, rating.UnixMS(now.Wall))
	matching := b.versionsWhere(tenant, func(stored string) bool { return stored == p.Model || glob.Match(stored, p.Model) })
	for _, v := range slices.Backward(matching) {
		isEarlier := v.EffectiveFrom < from && v.Included() == p.Included()
		if v.Model == p.Model && (isEarlier || v.EffectiveFrom == from) {
			return &v
		}
	}
	if wider, found := rating.NewBook(matching).Of(p.Model, int64(from)); found && !p.Included() {
		return &wider
	}
	return nil
}

// WithdrawVersion deletes one version that is not in force yet.
func (b *Ledger) WithdrawVersion(now crdt.Instant, tenant, pattern string, from rating.UnixMS) (wait commit.Wait, err error) {
	if int64(from) <= now.Wall {
		return wait, fmt.Errorf("price of %q: %w", pattern, ErrPriceFrozen)
	}
	_, wait, err = b.regs.Update(now, priceKey(tenant, pattern, from), func(crdt.Register, bool) (crdt.Register, error) {
		return crdt.Register{Deleted: true}, nil
	})
	return wait, err
}
