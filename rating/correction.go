package rating

import (
	"cmp"
	"reflect"
)

// PriceCorrection reports that a version of a price was wrong from the beginning.
type PriceCorrection struct {
	At     UnixMS `json:"at"`
	By     string `json:"by,omitempty"` // as the audit log names callers
	Reason string `json:"reason"`
	// Former has the amounts that were replaced, without the names and times.
	Former Price `json:"former"`
}

// Original returns the price as it was first published. corrected is false if it never changed.
func (p *Price) Original() (original Price, corrected bool) {
	if len(p.Corrections) == 0 {
		return *p, false
	}
	original = p.Corrections[0].Former
	original.Model, original.EffectiveFrom = p.Model, p.EffectiveFrom
	return original, true
}

// former returns what usage cost before each correction of the price.
func (p *Price) former(u, before *Usage) (costs []Nano, err error) {
	for i := range p.Corrections {
		was, err := p.Corrections[i].Former.Rate(*u, *before)
		if err != nil {
			return nil, err
		}
		costs = append(costs, was.Total)
	}
	return costs, nil
}

// Corrected returns next as a correction of p. It keeps the history of p, and the model, the currency, the source and the
// time, which a correction cannot change, and the parts that next does not state.
func (p *Price) Corrected(next Price, c PriceCorrection) Price {
	c.Former = p.amounts()
	next.CacheWritePerMillion = cmp.Or(next.CacheWritePerMillion, p.CacheWritePerMillion)
	next.CacheWriteHourPerMillion = cmp.Or(next.CacheWriteHourPerMillion, p.CacheWriteHourPerMillion)
	next.PerSearch = cmp.Or(next.PerSearch, p.PerSearch)
	if len(next.LongContext) == 0 {
		next.LongContext = p.LongContext
	}
	next.Model = p.Model
	next.Currency = p.Currency
	next.Source = p.Source
	next.EffectiveFrom = p.EffectiveFrom
	next.Corrections = append(p.Corrections[:len(p.Corrections):len(p.Corrections)], c)
	return next
}

// amounts returns the price without its names, times and history.
func (p *Price) amounts() Price {
	a := *p
	a.Model = ""
	a.Source = ""
	a.Inherited = nil
	a.EffectiveFrom = 0
	a.Corrections = nil
	a.until = 0
	return a
}

// SameAmounts reports whether two prices cost the same for all usage, and state the same limits.
func (p *Price) SameAmounts(o *Price) bool { return reflect.DeepEqual(p.amounts(), o.amounts()) }

// MaxCorrections bounds the history of one version.
const MaxCorrections = 100
