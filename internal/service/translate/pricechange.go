package translate

import (
	"cmp"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/api/wire"
	"github.com/openclaw/clawd/rating"
)

// PriceState is the wire.AuditObject.State of a price.
type PriceState struct {
	// Corrected reports that the change was a correction, which has also changed past bills.
	Corrected bool `json:"corrected"`
}

// PriceChange describes a new or a withdrawn version for the audit log. One of the two may be nil.
func PriceChange(before, after *rating.Price) api.ObjectChange {
	withoutHistory := func(p *rating.Price) *rating.Price {
		if p != nil {
			p = new(*p)
			p.Corrections = nil
		}
		return p
	}
	return api.ObjectChange{Kind: wire.ObjectPrice, Name: cmp.Or(after, before).Model, Before: withoutHistory(before), After: withoutHistory(after)}
}

// PriceCorrection describes the correction of a version for the audit log.
func PriceCorrection(before, after *rating.Price) api.ObjectChange {
	change := PriceChange(before, after)
	change.State = PriceState{Corrected: true}
	return change
}
