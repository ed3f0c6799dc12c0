package billing

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
	"github.com/openclaw/clawd/internal/core/policy"
	"github.com/openclaw/clawd/internal/core/register"
	"github.com/openclaw/clawd/rating"
)

// Usage belongs to the team that its agent had when the usage occurred. Usage rows do not name a
// team. Instead, each change of a policy that can move an agent leaves a register with the
// affiliation that has ended, and a statement looks each day up in that history.
//
// A usage row has a whole day. So on the day of a move, the events after the move also count in move rows; see claim.Detail.Moved.

// pastLife is how long an ended affiliation is kept: a little longer than the usage that it
// attributes.
const pastLife = UsageLife + 35*24*time.Hour

// history has the ended affiliations of all tenants.
type history struct {
	// latest has the time of the last change of each tenant, so that most events need no timeline.
	latest atomic.Pointer[map[string]int64]

	mu      sync.Mutex
	tenants map[string]*tenantHistory
}

type tenantHistory struct {
	records  map[string]pastRecord // by the name of the register
	timeline *policy.Timeline      // nil after a change of the records
	gen      uint32                // of the policies in the timeline
}

type pastRecord struct {
	policy.Past
	version crdt.HLC
	writer  crdt.NodeID
}

func (b *Ledger) historySpace() register.Space {
	return register.Space{
		ID: crdt.SpacePast, Load: true, Changed: b.pastChanged,
		Collect: func(_ commit.Tx, k crdt.RegisterKey, _ crdt.Register) bool {
			b.history.set(k, nil)
			return true
		},
	}
}

func (b *Ledger) pastChanged(_ commit.Tx, k crdt.RegisterKey, reg crdt.Register) {
	record := &pastRecord{version: reg.Version, writer: reg.Writer}
	switch {
	case reg.Deleted:
		b.history.set(k, nil)
	case json.Unmarshal(reg.Value, &record.Past) != nil:
		b.regs.NoteUnreadable()
	default:
		b.history.set(k, record)
	}
}

// set stores a record, or removes it if it is nil.
func (h *history) set(k crdt.RegisterKey, record *pastRecord) {
	h.mu.Lock()
	defer h.mu.Unlock()
	t := h.ofLocked(k.Tenant)
	t.timeline = nil
	if record == nil {
		delete(t.records, k.Name)
		return
	}
	t.records[strings.Clone(k.Name)] = *record
	if record.Until > h.lastChange(k.Tenant) {
		latest := map[string]int64{}
		if have := h.latest.Load(); have != nil {
			latest = maps.Clone(*have)
		}
		latest[strings.Clone(k.Tenant)] = record.Until
		h.latest.Store(&latest)
	}
}

func (h *history) ofLocked(tenant string) *tenantHistory {
	t := h.tenants[tenant]
	if t == nil {
		if h.tenants == nil {
			h.tenants = make(map[string]*tenantHistory)
		}
		t = &tenantHistory{records: make(map[string]pastRecord)}
		h.tenants[strings.Clone(tenant)] = t
	}
	return t
}

// lastChange returns the end of the latest affiliation of a tenant, 0 if none has ended.
func (h *history) lastChange(tenant string) int64 {
	if latest := h.latest.Load(); latest != nil {
		return (*latest)[tenant]
	}
	return 0
}

// HasPast reports whether an affiliation of a tenant has ended.
func (b *Ledger) HasPast(tenant string) bool { return b.history.lastChange(tenant) != 0 }

// NotePast records that an affiliation or a name ends now. Call it before the change of the policy,
// and in the same transaction.
func (b *Ledger) NotePast(tx commit.Tx, tenant string, past policy.Past) error {
	past.Until = tx.Now.Wall
	if last := b.history.lastChange(tenant); !tx.Now.Misdated(last) {
		past.Until = max(past.Until, last) // the clock of another node may be ahead
	}
	value, err := json.Marshal(past)
	if err != nil {
		return err
	}
	name := fmt.Sprintf("%v/%v", b.node.ID, b.node.Clock.Now(tx.Now.Wall))
	key := crdt.RegisterKey{Space: crdt.SpacePast, Tenant: tenant, Name: name}
	return b.regs.Put(tx, key.Encode(), crdt.Register{Value: value, ExpiresAt: past.Until + pastLife.Milliseconds()}, 0)
}

// Timeline returns the teams of a tenant's agents through time.
func (b *Ledger) Timeline(tenant string) *policy.Timeline {
	h := &b.history
	h.mu.Lock()
	defer h.mu.Unlock()
	set := b.buckets.Policies()
	t := h.ofLocked(tenant)
	if t.timeline != nil && t.gen == set.Gen {
		return t.timeline
	}
	records := slices.SortedFunc(maps.Values(t.records), func(a, b pastRecord) int {
		return cmp.Or(cmp.Compare(a.Until, b.Until), cmp.Compare(a.version, b.version), cmp.Compare(a.writer, b.writer))
	})
	past := make([]policy.Past, len(records))
	for i := range records {
		past[i] = records[i].Past
	}
	t.timeline = set.Timeline(tenant, past)
	t.gen = set.Gen
	return t.timeline
}

// findStint finds the stint of an event. moved is the beginning of that stint if it began on the
// event's day, and otherwise 0. ended is the stint if it is not the present one.
func (b *Ledger) findStint(tenant string, e *rating.Event) (moved int64, ended *policy.Stint) {
	occurred := int64(e.OccurredAt)
	dayStart := rating.DayStart(rating.DayOf(occurred))
	if b.history.lastChange(tenant) <= dayStart {
		return 0, nil
	}
	stints := b.Timeline(tenant).Stints(e.Agent)
	stint := stints.At(occurred)
	if stint.From > dayStart {
		moved = stint.From
	}
	if stint != &stints[len(stints)-1] {
		ended = stint
	}
	return moved, ended
}

// movesOn reports whether a stint begins in the course of a UTC day.
func movesOn(stints policy.Stints, day uint32) bool {
	return len(stints) > 1 && stints.At(rating.DayStart(day)) != stints.At(rating.DayStart(day+1)-1)
}
