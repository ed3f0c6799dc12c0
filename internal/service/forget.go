package service

import (
	"strings"
	"time"

	"github.com/openclaw/clawd/internal/cluster/episode"
	"github.com/openclaw/clawd/internal/cluster/telemetry"
	"github.com/openclaw/clawd/ratelimit"
)

// shortestMemory is how long the denials of an agent stay in any case. The store knows nothing of an
// agent whose first call was denied, and learns of others only with a flush.
const shortestMemory = 10 * time.Minute

// ForgetNames removes old denials from the node's memory. It also removes the denials and the rank of each agent
// that was deleted, or that the store has forgotten because it was idle.
func (s *Service) ForgetNames() {
	now := s.Now().Proven()
	oldest, quietSince := now-s.denialsAge().Milliseconds(), now-shortestMemory.Milliseconds()
	hasForgotten := s.replica.Buckets.Collector.HasForgotten

	forgottenLimits := make(map[episode.Agent]string)
	s.Telemetry.Episodes.Prune(oldest, func(e *episode.Episode) bool {
		if strings.HasPrefix(e.Limit, ratelimit.ForgetIdlePrefix) {
			forgottenLimits[episode.Agent{Tenant: e.Tenant, Name: e.Agent}] = e.Limit
		}
		return false
	})
	isForgotten := make(map[episode.Agent]bool)
	for _, a := range s.Telemetry.Episodes.QuietAgents(quietSince) { // It reads the disk, so the table must not be locked.
		isForgotten[a] = hasForgotten(a.Tenant, a.Name, forgottenLimits[a])
	}
	s.Telemetry.Episodes.Prune(oldest, func(e *episode.Episode) bool {
		wasForgotten := e.Last < quietSince && isForgotten[episode.Agent{Tenant: e.Tenant, Name: e.Agent}]
		return wasForgotten || s.LastDeletion(e.Tenant, e.Agent) > e.Deleted
	})

	s.Telemetry.Denials.DeleteFunc(func(d *telemetry.Denial) bool {
		if d.Count == 0 { // The entry only notes a limit that was ignored.
			return s.isGone(d.Agent)
		}
		wasForgotten := d.Wall < quietSince && hasForgotten(d.Agent.Tenant, d.Agent.Name, d.Inline.Name)
		return d.Wall < oldest || wasForgotten || s.LastDeletion(d.Agent.Tenant, d.Agent.Name) > d.Deleted
	})
	s.Telemetry.TopAgents.DeleteFunc(s.isGone)
}

// isGone reports whether an agent was deleted or forgotten, and has consumed nothing since.
func (s *Service) isGone(a telemetry.Agent) bool {
	if s.LastDeletion(a.Tenant, a.Name) == 0 {
		// The agent has had a bucket, so the store has forgotten it if there is none.
		exists, err := s.replica.Buckets.HasAgent(a.Tenant, a.Name)
		return err == nil && !exists
	}
	exists, err := s.replica.Directory.IsAgent(a.Tenant, a.Name)
	return err == nil && !exists
}
