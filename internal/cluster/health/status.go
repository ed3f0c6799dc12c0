// Package health holds the condition of a node: its phase, and the reasons for which it
// is degraded. It logs each change and answers /readyz?verbose.
//
// All methods are safe for concurrent use.
package health

import (
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync"

	"github.com/openclaw/clawd/api/wire"
)

// Phase is a step in the life of a node. It only moves forward:
//
//	joining ──► syncing ──► ready ──► draining
//	   └───────────┴──────────────────────▲
//
// A joining node has no data and cannot serve. A syncing node serves the data that it
// has and loads what is missing. A ready node answers /readyz with 200. A draining node
// still serves until it stops. Members announce their phase by these names.
type Phase int

// The phases.
const (
	Joining Phase = iota
	Syncing
	Ready
	Draining
)

var phaseNames = [...]string{
	Joining:  wire.StateJoining,
	Syncing:  "syncing",
	Ready:    wire.StateReady,
	Draining: wire.StateLeaving,
}

// String returns the name by which members announce the phase.
func (p Phase) String() string { return phaseNames[p] }

// Reason is why a node is degraded: it serves, but not as well as it should. The set is
// fixed, since each reason is the value of a metric's label.
type Reason string

// The reasons.
const (
	ReasonFlush    Reason = "flush"          // the last flush failed: changes are in memory only
	ReasonSlow     Reason = "slow_disk"      // a flush takes longer than a second
	ReasonDisk     Reason = "disk_space"     // the disk is nearly full: changes are in memory only
	ReasonAlone    Reason = "alone"          // no other member is reachable
	ReasonClock    Reason = "clock"          // the wall clock has jumped, or differs from most others
	ReasonRejected Reason = "outcast"        // peers reject what this node sends
	ReasonIdentity Reason = "identity"       // another process has the name or the id of this node
	ReasonMembers  Reason = "members"        // a member has failed, or has the name of another one
	ReasonSkew     Reason = "clock_skew"     // the clocks of members differ
	ReasonDefaults Reason = "default_policy" // members have different default policies
	ReasonRights   Reason = "rights"         // rights to strict limits are unusable: of copied data, or of stopped members

	ReasonDelay      Reason = "delay"      // changes between this node and a live member arrive late, or not at all
	ReasonStore      Reason = "store"      // the store is damaged or too old, and should be rebuilt
	ReasonTotals     Reason = "totals"     // members have different totals for the same changes
	ReasonReferences Reason = "references" // agents are denied, because simultaneous changes have taken their team or their budget

	ReasonCertificate Reason = "certificate" // a certificate has expired; before that, a note
	ReasonUDP         Reason = "udp"         // gossip reaches members over TCP only; only a note, since data travel over TCP
	ReasonBackup      Reason = "backup"      // scheduled backups fail; only a note, since the node serves as well as before
	ReasonRedis       Reason = "redis"       // commands or scripts of Redis clients were refused; only a note, since the clients are at fault

	// These are only notes, since the node does what an operator has told it.
	ReasonLockout     Reason = "lockout"     // most of the agents that were served are refused
	ReasonKeys        Reason = "keys"        // callers still use API keys that have ended
	ReasonEnforcement Reason = "enforcement" // enforcement is off
)

var reasons = []Reason{
	ReasonFlush, ReasonSlow, ReasonDisk, ReasonAlone, ReasonClock, ReasonRejected, ReasonIdentity, ReasonMembers, ReasonSkew, ReasonDefaults,
	ReasonRights, ReasonReferences, ReasonCertificate, ReasonUDP, ReasonBackup, ReasonRedis, ReasonStore, ReasonTotals, ReasonDelay,
	ReasonLockout, ReasonKeys, ReasonEnforcement,
}

// Status is the condition of one node.
type Status struct {
	log *slog.Logger

	mu       sync.Mutex
	phase    Phase
	awaited  string            // what the node waits for before the next phase, if known
	degraded map[Reason]string // with an explanation
	notes    map[Reason]string // warnings that do not degrade the node
	ready    chan struct{}
	draining chan struct{}
}

