package service

import (
	"fmt"
	"slices"

	"github.com/openclaw/clawd/api"
	"github.com/openclaw/clawd/internal/cluster/membership"
)

// needRevision returns an error if a member or an edge node has an earlier revision. what says what
// that node would do wrong.
func (p *Process) needRevision(needed int, what string) error {
	if p.Edges != nil {
		for _, e := range p.Edges() {
			if e.Revision < needed {
				return fmt.Errorf("%w: the edge node %s runs clawd %s, which %s: upgrade or stop it first", api.ErrConflict, e.Name, e.Version, what)
			}
		}
	}
	if p.Others == nil {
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

// allRunPrograms reports whether each live member can be the deciding node of a Redis script.
func (p *Process) allRunPrograms() bool {
	isEarlier := func(m membership.Member) bool {
		return m.Presence == membership.Alive && m.Revision < membership.RevisionPrograms
	}
	return p.Others == nil || !slices.ContainsFunc(p.Others(), isEarlier)
}

// CheckAllUpgraded returns an error if a member runs the previous release, or is absent and may do so.
func (s *Service) CheckAllUpgraded() error {
	const what = "cannot read the compact formats"
	if err := s.needRevision(membership.RevisionCompact, what); err != nil {
		return err
	}
	listed := s.Membership().Others()
	for _, info := range s.replica.Peers.Members(s.Now()) {
		isUpgraded := func(m membership.Member) bool { return m.Node == info.Node && m.Revision >= membership.RevisionCompact }
		if !info.Self && info.Gone == "" && !slices.ContainsFunc(listed, isUpgraded) {
			return fmt.Errorf("%w: the member %s is absent, and may run a release that %s: "+
				"start it with this version, or remove it with clawd members forget", api.ErrConflict, info.Name, what)
		}
	}
	return nil
}
