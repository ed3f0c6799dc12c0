package admin

import (
	"slices"

	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/feature/replica"
	"github.com/openclaw/clawd/ratelimit"
)

// checkReleases refuses a change that a member with an earlier release would misread.
func (s *Admin) checkReleases(d *replica.Draft) error {
	return s.node.NeedRevision(neededRevision(d))
}

// neededRevision returns the revision that all members need for a draft, and what an earlier one would do wrong.
func neededRevision(d *replica.Draft) (revision int, what string) {
	for _, name := range d.Names {
		is := d.Later(name)
		if is == nil {
			continue
		}
		if is.SharesUpstreams() || (is.Adaptive() && is.Strict()) {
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