// New returns the status of a joining node.
func New(log *slog.Logger) *Status {
	return &Status{
		log:      log,
		degraded: make(map[Reason]string),
		notes:    make(map[Reason]string),
		ready:    make(chan struct{}),
		draining: make(chan struct{}),
	}
}

// Ready is closed when the node is ready for the first time.
func (s *Status) Ready() <-chan struct{} { return s.ready }

// Draining is closed when the node begins to drain.
func (s *Status) Draining() <-chan struct{} { return s.draining }

// Advance moves to a later phase, and reports whether the node was in an earlier one.
func (s *Status) Advance(to Phase) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if to <= s.phase {
		return false
	}
	s.phase, s.awaited = to, ""
	switch to {
	case Ready:
		close(s.ready)
	case Draining:
		close(s.draining)
	}
	var attrs []any
	if len(s.degraded) > 0 {
		var names []string
		for _, reason := range slices.Sorted(maps.Keys(s.degraded)) {
			names = append(names, string(reason))
		}
		attrs = []any{"degraded", strings.Join(names, ",")}
	}
	s.log.Info("node is "+to.String(), attrs...)
	return true
}

// WaitFor sets what the node waits for before the next phase.
func (s *Status) WaitFor(what string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.awaited = what
}

// Phase returns the current phase.
func (s *Status) Phase() Phase {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.phase
}

// Degrade sets the explanation of a reason; an empty one ends the degradation. Only
// changes are logged.
func (s *Status) Degrade(reason Reason, detail string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, was := s.degraded[reason]
	switch {
	case detail == "" && was:
		delete(s.degraded, reason)
		s.log.Info("no longer degraded", "reason", reason)
	case detail != "":
		s.degraded[reason] = detail
		if !was {
			s.log.Warn("degraded", "reason", reason, "detail", detail)
		}
	}
}

// Note sets a warning about a reason before it degrades the node; an empty one removes it.
func (s *Status) Note(reason Reason, detail string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, was := s.notes[reason]
	switch {
	case detail == "" && was:
		delete(s.notes, reason)
	case detail != "":
		s.notes[reason] = detail
		if !was {
			s.log.Warn(detail, "reason", reason)
		}
	}
}

// IsDegraded reports whether a reason applies.
func (s *Status) IsDegraded(reason Reason) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	_, applies := s.degraded[reason]
	return applies
}

// WritesFail reports whether the node keeps its changes in memory only.
func (s *Status) WritesFail() bool { return s.IsDegraded(ReasonFlush) || s.IsDegraded(ReasonDisk) }

// Degraded maps every reason to whether it applies.
func (s *Status) Degraded() map[string]bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := make(map[string]bool, len(reasons))
	for _, reason := range reasons {
		_, all[string(reason)] = s.degraded[reason]
	}
	return all
}

// Details lists the reasons that apply, each with its explanation.
func (s *Status) Details() []string {
	s.mu.Lock()
	defer s.mu.Unlock()
	var out []string
	for _, reason := range slices.Sorted(maps.Keys(s.degraded)) {
		out = append(out, string(reason)+": "+s.degraded[reason])
	}
	return out
}

// Checks is the answer to /readyz?verbose: the phase, which alone can make the node
// unready, then every reason.
func (s *Status) Checks() []wire.HealthCheck {
	s.mu.Lock()
	defer s.mu.Unlock()
	phase := wire.HealthCheck{Name: "phase", Status: wire.HealthOK, Detail: s.phase.String()}
	if s.phase != Ready {
		phase.Status = wire.HealthFailed
		if s.awaited != "" {
			phase.Detail += ": " + s.awaited
		}
	}
	out := []wire.HealthCheck{phase}
	for _, reason := range reasons {
		c := wire.HealthCheck{Name: string(reason), Status: wire.HealthOK, Detail: s.notes[reason]}
		if detail, applies := s.degraded[reason]; applies {
			c.Status, c.Detail = wire.HealthDegraded, detail
		}
		out = append(out, c)
	}
	return out
}
