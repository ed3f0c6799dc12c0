package service

import (
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
	"github.com/openclaw/clawd/internal/feature/replica"
)

// checkReleases refuses a change that a member with an earlier release would misread.
func (s *Service) checkReleases(d *replica.Draft) error {
	what := misreading(d)
	if what == "" || s.Others == nil {
		return nil
	}
	for _, m := range s.Others() {
		if !m.KnowsTeams() && m.Presence != membership.Left {
			return fmt.Errorf("%w: the member %s runs clawd %s, which %s: upgrade it first, or remove it with clawd members forget",
				api.ErrConflict, m.Name, m.Version, what)
		}
	}
	return nil
}

// misreading returns what a release without teams would do wrong with a draft, or "".
func misreading(d *replica.Draft) string {
	for _, name := range d.Names {
		was, is := d.Earlier(name), d.Later(name)
		switch {
		case is == nil:
		case is.CountsAs != "" && was == nil || d.NameBefore(name) != name:
			return "would count the budget of a renamed team from zero"
		case len(is.AllowedModels) > 0 && (was == nil || !slices.Equal(was.AllowedModels, is.AllowedModels)):
			return "would ignore the list of models"
		}
	}
	return ""
}
