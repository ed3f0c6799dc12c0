package repair

import (
	"fmt"
	"strings"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/feature/billing"
	"github.com/openclaw/clawd/internal/feature/keyvalue"
	"github.com/openclaw/clawd/ratelimit"
	"github.com/openclaw/clawd/storage"
)

// Equal vectors do not prove equal totals: an earlier release has merged stores that it could not
// merge. So the last check of a rebuild reads the totals themselves. A total only grows, until it
// is deleted or forgotten.

var kindNames = map[crdt.Kind]string{crdt.KindBucket: "budgets", crdt.KindCounter: "counters", crdt.KindUsage: "sums of bills"}

// checkTotals describes the totals that are lower in the merged store than in the old one.
func (m *merger) checkTotals(now crdt.Instant) (loss string, err error) {
	tomorrow := crdt.Instant{Wall: now.Wall + idleRows} // allows for the donor's clock
	if m.ages, err = billing.ReadAges(m.Loaded.Queries); err != nil {
		return "", err
	}
	var parts []string
	var theirs storage.Cell
	for _, kind := range crdt.RowKinds {
		if kind == crdt.KindCounter && m.hasMissedDeletions() {
			continue
		}
		lower := 0
		m.commit(m.Old.Cells(kind, "", "", func(key string, ours *storage.Cell) bool {
			if !m.lasts(tomorrow, kind, key) {
				return m.err == nil
			}
			found, err := m.Loaded.Cell(kind, key, &theirs)
			ofDeletedAgent := kind == crdt.KindBucket && !found
			if !theirs.Total.Covers(ours.Total) && !ofDeletedAgent {
				lower++
			}
			return m.goesOn(err)
		}))
		if lower > 0 {
			parts = append(parts, fmt.Sprintf("%s (%d)", kindNames[kind], lower))
		}
	}
	if len(parts) == 0 {
		return "", m.err
	}
	return "amounts in " + strings.Join(parts, " and "), m.err
}

// hasMissedDeletions reports whether the donor may have deleted counters without a trace.
func (m *merger) hasMissedDeletions() bool {
	for o, seq := range m.donor.Ended {
		if r, known := m.donor.runs[o]; known && m.own.of(r).Seq < seq {
			return true
		}
	}
	return m.own.lacks(m.donor)
}

// lasts reports whether the merged store must have a total.
func (m *merger) lasts(now crdt.Instant, kind crdt.Kind, key string) bool {
	switch kind {
	case crdt.KindUsage:
		return !m.ages.Obsolete(now, key)
	case crdt.KindCounter:
		deleted, err := keyvalue.IsDeleted(m.Loaded.Queries, key)
		return m.goesOn(err) && !deleted
	default:
		k, err := crdt.ParseBucketKey(key)
		return err == nil && k.Limit.Unit != 0 && !ratelimit.ClosedUnit(k.Limit.Unit, k.Limit.Start*1000, now.Wall)
	}
}
