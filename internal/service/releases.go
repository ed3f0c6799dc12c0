package service

import (
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// checkReleases refuses a change that a member with an earlier release would misread.
func (s *Service) checkReleases(d *replica.Draft) error {
	return s.needRevision(neededRevision(d))
}

// needRevision returns an error if a member has an earlier revision. what says what it would do wrong.
func (s *Service) needRevision(needed int, what string) error {
	if needed == 0 || s.Others == nil {
		return nil
	}
	for _, m := range s.Others() {
		if m.Revision < needed && m.Presence != membership.Left {
			return fmt.Errorf("%w: the member %s runs clawd %s, which %s: upgrade it first, or remove it with clawd members forget",
				api.ErrConflict, m.Name, m.Version, what)
		}
	}
	return nil
}

// needRevisionEverywhere is needRevision for members and edge nodes.
func (s *Service) needRevisionEverywhere(needed int, what string) error {
	if s.Edges != nil {
		for _, e := range s.Edges() {
			if e.Revision < needed {
				return fmt.Errorf("%w: the edge node %s runs clawd %s, which %s: upgrade or stop it first", api.ErrConflict, e.Name, e.Version, what)
			}
		}
	}
	return s.needRevision(needed, what)
}

// neededRevision returns the revision that all members need for a draft, and what an earlier one would do wrong.
func neededRevision(d *replica.Draft) (revision int, what string) {
	for _, name := range d.Names {
		if is := d.Later(name); is != nil && (is.SharesUpstreams() || is.Adaptive() && is.Strict()) {
			return membership.RevisionDeciding, "could not read a policy with this share of a pool"
		}
	}
	for _, name := range d.Names {
		was, is := d.Earlier(name), d.Later(name)
		if is == nil {
			continue
		}
		setsModels := len(is.AllowedModels) > 0 && (was == nil || !slices.Equal(was.AllowedModels, is.AllowedModels))
		_, excluded := (&ratelimit.AllowList{Patterns: is.AllowedModels}).Split()
		switch {
		case setsModels && len(excluded) > 0:
			return membership.RevisionExclusions, "would misread a pattern that excludes models"
		case is.CountsAs != "" && was == nil || d.NameBefore(name) != name:
			revision, what = membership.RevisionTeams, "would count the budget of a renamed team from zero"
		case setsModels:
			revision, what = membership.RevisionTeams, "would ignore the list of models"
		}
	}
	return revision, what
}
