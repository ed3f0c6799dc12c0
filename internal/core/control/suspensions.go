package control

import (
	"encoding/json"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A suspension is a stop that an import has made. A stop of an operator has another reason, and
// outlasts a suspension of the same name.
const suspensionReason = "suspended, because the latest import of people lacks this person"

// Suspend stops a person until EndSuspension.
func (t *Stops) Suspend(now crdt.Instant, tenant, agent string) (commit.Wait, error) {
	return t.setSuspension(now, tenant, agent, now.Wall)
}

// EndSuspension undoes Suspend.
func (t *Stops) EndSuspension(now crdt.Instant, tenant, agent string) (commit.Wait, error) {
	return t.setSuspension(now, tenant, agent, 0)
}

func (t *Stops) setSuspension(now crdt.Instant, tenant, agent string, since int64) (commit.Wait, error) {
	_, wait, err := t.regs.Update(now, stopKey(tenant, agent), func(have crdt.Register, found bool) (crdt.Register, error) {
		s := Stop{Reason: suspensionReason, At: now.Wall}
		if found && !have.Deleted {
			if err := json.Unmarshal(have.Value, &s); err != nil {
				return have, err
			}
		}
		if since == 0 && s.Reason == suspensionReason {
			return crdt.Register{Deleted: true}, nil
		}
		s.SuspendedAt = since
		value, err := json.Marshal(s)
		return crdt.Register{Value: value}, err
	})
	return wait, err
}

// IsSuspended reports whether exactly this name is suspended.
func (t *Stops) IsSuspended(tenant, agent string) bool { return t.SuspendedAt(tenant, agent) != 0 }

// SuspendedAt returns when exactly this name was suspended, in unix ms, or 0.
func (t *Stops) SuspendedAt(tenant, agent string) int64 {
	stops := t.tenants.Load()
	if stops == nil {
		return 0
	}
	if stop := (*stops)[tenant].byName[agent]; stop != nil {
		return stop.SuspendedAt
	}
	return 0
}

// SuspendedBefore returns by tenant the agents whose suspension began before a time in unix ms.
func (t *Stops) SuspendedBefore(wall int64) map[string]map[string]bool {
	stops := t.tenants.Load()
	if stops == nil {
		return nil
	}
	found := make(map[string]map[string]bool)
	for tenant, of := range *stops {
		found[tenant] = make(map[string]bool)
		for agent, stop := range of.byName {
			if stop.SuspendedAt != 0 && stop.SuspendedAt < wall {
				found[tenant][agent] = true
			}
		}
	}
	return found
}
