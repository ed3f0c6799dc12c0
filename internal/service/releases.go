package service

import (
	"fmt"
	"time"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
)

// needRevision returns an error if a member has an earlier revision. what says what it would do wrong.
func (p *Process) needRevision(needed int, what string) error {
	if needed == 0 || p.Others == nil {
		return nil
	}
	for _, m := range p.Others() {
		if m.Revision < needed && m.Presence != membership.Left {
			return fmt.Errorf("%w: the member %s runs clawd %s, which %s: upgrade it first, or remove it with clawd members forget",
				api.ErrConflict, m.Name, m.Version, what)
		}
	}
	return nil
}

// needRevisionEverywhere is needRevision for members and edge nodes.
func (p *Process) needRevisionEverywhere(needed int, what string) error {
	if p.Edges != nil {
		for _, e := range p.Edges() {
			if e.Revision < needed {
				return fmt.Errorf("%w: the edge node %s runs clawd %s, which %s: upgrade or stop it first", api.ErrConflict, e.Name, e.Version, what)
			}
		}
	}
	return p.needRevision(needed, what)
}

// seenRevision is the earliest revision among the members at one time.
type seenRevision struct {
	revision int
	mono     int64
}

// recentRevision returns the earliest revision that a member had at most a second ago. Listing the
// members would cost more than a decision.
func (p *Process) recentRevision() int {
	now := p.Now().Mono
	if seen := p.revision.Load(); seen != nil && now-seen.mono < time.Second.Nanoseconds() {
		return seen.revision
	}
	seen := seenRevision{membership.Revision, now}
	if p.Others != nil {
		for _, m := range p.Others() {
			if m.Presence != membership.Left {
				seen.revision = min(seen.revision, m.Revision)
			}
		}
	}
	p.revision.Store(&seen)
	return seen.revision
}
