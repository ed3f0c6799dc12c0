package rating

import (
	"strings"

	"github.com/openclaw/clawd/internal/llm/modelname"
)

// Repriced returns a line under the price that the same usage would get at an instant in unix ms. It assumes that the calls name their
// provider, as those of the sidecar do. A line has only the classes that had prices of their own when it was billed.
func (b *Book) Repriced(l Line, ms int64) Line {
	if IsReported(l.Pattern) {
		return l
	}
	stem := Stem(l.Model)
	names := ModelNames{Requested: stem}
	if _, _, estimated := ParseEstimate(stem); !estimated {
		names.Provider = modelname.ProviderOfModel(stem)
		names.Requested = strings.TrimPrefix(stem, names.Provider+"/")
	}
	if v := b.Tariff(nil, names, ms).variantFor(l.Model[len(stem):]); v != nil {
		l.Pattern = v.price.Model
		l.From = int64(v.price.EffectiveFrom)
	}
	return l
}

// variantFor returns the price for usage that was billed with a suffix, or nil. The fallbacks are those of divide.
func (t *Tariff) variantFor(suffix string) *variant {
	if suffix == "" {
		return t.base
	}
	billed, _ := parseSuffix(suffix)
	call := Usage{InputTokens: billed.above + 1}
	call.ServiceTier = billed.tier
	v := t.pick(&call, billed.class)
	if v == nil && billed.class == CacheWriteHour {
		v = t.pick(&call, CacheWrite)
	}
	if v == nil && !CountsUnits(billed.class) {
		v = t.pick(&call, "")
	}
	return v
}
