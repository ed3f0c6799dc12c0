package billing

import (
	"cmp"
	"encoding/json"
	"fmt"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/feature/claim"
	"github.com/openclaw/clawd/internal/platform/errkind"
	"github.com/openclaw/clawd/rating"
	"github.com/openclaw/clawd/storage"
)

// Each node deletes old usage rows by itself, so all nodes must agree on what is old. The ages are
// therefore one register for the whole cluster.
//
// Rows that one node has deleted must stay old, also if an operator chooses a longer age afterwards.
// Otherwise the nodes would show different bills. So the register also has the first days that were
// still kept at its last change. Suppose that bills last 62 days on 1 April, and 400 days from then on.
// Bills then begin with 29 January, until that day is 400 days old.

// The bounds of the ages, in days. The greatest ages are the defaults.
const (
	// MinBillDays covers the running month and the month before, which an invoice needs.
	MinBillDays   = 62
	MaxBillDays   = 400
	MinDetailDays = 2
	// MaxDetailDays is the age at which releases without this setting delete details.
	MaxDetailDays = MaxBillDays - claim.DetailShift
)

// Ages says for how long the nodes keep usage. The zero value has the defaults.
type Ages struct {
	BillDays   uint32 `json:"bill_days,omitempty"`
	DetailDays uint32 `json:"detail_days,omitempty"`
	// Earlier days stay deleted under any age.
	BillsFrom   uint32 `json:"bills_from,omitempty"`
	DetailsFrom uint32 `json:"details_from,omitempty"`
}

// Days returns the ages of bills and of their details.
func (a Ages) Days() (bills, details uint32) {
	bills = cmp.Or(a.BillDays, MaxBillDays)
	return bills, min(cmp.Or(a.DetailDays, MaxDetailDays), bills)
}

// FirstKept returns the earliest days whose bills and details are kept at a time in unix ms.
func (a Ages) FirstKept(wall int64) (bills, details uint32) {
	today := rating.DayOf(wall)
	billDays, detailDays := a.Days()
	return max(today-min(billDays, today), a.BillsFrom), max(today-min(detailDays, today), a.DetailsFrom)
}

// With returns the ages after a change. 0 leaves an age as it is.
func (a Ages) With(now crdt.Instant, billDays, detailDays uint32) (Ages, error) {
	switch {
	case billDays != 0 && (billDays < MinBillDays || billDays > MaxBillDays):
		return a, fmt.Errorf("%w: bills stay %d to %d days, not %d", errkind.Invalid, MinBillDays, MaxBillDays, billDays)
	case detailDays != 0 && (detailDays < MinDetailDays || detailDays > MaxDetailDays):
		return a, fmt.Errorf("%w: details stay %d to %d days, not %d", errkind.Invalid, MinDetailDays, MaxDetailDays, detailDays)
	}
	a.BillsFrom, a.DetailsFrom = a.FirstKept(now.Proven())
	a.BillDays, a.DetailDays = cmp.Or(billDays, a.BillDays), cmp.Or(detailDays, a.DetailDays)
	return a, nil
}

// Obsolete reports whether a usage row is too old to be kept.
func (a Ages) Obsolete(now crdt.Instant, key string) bool {
	k, err := crdt.ParseUsageKey(key)
	if err != nil {
		return false
	}
	firstBill, firstDetail := a.FirstKept(now.Proven())
	day, isDetail := claim.DayOfRow(&k)
	return day < firstBill || isDetail && day < firstDetail
}

// agesKey has no tenant. Release 0.10.0 takes it for the closing period of a tenant that does not exist.
var agesKey = crdt.RegisterKey{Space: crdt.SpaceClosing, Name: "ages"}

// ReadAges returns the ages of a store that no node has loaded.
func ReadAges(disk storage.Queries) (a Ages, err error) {
	reg, found, err := disk.Register(agesKey.Encode())
	if found && err == nil {
		err = json.Unmarshal(reg.Value, &a)
	}
	return a, err
}

func (b *Ledger) agesChanged(reg crdt.Register) {
	a := new(Ages)
	if json.Unmarshal(reg.Value, a) != nil {
		b.regs.NoteUnreadable()
		return
	}
	b.ages.Store(a)
}

// Ages returns the ages in force.
func (b *Ledger) Ages() Ages { return *b.ages.Load() }

// SetAges changes the ages on all nodes, as Ages.With does.
func (b *Ledger) SetAges(now crdt.Instant, billDays, detailDays uint32) (commit.Wait, error) {
	_, wait, err := b.regs.Update(now, agesKey, func(crdt.Register, bool) (reg crdt.Register, err error) {
		next, err := b.Ages().With(now, billDays, detailDays)
		if err == nil {
			reg.Value, err = json.Marshal(next)
		}
		return reg, err
	})
	return wait, err
}

// Loss describes the usage rows of one kind that shorter ages delete.
type Loss struct {
	Agents            int // of all tenants
	FirstDay, LastDay uint32

	lastTenant, lastAgent string
}

// add counts a row. The rows of one agent follow each other.
func (l *Loss) add(k *crdt.UsageKey, day uint32) {
	if l.Agents == 0 {
		l.FirstDay = day
	}
	if l.Agents == 0 || k.Tenant != l.lastTenant || k.Agent != l.lastAgent {
		l.Agents++
		l.lastTenant, l.lastAgent = k.Tenant, k.Agent
	}
	l.FirstDay, l.LastDay = min(l.FirstDay, day), max(l.LastDay, day)
}

// LossesUnder returns what other ages would delete at once. It reads all usage rows, and ends when
// ended returns an error.
func (b *Ledger) LossesUnder(now crdt.Instant, next Ages, ended func() error) (bills, details Loss, err error) {
	present := b.Ages()
	err = b.node.Store.Cells(crdt.KindUsage, "", "", func(key string, _ *storage.Cell) bool {
		if k, err := crdt.ParseUsageKey(key); err == nil && next.Obsolete(now, key) && !present.Obsolete(now, key) {
			if day, isDetail := claim.DayOfRow(&k); isDetail {
				details.add(&k, day)
			} else {
				bills.add(&k, day)
			}
		}
		return ended() == nil
	})
	return bills, details, cmp.Or(err, ended())
}
