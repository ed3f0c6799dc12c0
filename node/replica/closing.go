package replica

import (
	"encoding/json"
	"fmt"
	"maps"
	"time"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/node/claim"
)

// MaxClosing is the longest closing period.
const MaxClosing = 35 * 24 * time.Hour

// Closing is the time for which a tenant reports usage late. It is one register for all nodes, because an event that one node
// accepts must meet its claim at the others.
type Closing struct {
	Days int `json:"days"`
	// Details tells whether events count in detail rows. nil is the default, true, or to SetClosing no change.
	Details *bool `json:"details,omitempty"`
}

func closingKey(tenant string) crdt.RegisterKey {
	return crdt.RegisterKey{Space: crdt.SpaceClosing, Tenant: tenant, Name: "usage"}
}

// closingOf returns the accepted age of a tenant's usage events.
func (r *Replica) closingOf(tenant string) time.Duration {
	if of := r.closing.Load(); of != nil {
		return min(max(time.Duration((*of)[tenant].Days)*24*time.Hour, MaxEventAge), MaxClosing)
	}
	return MaxEventAge
}

// keepsDetails reports whether new events of a tenant count in detail rows.
func (r *Replica) keepsDetails(tenant string) bool {
	of := r.closing.Load()
	return of == nil || (*of)[tenant].Details == nil || *(*of)[tenant].Details
}

// eventLife returns how long the ID of an event is remembered: a late duplicate meets either the claim, or the refusal because of
// its age.
func (r *Replica) eventLife(tenant string) time.Duration {
	return r.closingOf(tenant) + claim.EventLife - MaxEventAge
}

// longestLife is the greatest eventLife of all tenants.
func (r *Replica) longestLife() time.Duration {
	longest := claim.EventLife
	if of := r.closing.Load(); of != nil {
		for tenant := range *of {
			longest = max(longest, r.eventLife(tenant))
		}
	}
	return longest
}

// closingChanged follows a change of a tenant's closing period. Called with the merge lock held.
func (r *Replica) closingChanged(k crdt.RegisterKey, reg crdt.Register) {
	next := make(map[string]Closing)
	if have := r.closing.Load(); have != nil {
		next = maps.Clone(*have)
	}
	var c Closing
	if !reg.Deleted && json.Unmarshal(reg.Value, &c) != nil {
		r.counters.unreadable.Add(1)
		return
	}
	next[k.Tenant] = c
	r.closing.Store(&next)
}

// Closing returns the closing period of a tenant in days.
func (r *Replica) Closing(tenant string) Closing {
	return Closing{Days: int(r.closingOf(tenant) / (24 * time.Hour)), Details: new(r.keepsDetails(tenant))}
}

// SetClosing sets the closing period of a tenant on all nodes. Claims that exist keep their life.
func (r *Replica) SetClosing(now Instant, tenant string, c Closing) (wait uint64, err error) {
	if days := int(MaxClosing / (24 * time.Hour)); c.Days < 1 || c.Days > days {
		return 0, fmt.Errorf("a closing period of %d days: %w: from 1 to %d", c.Days, ErrLimit, days)
	}
	_, wait, err = r.writeRegister(now, closingKey(tenant), func(crdt.Register, bool) (crdt.Register, error) {
		if c.Details == nil {
			c.Details = new(r.keepsDetails(tenant))
		}
		value, err := json.Marshal(c)
		return crdt.Register{Value: value}, err
	})
	return wait, err
}
