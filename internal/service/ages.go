package service

import (
	"cmp"
	"slices"

	"github.com/openclaw/clawd/internal/cluster/membership"
)

// membersWithoutAges implements statements.Node.NotUpgraded. The release of a member that gossip does not list is unknown.
func (p *Process) membersWithoutAges() (names []string) {
	var listed []membership.Member
	if p.Others != nil {
		listed = p.Others()
	}
	for _, m := range p.recordedMembers() {
		isUpgraded := slices.ContainsFunc(listed, func(other membership.Member) bool {
			return other.Node == m.Node && other.Revision >= membership.RevisionAges
		})
		if !m.Self && m.Gone == "" && !isUpgraded {
			names = append(names, cmp.Or(m.Name, m.Node.String()))
		}
	}
	return names
}
