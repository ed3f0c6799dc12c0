package control

import (
	"cmp"
	"encoding/json"

	"github.com/openclaw/clawd/crdt"
	"github.com/openclaw/clawd/internal/core/commit"
)

// A stop keeps an agent from beginning calls, and is stored in a register. A suspension is a stop
// that precedes the removal of a person. It has one of two causes: an import, which is an uploaded
// list of all people, lacks the person, or an administrator has named the person (ByName). A later
// import ends only the first kind.
//
// A suspension shares one register with an operator's stop of the same name. SuspendedAt is set
// while the suspension lasts, and the reason says whether there is an operator's stop, too. The
// invariant is that the end of a suspension never lifts an operator's stop. Suppose that an
// operator stops "ann" for "abuse", one import lacks her, and the next lists her again. The reason
// remains "abuse", so EndAbsence only clears SuspendedAt. Without the operator's stop, it would
// delete the register.

// The reasons of a stop that is only a suspension.
const (
	absentReason = "suspended, because the latest import of people lacks this person"
	namedReason  = "suspended by an administrator"
)

// IsOnlySuspension reports whether the stop ends with its suspension.
func (s *Stop) IsOnlySuspension() bool {
	return s.Reason == absentReason || s.ByName && s.Reason == namedReason
}

// SuspendAbsent stops a person whom an import lacks.
func (t *Stops) SuspendAbsent(now crdt.Instant, tenant, agent string) (commit.Wait, error) {
	return t.changeSuspension(now, tenant, agent, func(s *Stop) { s.SuspendedAt = cmp.Or(s.SuspendedAt, now.Wall) })
}

// EndAbsence undoes SuspendAbsent, and nothing else.
func (t *Stops) EndAbsence(now crdt.Instant, tenant, agent string) (commit.Wait, error) {
	return t.changeSuspension(now, tenant, agent, func(s *Stop) {
		if !s.ByName {
			s.SuspendedAt = 0
		}
	})
}

// Suspend stops a person whom an administrator has named. It takes over the suspension of an
// import.
func (t *Stops) Suspend(now crdt.Instant, tenant, agent string) (commit.Wait, error) {
	return t.changeSuspension(now, tenant, agent, func(s *Stop) {
		s.SuspendedAt = cmp.Or(s.SuspendedAt, now.Wall)
		s.ByName = true
		if s.Reason == absentReason {
			s.Reason = namedReason
		}
	})
}

// EndSuspension ends any suspension, for a person who is removed.
func (t *Stops) EndSuspension(now crdt.Instant, tenant, agent string) (commit.Wait, error) {
	return t.changeSuspension(now, tenant, agent, func(s *Stop) { s.SuspendedAt = 0 })
}

func (t *Stops) changeSuspension(now crdt.Instant, tenant, agent string, change func(*Stop)) (commit.Wait, error) {
	_, wait, err := t.regs.Update(now, stopKey(tenant, agent), func(have crdt.Register, found bool) (crdt.Register, error) {
		s := Stop{Reason: absentReason, At: now.Wall}
		if found && !have.Deleted {
			if err := json.Unmarshal(have.Value, &s); err != nil {
				return have, err
			}
		}
		change(&s)
		if s.SuspendedAt == 0 && s.IsOnlySuspension() {
			return crdt.Register{Deleted: true}, nil
		}
		s.ByName = s.ByName && s.SuspendedAt != 0
		value, err := json.Marshal(s)
		return crdt.Register{Value: value}, err
	})
	return wait, err
}

// IsSuspended reports whether exactly this name is suspended.
func (t *Stops) IsSuspended(tenant, agent string) bool { return t.SuspendedAt(tenant, agent) != 0 }

// SuspendedAt returns when exactly this name was suspended, in unix ms, or 0.
func (t *Stops) SuspendedAt(tenant, agent string) int64 { return t.Named(tenant, agent).SuspendedAt }

// Named returns the stop of exactly this name, or the zero value.
func (t *Stops) Named(tenant, agent string) Stop {
	if stops := t.tenants.Load(); stops != nil {
		if stop := (*stops)[tenant].byName[agent]; stop != nil {
			return *stop
		}
	}
	return Stop{}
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
